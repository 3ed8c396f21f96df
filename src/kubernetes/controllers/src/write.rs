//! Writes what a plan says.

use kubernetes_client::{ApiError, KubernetesApi};
use serde_json::{Value, json};

use crate::compare::{InvalidObject, NotOwned, Wanted, directory, path};
use crate::plan::Change;

/// How often an object is read again because somebody else has written it.
const ATTEMPTS_MAX: usize = 5;

/// What became of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Written {
    Created,
    Updated,
    Deleted,
}

/// Why an object was not written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    #[error(transparent)]
    NotOwned(#[from] NotOwned),
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("{0} exists and does not belong to this Gateway: delete it, or rename the Gateway")]
    NameTaken(String),
    #[error("the control plane may not run gateways in this namespace: add {0} to the Helm value gateways.namespaces")]
    NoGatewayRights(String),
    #[error(
        "Kubernetes refuses {object}: fix the ConfigMap of parametersRef. If a field cannot change, delete {object}, which is then \
         created again. {source}"
    )]
    InfrastructureRefused { object: String, source: ApiError },
    #[error(transparent)]
    Invalid(#[from] InvalidObject),
    #[error("mesh {0:?} does not exist")]
    NoMesh(String),
    #[error("others changed {0} again and again")]
    Contended(String),
    #[error("its CRD is outdated, so the API server has dropped the field {0}: run `kumactl install crds --apply`")]
    Pruned(String),
    #[error("it could not be computed: {0}")]
    Computation(#[from] tokio::task::JoinError),
}

pub(crate) async fn write(api: &KubernetesApi, change: &Change) -> Result<Written, WriteError> {
    match change {
        Change::Create(wanted) => match create(api, wanted).await {
            Err(WriteError::Api(error)) if error.status().is_some_and(|status| status.is_already_exists()) => {
                update(api, wanted).await
            }
            created => created,
        },
        Change::Update(wanted) => match update(api, wanted).await {
            Err(WriteError::Api(error)) if error.is_not_found() => create(api, wanted).await,
            updated => updated,
        },
        Change::Delete(key) => Ok(delete(api, &path(key)).await?),
    }
}

pub(crate) async fn delete(api: &KubernetesApi, path: &str) -> Result<Written, ApiError> {
    match api.delete(path, json!({})).await {
        Err(error) if !error.is_not_found() => Err(error),
        _ => Ok(Written::Deleted),
    }
}

async fn create(api: &KubernetesApi, wanted: &Wanted) -> Result<Written, WriteError> {
    let object = wanted.document();
    check_stored(&object, &api.create(&directory(&wanted.key), &object).await?).map(|()| Written::Created)
}

/// Fails if the API server has not kept all fields. Strict field validation would also lose those that it knows.
fn check_stored(sent: &Value, stored: &Value) -> Result<(), WriteError> {
    let missing = |part: &str| Some(format!("{part}{}", missing_field(&sent[part], &stored[part])?));
    missing("spec").or_else(|| missing("status")).map_or(Ok(()), |field| Err(WriteError::Pruned(field)))
}

/// The path of the first value that `stored` lacks.
fn missing_field(sent: &Value, stored: &Value) -> Option<String> {
    match sent {
        Value::Object(fields) => {
            fields.iter().find_map(|(name, sent)| Some(format!(".{name}{}", missing_field(sent, &stored[name])?)))
        }
        Value::Array(items) => {
            items.iter().enumerate().find_map(|(i, sent)| Some(format!("[{i}]{}", missing_field(sent, &stored[i])?)))
        }
        _ => (stored.is_null() && !sent.is_null()).then(String::new),
    }
}

/// An object whose new content is refused is deleted. Otherwise the author of its source could keep what it says for ever: an
/// address that belongs to somebody else by now, or a backend whose ReferenceGrant is gone.
async fn update(api: &KubernetesApi, wanted: &Wanted) -> Result<Written, WriteError> {
    let path = path(&wanted.key);
    for _ in 0..ATTEMPTS_MAX {
        let mut object: Value = api.get(&path).await?;
        let before = object.clone();
        wanted.apply(&mut object)?;
        if object == before {
            return Ok(Written::Updated);
        }
        match api.replace::<Value>(&path, &object).await {
            Ok(stored) => return check_stored(&object, &stored).map(|()| Written::Updated),
            Err(error) if error.status().is_some_and(|status| status.is_conflict()) => {}
            Err(error) => {
                if error.is_about_content() {
                    delete(api, &path).await?;
                }
                return Err(error.into());
            }
        }
    }
    Err(WriteError::Contended(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pruned_fields_are_errors_and_defaults_are_not() {
        let route = |rule: Value| json!({"spec": {"rules": [rule]}});
        let sent = route(json!({"timeouts": {"request": "1s"}, "retry": null, "filters": []}));
        assert!(check_stored(&sent, &route(json!({"timeouts": {"request": "1s"}, "weight": 1}))).is_ok());
        let result = check_stored(&sent, &route(json!({})));
        assert!(matches!(result, Err(WriteError::Pruned(field)) if field == "spec.rules[0].timeouts.request"));
    }
}
