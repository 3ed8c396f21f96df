//! Checks of the body of `GET /config`. `kumactl` runs them itself for a control plane of Kuma.

use model::kinds::access_role::AnonymousAccess;
use serde_json::Value;

use crate::checks::{CheckCode, codes};

/// The group of users without a token.
pub const UNAUTHENTICATED: &str = "mesh-system:unauthenticated";

/// Whether everybody who can connect may write; `None` if the settings do not say.
pub fn writes_are_open(config: &Value) -> Option<bool> {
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

/// Whether requests from the machine of the control plane get the rights of an administrator.
pub fn localhost_is_admin(config: &Value) -> bool {
    config["apiServer"]["authn"]["localhostIsAdmin"] == true
}

/// The settings that are unsafe in production.
pub fn unsafe_settings(config: &Value) -> Vec<CheckCode> {
    let checks = [
        (codes::OPEN_WRITES, writes_are_open(config) == Some(true)),
        (codes::OPEN_READS, reads_are_open(config) == Some(true) && writes_are_open(config) != Some(true)),
        (codes::NO_PROXY_AUTHENTICATION, config["dpServer"]["authn"]["dpProxy"]["type"] == "none"),
        (codes::VOLATILE_STORE, config["store"]["type"] == "memory"),
    ];
    checks.into_iter().filter_map(|(code, is_found)| is_found.then_some(code)).collect()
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
            (anonymous("read"), Some(codes::OPEN_READS)),
            (anonymous("write"), Some(codes::OPEN_WRITES)),
            (json!({"apiServer": {"readOnly": false}}), Some(codes::OPEN_WRITES)),
            (json!({"apiServer": {"readOnly": true}}), None),
            (json!({"store": {"type": "memory"}}), Some(codes::VOLATILE_STORE)),
            (json!({"dpServer": {"authn": {"dpProxy": {"type": "none"}}}}), Some(codes::NO_PROXY_AUTHENTICATION)),
        ] {
            assert_eq!(unsafe_settings(&config), Vec::from_iter(expected), "{config}");
        }
    }
}
