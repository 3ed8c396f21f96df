//! The `Ready` condition of policies and rollouts, and `observedGeneration`. They belong to the object and not to its resource, so writing
//! them changes nothing for proxies, zones and the history.

use kubernetes_client::{ApiError, KubernetesApi};
use model::kinds::conditions::{Condition, READY};
use model::{Key, Timestamp};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::location::ObjectNameError;

const OBSERVED_GENERATION: &str = "observedGeneration";
/// The fields in the status of a rollout that belong to its object.
const OBJECT_FIELDS: [&str; 2] = [OBSERVED_GENERATION, "conditions"];
/// The keys of a MeshRequestAuthentication. Other policies have only conditions.
const KEY_SETS: &str = "keySets";

/// One version of the object of a policy or rollout. The object may be invalid, and then has no resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyObject {
    /// The key of its resource.
    pub key: Key,
    /// What tells it from an earlier or later object of this name.
    pub uid: String,
    /// `metadata.generation`.
    pub generation: i64,
    /// Its resource version. Of two, the higher one is newer.
    pub version: u64,
    pub(crate) status: Value,
}

/// Why the status of a policy was not written.
#[derive(Debug, thiserror::Error)]
pub enum StatusWriteError {
    /// The CRD is Kuma's, or that of an earlier release. A write of the status would change the generation.
    #[error("its CRD has no status subresource: run `kumactl install crds --apply`")]
    OutdatedDefinition,
    /// No path leads to the object.
    #[error(transparent)]
    Name(#[from] ObjectNameError),
    /// The API server has refused the write, or has not answered.
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl PolicyObject {
    /// Its `Ready` condition, unless that is about another generation.
    pub fn ready(&self) -> Option<Condition> {
        let is_current = |part: &Value| part[OBSERVED_GENERATION] == self.generation;
        let ready =
            conditions(&self.status).find(|it| is_ready(it)).filter(|it| is_current(it) && is_current(&self.status));
        Condition::deserialize(ready?).ok()
    }

    /// Replaces its `Ready` condition. An object that has changed or is gone is left alone.
    pub(crate) async fn set_ready(
        &self,
        api: &KubernetesApi,
        path: &str,
        ready: &Condition,
    ) -> Result<(), StatusWriteError> {
        let status = self.status_with(ready, clock::now());
        let patch = json!({"metadata": {"resourceVersion": self.version.to_string()}, "status": status});
        match api.merge::<IgnoredAny>(&format!("{path}/status"), &patch).await {
            Err(error) if error.status().is_some_and(|status| status.is_conflict()) => Ok(()),
            Err(error) if error.is_not_found() => match api.find::<IgnoredAny>(path).await? {
                Some(_) => Err(StatusWriteError::OutdatedDefinition),
                None => Ok(()),
            },
            written => Ok(written.map(drop)?),
        }
    }

    fn status_with(&self, ready: &Condition, now: Timestamp) -> Value {
        let mut new = json!(ready);
        let former = conditions(&self.status).find(|it| is_ready(it) && it["status"] == new["status"]);
        let since = former.and_then(|it| it.get("lastTransitionTime").cloned());
        new["lastTransitionTime"] = since.unwrap_or_else(|| now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string().into());
        new[OBSERVED_GENERATION] = self.generation.into();
        let all: Vec<_> = conditions(&self.status).filter(|it| !is_ready(it)).chain([&new]).collect();
        json!({OBSERVED_GENERATION: self.generation, "conditions": all})
    }
}

/// The part of a policy's status that belongs to its resource; `null` if there is none.
pub(crate) fn extract_resource_status(status: Value) -> Value {
    if status.get(OBSERVED_GENERATION).is_none() {
        return status;
    }
    if let Some(keys) = status.get(KEY_SETS) {
        return json!({KEY_SETS: keys});
    }
    let others: Vec<_> = conditions(&status).filter(|it| !is_ready(it)).collect();
    if others.is_empty() { Value::Null } else { json!({"conditions": others}) }
}

/// The part of a rollout's status that belongs to its resource; `null` if there is none.
pub(crate) fn extract_rollout_status(status: Value) -> Value {
    let Value::Object(mut fields) = status else { return Value::Null };
    fields.retain(|name, _| !OBJECT_FIELDS.contains(&name.as_str()));
    if fields.is_empty() { Value::Null } else { fields.into() }
}

/// The `wanted` status of a rollout with the conditions of the `stored` one; `None` if it is stored.
pub(crate) fn with_rollout_status(stored: &Value, mut wanted: Value) -> Option<Value> {
    for name in OBJECT_FIELDS {
        wanted.as_object_mut()?.extend(stored.get(name).map(|value| (name.to_owned(), value.clone())));
    }
    (wanted != *stored).then_some(wanted)
}

/// A merge patch that gives the `stored` status the conditions and keys of `wanted`, the status of the resource; `None` if it has them.
pub(crate) fn with_resource(stored: &Value, wanted: &Value) -> Option<Value> {
    if stored[KEY_SETS] != wanted[KEY_SETS] {
        return Some(json!({KEY_SETS: wanted[KEY_SETS]}));
    }
    let (ready, others): (Vec<_>, Vec<_>) = conditions(stored).partition(|it| is_ready(it));
    let wanted: Vec<_> = conditions(wanted).filter(|it| !is_ready(it)).collect();
    // The generation is written too, so that it stays that of the condition.
    let generation = stored.get(OBSERVED_GENERATION).cloned().unwrap_or(json!(-1));
    let is_stored = wanted == others;
    let all = [wanted, ready].concat();
    (!is_stored).then(|| json!({OBSERVED_GENERATION: generation, "conditions": all}))
}

fn conditions(status: &Value) -> impl Iterator<Item = &Value> {
    status["conditions"].as_array().into_iter().flatten()
}

fn is_ready(condition: &Value) -> bool {
    condition["type"] == READY
}

#[cfg(test)]
mod tests {
    use model::registry::MESH_TRACE;

    use super::*;

    #[test]
    fn keys_are_stored_beside_the_ready_condition() {
        let wanted = json!({"keySets": [{"issuer": "a"}]});
        let mut stored = json!({"observedGeneration": 1, "conditions": [Condition::holds(READY, "Applied", "")]});
        assert_eq!(with_resource(&stored, &wanted).as_ref(), Some(&wanted));
        stored[KEY_SETS] = wanted[KEY_SETS].clone();
        assert_eq!(with_resource(&stored, &wanted), None);
        assert_eq!(with_resource(&stored, &json!({})), Some(json!({"keySets": null})));
        assert_eq!(extract_resource_status(stored), wanted);
    }

    #[test]
    fn the_two_parts_of_a_status_keep_each_other() {
        let resolved = |reason| json!({"conditions": [Condition::holds("BackendRefsResolved", reason, "")]});
        let key = Key::new(MESH_TRACE, "default", "a.b");
        let status = json!({"observedGeneration": -1});
        let mut object = PolicyObject { key, uid: String::new(), generation: 1, version: 1, status };
        assert_eq!((object.ready(), extract_resource_status(object.status.clone())), (None, Value::Null));

        let ready = Condition::holds(READY, "Applied", "");
        object.status = with_resource(&object.status, &resolved("First")).unwrap();
        object.status = object.status_with(&ready, Timestamp::UNIX_EPOCH);
        assert_eq!(with_resource(&object.status, &resolved("First")), None);
        object.status = with_resource(&object.status, &resolved("Second")).unwrap();
        assert_eq!(
            (object.ready(), extract_resource_status(object.status.clone())),
            (Some(ready.clone()), resolved("Second"))
        );

        object.generation = 2;
        assert_eq!(object.ready(), None);
        let since = |ready| object.status_with(ready, Timestamp::MAX)["conditions"][1]["lastTransitionTime"].take();
        assert_eq!(since(&ready), "1970-01-01T00:00:00Z");
        assert_ne!(since(&Condition::fails(READY, "RejectedByEnvoy", "")), "1970-01-01T00:00:00Z");
    }
}
