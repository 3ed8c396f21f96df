//! `kumactl check`: checks the connection, the user, unsafe settings of the control plane, and faults of proxies.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Context, Result, bail};
use reqwest::Url;
use serde::Deserialize;
use serde_json::Value;

use crate::client::{ApiError, Client};
use crate::config::ApiServer;
use crate::version::VERSION;

/// Group of users without a token.
const UNAUTHENTICATED: &str = "mesh-system:unauthenticated";

/// The input of all checks.
#[derive(Clone, Debug, Default)]
struct Facts {
    /// The connection settings of kumactl.
    server: ApiServer,
    /// `GET /`.
    index: Value,
    /// `GET /who-am-i`.
    user: User,
    /// `GET /config`; null if the user may not read it.
    config: Value,
    /// `GET /faults`; null if the control plane does not answer that, as Kuma's.
    faults: Value,
    /// Why `GET /faults` failed, if the control plane has it.
    faults_error: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct User {
    name: String,
    groups: Option<Vec<String>>,
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Finding {
    Fine(String),
    Warning { what: String, remedy: &'static str },
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fine(what) => write!(f, "ok       {what}"),
            Self::Warning { what, remedy } => write!(f, "warning  {what}\n         {remedy}"),
        }
    }
}

/// All checks, in the order of their output. `None` means that there is nothing to report.
const CHECKS: &[fn(&Facts) -> Option<Finding>] =
    &[version, user, encryption, certificate, writes, proxies_without_token, volatile_store, faults];

/// Runs all checks.
///
/// # Errors
/// If the control plane does not answer or refuses the token. Warnings are not errors.
pub(crate) async fn run(server: &ApiServer, client: &Client) -> Result<()> {
    let index = client.get_json("/").await?;
    println!("ok       the control plane answers at {}", server.url);
    let user = match client.get("/who-am-i").await {
        Ok(body) => serde_json::from_str(&body).context("unexpected response to /who-am-i")?,
        Err(error) if error.downcast_ref::<ApiError>().is_some_and(|error| error.status == 401) => {
            bail!("the control plane does not accept your token; it may have expired\n{HOW_TO_AUTHENTICATE}")
        }
        Err(error) => return Err(error),
    };
    // The other checks work without this permission.
    let config = client.get_json("/config").await.unwrap_or_default();
    let (faults, faults_error) = match client.get_json("/faults").await {
        Ok(faults) => (faults, None),
        Err(error) if error.downcast_ref::<ApiError>().is_some_and(|error| error.status == 404) => (Value::Null, None),
        Err(error) => (Value::Null, Some(error.to_string())),
    };
    let facts = Facts { server: server.clone(), index, user, config, faults, faults_error };
    for finding in CHECKS.iter().filter_map(|check| check(&facts)) {
        println!("{finding}");
    }
    Ok(())
}

const HOW_TO_AUTHENTICATE: &str = "ask an administrator for a token, then: 'kumactl config control-planes add --name NAME --address URL \
                                   --auth-type=tokens --auth-conf token=TOKEN --overwrite'";

fn warning(what: impl Into<String>, remedy: &'static str) -> Option<Finding> {
    Some(Finding::Warning { what: what.into(), remedy })
}

fn version(facts: &Facts) -> Option<Finding> {
    let version = facts.index["version"].as_str().unwrap_or("unknown");
    if version == VERSION {
        return Some(Finding::Fine(format!("the control plane and kumactl have the same version, {version}")));
    }
    let what = format!("the control plane has version {version}, this kumactl {VERSION}");
    warning(what, "use a kumactl of the same version")
}

fn user(facts: &Facts) -> Option<Finding> {
    let User { name, groups } = &facts.user;
    let groups = groups.as_deref().unwrap_or_default();
    if groups.iter().any(|group| group == UNAUTHENTICATED) && !writes_are_open(facts).unwrap_or(true) {
        return warning("you are not authenticated: you can read, but not write", HOW_TO_AUTHENTICATE);
    }
    Some(Finding::Fine(format!("you are {name}, in the groups {}", groups.join(", "))))
}

fn is_remote(url: &str) -> bool {
    let url = Url::parse(url).ok();
    let host = url.as_ref().and_then(Url::host_str).unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback = host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback());
    host != "localhost" && !is_loopback
}

fn encryption(facts: &Facts) -> Option<Finding> {
    let ApiServer { url, auth_type, .. } = &facts.server;
    if auth_type.is_empty() || !url.starts_with("http:") || !is_remote(url) {
        return None;
    }
    warning("your token is sent without encryption", "use the HTTPS address of the control plane (port 5682)")
}

fn certificate(facts: &Facts) -> Option<Finding> {
    if !facts.server.skip_verify {
        return None;
    }
    let what = "the certificate of the control plane is not verified (--skip-verify)";
    warning(what, "pass its certificate authority with --ca-cert-file")
}

/// Whether everybody who can connect may write; `None` if the control plane does not say.
fn writes_are_open(facts: &Facts) -> Option<bool> {
    if facts.config["apiServer"]["readOnly"].as_bool()? {
        return Some(false);
    }
    // Kuma's own control plane has no such setting and lets everybody write.
    let Some(groups) = facts.config["access"]["static"]["writeResources"]["groups"].as_array() else {
        return Some(true);
    };
    Some(groups.iter().any(|group| group == UNAUTHENTICATED))
}

fn writes(facts: &Facts) -> Option<Finding> {
    if !writes_are_open(facts)? {
        return Some(Finding::Fine("only authenticated users may write".to_owned()));
    }
    let remedy = match facts.config["access"]["static"]["writeResources"].is_object() {
        true => "remove mesh-system:unauthenticated from access.static.writeResources.groups",
        false => "allow only trusted machines to connect to the API",
    };
    warning("everybody who can connect to the API may write resources", remedy)
}

fn proxies_without_token(facts: &Facts) -> Option<Finding> {
    if facts.config["dpServer"]["authn"]["dpProxy"]["type"] != "none" {
        return None;
    }
    let what = "proxies need no token and can claim any name (dpServer.authn.dpProxy.type: none)";
    warning(what, "use dpToken")
}

fn volatile_store(facts: &Facts) -> Option<Finding> {
    if facts.config["store"]["type"] != "memory" {
        return None;
    }
    warning("all resources are lost when the control plane stops (store.type: memory)", "use raft")
}

fn faults(facts: &Facts) -> Option<Finding> {
    const SHOWN_MAX: usize = 5;
    if let Some(error) = &facts.faults_error {
        return warning(format!("the faults of proxies could not be read: {error:?}"), "run this check again");
    }
    let all = facts.faults["items"].as_array()?;
    let silent = facts.faults["unknown"].as_array().map_or(0, Vec::len);
    if all.is_empty() && silent == 0 {
        return Some(Finding::Fine("no connected proxy has a fault".to_owned()));
    }
    let mut what = format!("faults of proxies: {}", all.len());
    if silent > 0 {
        what += &format!("; replicas or zones that did not answer: {silent}");
    }
    let text = |fault: &Value, field: &str| format!("{:.300}", fault[field].as_str().unwrap_or_default());
    let proxy = |fault: &Value| match text(fault, "zone").as_str() {
        "" => format!("{}/{}", text(fault, "mesh"), text(fault, "dataplane")),
        zone => format!("zone {zone}: {}/{}", text(fault, "mesh"), text(fault, "dataplane")),
    };
    let mut shown = BTreeSet::new();
    for fault in all.iter().filter(|fault| shown.insert(proxy(fault))).take(SHOWN_MAX) {
        // Proxies and zones write these texts, so control characters are escaped.
        what += &format!("\n         {:?}: {:?}", proxy(fault), text(fault, "message"));
    }
    warning(
        what,
        "these are examples: see /faults of the API, or 'kumactl inspect dataplane NAME --mesh MESH --type faults'",
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn facts(config: Value) -> Facts {
        let groups = Some(vec![UNAUTHENTICATED.to_owned()]);
        Facts { config, user: User { name: "nobody".to_owned(), groups }, ..Facts::default() }
    }

    fn warns(finding: Option<Finding>) -> bool {
        matches!(finding, Some(Finding::Warning { .. }))
    }

    #[test]
    fn open_writes_are_a_warning() {
        let with = |groups: &[&str]| json!({"apiServer": {"readOnly": false}, "access": {"static": {"writeResources": {"groups": groups}}}});
        for (config, writes_warn, user_warns) in [
            (with(&["mesh-system:authenticated"]), false, true),
            (with(&[UNAUTHENTICATED]), true, false),
            (json!({"apiServer": {"readOnly": false}, "access": {"static": {}}}), true, false),
            (json!({"apiServer": {"readOnly": true}}), false, true),
            (Value::Null, false, false),
        ] {
            let facts = facts(config);
            let seen = (warns(writes(&facts)), warns(user(&facts)));
            assert_eq!(seen, (writes_warn, user_warns), "{}", facts.config);
        }
    }

    #[test]
    fn a_token_in_clear_text_is_a_warning_unless_it_stays_on_this_machine() {
        for (url, expected) in [
            ("http://cp.example:5681", true),
            ("http://10.0.0.1:5681", true),
            ("https://cp.example:5682", false),
            ("http://localhost:5681", false),
            ("http://[::1]:5681", false),
        ] {
            let server = ApiServer { url: url.to_owned(), auth_type: "tokens".to_owned(), ..ApiServer::default() };
            assert_eq!(warns(encryption(&Facts { server, ..Facts::default() })), expected, "{url}");
        }
    }

    #[test]
    fn what_is_unsafe_in_the_configuration_is_told() {
        let unsafe_ = json!({"store": {"type": "memory"}, "dpServer": {"authn": {"dpProxy": {"type": "none"}}}});
        for check in [proxies_without_token, volatile_store] {
            assert!(warns(check(&facts(unsafe_.clone()))));
            assert_eq!(check(&facts(Value::Null)), None);
        }
    }

    #[test]
    fn faults_of_proxies_are_a_warning() {
        let unread = faults(&Facts { faults_error: Some("timeout".to_owned()), ..Facts::default() });
        assert!(matches!(unread, Some(Finding::Warning { .. })));
        let check = |faults_: Value| faults(&Facts { faults: faults_, ..Facts::default() });
        assert_eq!(check(Value::Null), None);
        assert!(matches!(check(json!({"items": []})), Some(Finding::Fine(_))));
        assert!(warns(check(json!({"items": [], "unknown": [{"zone": "east"}]}))));
        let fault = json!({"mesh": "default", "dataplane": "web", "message": "no\u{1b}[2J"});
        let shown = check(json!({"items": vec![fault; 7]})).unwrap().to_string();
        assert!(shown.starts_with("warning  faults of proxies: 7") && !shown.contains('\u{1b}'), "{shown}");
        assert_eq!(shown.matches("default/web").count(), 1);
        let of_zones: Vec<_> =
            (0..7).map(|zone| json!({"zone": zone.to_string(), "dataplane": "x".repeat(100_000)})).collect();
        let shown = check(json!({"items": of_zones})).unwrap().to_string();
        assert!(shown.matches("zone ").count() == 5 && shown.len() < 3000, "{shown}");
    }
}
