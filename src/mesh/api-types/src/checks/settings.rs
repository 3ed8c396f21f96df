//! Checks of the body of `GET /config`. `kumactl` runs them itself for a control plane of Kuma.

use model::kinds::access_role::AnonymousAccess;
use serde_json::Value;

use super::finding::Finding;

crate::declare_codes! {
    pub const CODES;
    OPEN_WRITES = Warning "OpenWrites":
        "everybody who can connect to the API may write resources",
        "give your users roles, and remove the setting `access.anonymous`; with Kuma, use a firewall",
        "security/teams.md";
    OPEN_READS = Warning "OpenReads":
        "anonymous clients may read the resources of all meshes",
        "give your users roles, and remove the setting `access.anonymous`; with Kuma, use a firewall",
        "security/teams.md";
    NO_PROXY_AUTHENTICATION = Warning "NoProxyAuthentication":
        "proxies need no token and can claim any name",
        "remove the setting `dpServer.authn.dpProxy.type`";
    VOLATILE_STORE = Warning "VolatileStore":
        "all resources are lost when the control plane stops",
        "change `store.type` from `memory` to `raft`";
}

/// Whether everybody who can connect may write; `None` if the settings do not say.
pub(super) fn writes_are_open(config: &Value) -> Option<bool> {
    let is_open = read_anonymous_access(config) == AnonymousAccess::Write;
    Some(!config["apiServer"]["readOnly"].as_bool()? && is_open)
}

/// Whether everybody who can connect may read; `None` if the settings do not say.
pub fn reads_are_open(config: &Value) -> Option<bool> {
    config.get("access").map(|_| read_anonymous_access(config) != AnonymousAccess::None)
}

/// Kuma has no such setting and lets everybody write.
fn read_anonymous_access(config: &Value) -> AnonymousAccess {
    config["access"]["anonymous"].as_str().map_or(AnonymousAccess::Write, AnonymousAccess::from)
}

/// Finds the settings that are unsafe in production.
pub fn check_settings(config: &Value) -> Vec<Finding> {
    let checks = [
        (OPEN_WRITES, writes_are_open(config) == Some(true)),
        (OPEN_READS, reads_are_open(config) == Some(true) && writes_are_open(config) != Some(true)),
        (NO_PROXY_AUTHENTICATION, config["dpServer"]["authn"]["dpProxy"]["type"] == "none"),
        (VOLATILE_STORE, config["store"]["type"] == "memory"),
    ];
    checks.into_iter().filter_map(|(code, is_found)| is_found.then_some(code)).map(Finding::from).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_unsafe_setting_is_found() {
        let anonymous = |allowed| json!({"apiServer": {"readOnly": false}, "access": {"anonymous": allowed}});
        for (config, expected) in [
            (Value::Null, None),
            (anonymous("none"), None),
            (anonymous("read"), Some(OPEN_READS)),
            (anonymous("write"), Some(OPEN_WRITES)),
            (json!({"apiServer": {"readOnly": false}}), Some(OPEN_WRITES)),
            (json!({"apiServer": {"readOnly": true}}), None),
            (json!({"store": {"type": "memory"}}), Some(VOLATILE_STORE)),
            (json!({"dpServer": {"authn": {"dpProxy": {"type": "none"}}}}), Some(NO_PROXY_AUTHENTICATION)),
        ] {
            let found = check_settings(&config).into_iter().map(|finding| finding.code);
            assert_eq!(Vec::from_iter(found), Vec::from_iter(expected), "{config}");
        }
    }
}
