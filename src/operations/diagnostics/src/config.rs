//! The configuration that a proxy should run, and the effect of shadow policies.

use std::cell::OnceCell;
use std::sync::Arc;

use model::{Key, registry};
use policy::Shadow;
use serde_json::Value;
use store::State;
use xds::bootstrap::ProxyMetadata;
use xds::inspect::{self, ConfigDocument};

use crate::views::MeshViews;

/// The options for shadow policies.
#[derive(Clone, Copy, Debug)]
pub struct ConfigOptions {
    /// Whether to apply them.
    pub shadow: bool,
    /// Whether to include the difference that they make.
    pub diff: bool,
}

/// Why there is no configuration. A zone sends the texts to its global control plane, so they omit internal causes.
#[derive(Debug, thiserror::Error)]
pub enum ProxyConfigError {
    #[error("Could not retrieve Dataplane: Not found")]
    UnknownDataplane,
    #[error("Could not retrieve Dataplane: its stored spec cannot be read")]
    UnreadableDataplane,
    /// The proxy has never connected, so its node metadata is unknown.
    #[error("Failed to fetch dataplane insight: Not found")]
    NoInsight,
    /// The node metadata or a generated resource cannot be read. It holds the cause, for the log.
    #[error("Could not generate the configuration: Internal Server Error")]
    Failed(String),
    #[error("Could not write the answer: invalid: {0}")]
    TooLong(serde_json::Error),
}

/// The configuration of a proxy of this zone, as JSON.
///
/// # Errors
/// If the proxy is unknown or has never connected, or the result is too long.
pub fn generate_config(
    views: &MeshViews,
    state: &State,
    key: &Key,
    options: ConfigOptions,
) -> Result<String, ProxyConfigError> {
    state.get(key).ok_or(ProxyConfigError::UnknownDataplane)?;
    let view = views.dataplane_view(state, key);
    view.dataplane(&key.name).ok_or(ProxyConfigError::UnreadableDataplane)?;
    let metadata = read_metadata(state, key)?;
    let secrets = view.redactor();
    let generate =
        |shadow| inspect::config(&view, &key.name, &metadata, shadow).ok_or(ProxyConfigError::UnknownDataplane);
    let shown = generate(if options.shadow { Shadow::Included } else { Shadow::Excluded })?;
    let without_shadow = (options.diff && options.shadow).then(|| generate(Shadow::Excluded)).transpose()?;
    let former = options.diff.then(|| without_shadow.as_deref().unwrap_or(&shown));
    let mask = &|resource: &mut Value| {
        secrets.mask(resource);
        mask(resource);
    };
    let malformed = &OnceCell::new();
    let text = model::to_bounded_json(&ConfigDocument { shown: &shown, former, mask, malformed });
    malformed
        .get()
        .map_or(text.map_err(ProxyConfigError::TooLong), |error| Err(ProxyConfigError::Failed(error.to_string())))
}

/// The node metadata that the proxy of a Dataplane has last reported.
pub(crate) fn read_metadata(state: &State, key: &Key) -> Result<Arc<ProxyMetadata>, ProxyConfigError> {
    let insight =
        state.get(&Key { kind: registry::DATAPLANE_INSIGHT, ..key.clone() }).ok_or(ProxyConfigError::NoInsight)?;
    let metadata = ProxyMetadata::read_insight(insight);
    metadata.map(Arc::new).map_err(|error| ProxyConfigError::Failed(error.to_string()))
}

/// Fields of Envoy that hold a secret. Values of Secrets are already masked everywhere; these may be written in
/// the resources themselves.
const SECRETS: [&str; 2] = ["privateKey", "password"];

/// Masks secrets that are written in the configuration itself. An empty field stays empty, and a file name is
/// not a secret.
fn mask(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                let secret = SECRETS.contains(&name.as_str());
                let inline = ["inlineBytes", "inlineString"]
                    .into_iter()
                    .any(|source| field.get(source).and_then(Value::as_str).is_some_and(|data| !data.is_empty()));
                if secret && inline {
                    *field = serde_json::json!({ "inlineString": "[redacted]" });
                } else {
                    mask(field);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(mask),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn private_keys_are_not_shown() {
        let certificate = |key: Value| json!({ "tlsCertificates": [{ "privateKey": key, "other": 1 }] });
        let hidden = json!({ "inlineString": "[redacted]" });
        for (key, shown) in [
            (json!({ "inlineBytes": "a2V5" }), hidden.clone()),
            (json!({ "inlineString": "key" }), hidden),
            (json!({ "inlineBytes": "" }), json!({ "inlineBytes": "" })),
            (json!({ "filename": "/key.pem" }), json!({ "filename": "/key.pem" })),
        ] {
            let mut config = certificate(key);
            mask(&mut config);
            assert_eq!(config, certificate(shown));
        }
    }
}
