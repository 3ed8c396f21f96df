//! Checks of what only `kumactl` knows: its connection and its user.

use identity::user::UNAUTHENTICATED;
use serde_json::Value;

use super::code::CheckCode;
use super::codes::ACCESS_DENIED;
use super::finding::Finding;
use super::settings::writes_are_open;
use crate::CurrentUser;

crate::declare_codes! {
    pub const CODES;
    CONTROL_PLANE_UNREACHABLE = Error "ControlPlaneUnreachable":
        "`kumactl` cannot read from the control plane",
        "check that it runs, and its address in `kumactl config control-planes list`";
    TOKEN_REFUSED = Error "TokenRefused":
        "the control plane does not accept your token; it may have expired",
        "run `kumactl login`; or get a new token, and run `kumactl config control-planes add` with `--auth-type=tokens --auth-conf token=TOKEN --overwrite`",
        "security/access.md";
    NOT_AUTHENTICATED = Warning "NotAuthenticated":
        "you are not authenticated: you cannot write, or read secrets",
        "ask an administrator for a token; on Kubernetes, for the right to read the Secret `admin-user-token`",
        "security/access.md";
    TOKEN_NOT_ENCRYPTED = Warning "TokenNotEncrypted":
        "your token is sent without encryption",
        "use the HTTPS address of the control plane (port 5682)";
    SERVER_NOT_VERIFIED = Warning "ServerNotVerified":
        "the certificate of the control plane is not verified",
        "pass its CA with `--ca-cert-file` instead of `--skip-verify`";
    PORT_FORWARD_IS_ADMIN = Warning "PortForwardIsAdmin":
        "everybody who may use `kubectl port-forward` to the control plane is its administrator",
        "set `apiServer.authn.localhostIsAdmin` to false, as the Helm chart does";
}

/// How `kumactl` reaches the control plane.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClientConnection {
    pub has_token: bool,
    /// Whether requests leave the machine without TLS.
    pub is_unencrypted: bool,
    /// Whether any certificate of the server is accepted.
    pub skips_verification: bool,
    /// Whether requests go through the Kubernetes API server.
    pub is_port_forward: bool,
}

/// `config` is the body of `GET /config`, or null if the user may not read it.
pub fn check_connection(connection: ClientConnection, user: &CurrentUser, config: &Value) -> Vec<Finding> {
    let is_anonymous = user.groups.iter().any(|group| group == UNAUTHENTICATED);
    let localhost_is_admin = config["apiServer"]["authn"]["localhostIsAdmin"] == true;
    let checks = [
        (NOT_AUTHENTICATED, is_anonymous && writes_are_open(config) == Some(false)),
        (TOKEN_NOT_ENCRYPTED, connection.is_unencrypted && connection.has_token),
        (SERVER_NOT_VERIFIED, connection.skips_verification),
        (PORT_FORWARD_IS_ADMIN, connection.is_port_forward && localhost_is_admin),
    ];
    checks.into_iter().filter_map(|(code, is_found)| is_found.then_some(code)).map(Finding::from).collect()
}

/// The code of a request that has failed, by the HTTP status of its response, if it got one.
pub const fn classify_failure(status: Option<u16>) -> CheckCode {
    match status {
        Some(401) => TOKEN_REFUSED,
        Some(403) => ACCESS_DENIED,
        _ => CONTROL_PLANE_UNREACHABLE,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_unsafe_connection_is_found() {
        let config = json!({"apiServer": {"readOnly": true, "authn": {"localhostIsAdmin": true}}});
        let safe = ClientConnection { has_token: true, ..ClientConnection::default() };
        for (connection, group, expected) in [
            (safe, "team", None),
            (safe, UNAUTHENTICATED, Some(NOT_AUTHENTICATED)),
            (ClientConnection { is_unencrypted: true, ..safe }, "team", Some(TOKEN_NOT_ENCRYPTED)),
            (ClientConnection { is_unencrypted: true, has_token: false, ..safe }, "team", None),
            (ClientConnection { skips_verification: true, ..safe }, "team", Some(SERVER_NOT_VERIFIED)),
            (ClientConnection { is_port_forward: true, ..safe }, "team", Some(PORT_FORWARD_IS_ADMIN)),
        ] {
            let user = CurrentUser { name: "alice".to_owned(), groups: vec![group.to_owned()] };
            let found = check_connection(connection, &user, &config).into_iter().map(|finding| finding.code);
            assert_eq!(Vec::from_iter(found), Vec::from_iter(expected), "{connection:?}");
        }
    }

    #[test]
    fn a_refusal_is_told_from_an_outage() {
        let codes = [Some(401), Some(403), Some(503), None].map(classify_failure);
        assert_eq!(codes, [TOKEN_REFUSED, ACCESS_DENIED, CONTROL_PLANE_UNREACHABLE, CONTROL_PLANE_UNREACHABLE]);
    }
}
