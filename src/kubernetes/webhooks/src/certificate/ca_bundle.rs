//! Which certificate authorities the API server trusts when it calls webhooks.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use model::kinds::references::without_private_keys;
use serde_json::{Value, json};

/// The operations that give all webhooks of a configuration these authorities; none when they have them.
pub(super) fn trusting(configuration: &Value, trusted: &str) -> Vec<Value> {
    let bundle = BASE64_STANDARD.encode(without_private_keys(trusted).unwrap_or_default());
    let webhooks = configuration["webhooks"].as_array().into_iter().flatten().enumerate();
    let untrusting = webhooks.filter(|(_, webhook)| webhook["clientConfig"]["caBundle"] != bundle.as_str());
    untrusting
        .flat_map(|(i, webhook)| {
            [
                // Somebody may have changed the list in the meantime.
                json!({"op": "test", "path": format!("/webhooks/{i}/name"), "value": webhook["name"]}),
                json!({"op": "add", "path": format!("/webhooks/{i}/clientConfig/caBundle"), "value": bundle}),
            ]
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_webhooks_that_trust_others_are_changed() {
        let configuration = json!({"webhooks": [{"name": "a", "clientConfig": {"caBundle": "Q0E="}},
            {"name": "b", "clientConfig": {"service": {}}}]});
        let operations = trusting(&configuration, "CA");
        assert_eq!(operations.len(), 2);
        let patch: json_patch::Patch = serde_json::from_value(operations.into()).unwrap();
        let mut changed = configuration;
        json_patch::patch(&mut changed, &patch).unwrap();
        assert_eq!(changed["webhooks"][1]["clientConfig"]["caBundle"], "Q0E=");
        assert!(trusting(&changed, "CA").is_empty() && trusting(&json!({}), "CA").is_empty());
    }
}
