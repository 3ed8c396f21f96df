//! `kumactl check`: checks the connection, the user, unsafe settings of the control plane, and that all resources are applied.

use std::fmt;

use anyhow::{Context, Result, bail};
use model::version::RELEASE;
use reqwest::Url;
use serde::Deserialize;
use serde_json::Value;

use crate::client::{ApiError, Client, ClusterAddress};
use crate::commands::unapplied::{SETTLE_TIME, list, split_connections, summary};
use crate::commands::wait::{lines, offline_meshes, unheard};
use crate::config::ApiServer;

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
    /// `GET /faults`, or why it failed; `None` for Kuma's control plane, which does not have it.
    unapplied: Option<Result<Value, String>>,
    /// The same for `GET /propagation`.
    propagation: Option<Result<Value, String>>,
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
    Error { what: String, remedy: &'static str },
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Proxies and zones write parts of these texts.
        let indented =
            |text: &str| text.replace(|c: char| c.is_control() && c != '\n', " ").replace('\n', "\n         ");
        match self {
            Self::Fine(what) => write!(f, "ok       {what}"),
            Self::Warning { what, remedy } => write!(f, "warning  {}\n         {remedy}", indented(what)),
            Self::Error { what, remedy } => write!(f, "error    {}\n         {remedy}", indented(what)),
        }
    }
}

/// All checks, in the order of their output. `None` means that there is nothing to report.
const CHECKS: &[fn(&Facts) -> Option<Finding>] = &[
    version,
    user,
    encryption,
    certificate,
    port_forwards,
    writes,
    proxies_without_token,
    volatile_store,
    resource_warnings,
    connection_warnings,
    connections,
    coverage,
    unchecked_zones,
    proxies,
    meshes,
    empty_services,
    failing_services,
    unapplied,
];

/// Runs all checks.
///
/// # Errors
/// If a replica or zone does not answer, the token is refused, or something is not applied. Warnings are not errors.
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
    let mut unapplied = read(client, "/faults").await;
    if matches!(&unapplied, Some(Ok(report)) if !list(report, "items").is_empty()) {
        tokio::time::sleep(SETTLE_TIME).await;
        unapplied = read(client, "/faults").await;
    }
    let propagation = read(client, "/propagation").await;
    let facts = Facts { server: server.clone(), index, user, config, unapplied, propagation };
    let findings: Vec<_> = CHECKS.iter().filter_map(|check| check(&facts)).collect();
    for finding in &findings {
        println!("{finding}");
    }
    if findings.iter().any(|finding| matches!(finding, Finding::Error { .. })) {
        bail!("some checks failed");
    }
    Ok(())
}

async fn read(client: &Client, path: &str) -> Option<Result<Value, String>> {
    match client.get_json(path).await {
        Err(error) if error.downcast_ref::<ApiError>().is_some_and(|error| error.status == 404) => None,
        result => Some(result.map_err(|error| error.to_string())),
    }
}

const HOW_TO_AUTHENTICATE: &str = "ask an administrator for a token, then: 'kumactl config control-planes add --name NAME --address URL \
                                   --auth-type=tokens --auth-conf token=TOKEN --overwrite'";

fn warning(what: impl Into<String>, remedy: &'static str) -> Option<Finding> {
    Some(Finding::Warning { what: what.into(), remedy })
}

fn version(facts: &Facts) -> Option<Finding> {
    let version = crate::version::of_server(&facts.index);
    if facts.index["release"] == RELEASE {
        return Some(Finding::Fine(format!("the control plane and kumactl have the same version, {RELEASE}")));
    }
    let what = format!("the control plane has version {version}, this kumactl {RELEASE}");
    warning(what, "use a kumactl of the same version")
}

fn user(facts: &Facts) -> Option<Finding> {
    let User { name, groups } = &facts.user;
    let groups = groups.as_deref().unwrap_or_default();
    if groups.iter().any(|group| group == UNAUTHENTICATED) && !writes_are_open(facts).unwrap_or(true) {
        if ClusterAddress::parse(&facts.server.url).is_some() {
            let remedy = "secrets and tokens need the right to read the Secret admin-user-token of the control plane";
            return warning("you are not authenticated: you can read everything except secrets", remedy);
        }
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
    if auth_type.is_empty() || !url.starts_with("http:") || !url.split(',').any(is_remote) {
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

fn port_forwards(facts: &Facts) -> Option<Finding> {
    ClusterAddress::parse(&facts.server.url)
        .filter(|_| facts.config["apiServer"]["authn"]["localhostIsAdmin"] == true)?;
    let what = "everybody who may use 'kubectl port-forward' to the control plane is its administrator";
    warning(what, "set apiServer.authn.localhostIsAdmin to false, as the Helm chart does")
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

fn coverage(facts: &Facts) -> Option<Finding> {
    let what = match facts.unapplied.as_ref()? {
        Ok(report) => format!("these did not answer:\n{}", unknown(report, false)?),
        Err(error) => format!("could not read what is applied: {error:?}"),
    };
    Some(Finding::Error { what, remedy: "the state of their proxies is unknown; check that they run and can connect" })
}

fn unchecked_zones(facts: &Facts) -> Option<Finding> {
    let zones = unknown(facts.unapplied.as_ref()?.as_ref().ok()?, true)?;
    let what = format!("proxies, services and whether resources are applied are not checked in these zones:\n{zones}");
    warning(what, "see 'kumactl inspect dataplanes' and the logs of their control planes")
}

/// Those that cannot be asked (`unsupported`), or those that did not answer; `None` if there are none.
fn unknown(report: &Value, unsupported: bool) -> Option<String> {
    let mut found = list(report, "unknown").to_vec();
    found.retain(|it| it["unsupported"].as_bool().unwrap_or(false) == unsupported);
    (!found.is_empty()).then(|| unheard(&found))
}

fn meshes(facts: &Facts) -> Option<Finding> {
    let remedy = "start the proxies, or delete the MeshServices that are no longer used";
    let report = facts.propagation.as_ref()?.as_ref().ok()?;
    match list(report, "offlineMeshes") {
        [] => None,
        _ if !list(report, "disconnectedPods").is_empty() => None,
        meshes => Some(Finding::Error { what: offline_meshes(meshes), remedy }),
    }
}

fn failing_services(facts: &Facts) -> Option<Finding> {
    let remedy = "their applications do not answer, their proxies are offline, or a targetPort is wrong; \
                  see 'kumactl inspect dataplanes'";
    Some(Finding::Error { what: unavailable_services(facts, true)?, remedy })
}

fn empty_services(facts: &Facts) -> Option<Finding> {
    let remedy =
        "they select no instance, so requests to them fail; unless they are scaled to zero, check their selectors";
    warning(unavailable_services(facts, false)?, remedy)
}

fn unavailable_services(facts: &Facts, has_instances: bool) -> Option<String> {
    let mut services = list(facts.propagation.as_ref()?.as_ref().ok()?, "unavailableServices").to_vec();
    services.retain(|it| it["hasInstances"].as_bool().unwrap_or(false) == has_instances);
    (!services.is_empty()).then(|| format!("these services have no ready instance:\n{}", lines(&services)))
}

fn proxies(facts: &Facts) -> Option<Finding> {
    const REMEDY: &str = "see the logs of kuma-dp, or delete the Dataplanes that are no longer used";
    /// A proxy that has not acknowledged its configuration for this long is stuck.
    const STUCK_MS: u64 = 60_000;
    let error = |what| Some(Finding::Error { what, remedy: REMEDY });
    let report = match facts.propagation.as_ref()? {
        Ok(report) => report,
        Err(why) => {
            return Some(Finding::Error { what: format!("could not list proxies: {why}"), remedy: "try again" });
        }
    };
    if let pods @ [_, ..] = list(report, "disconnectedPods") {
        let what = format!("these Pods are ready, but their sidecars are offline and miss changes:\n{}", lines(pods));
        let remedy = "after a restart of the control plane, wait a minute; otherwise see the logs of kuma-sidecar";
        return Some(Finding::Error { what, remedy });
    }
    let stuck: Vec<_> =
        list(report, "pending").iter().filter(|it| it["forMs"].as_u64() > Some(STUCK_MS)).cloned().collect();
    match list(report, "offline") {
        _ if !stuck.is_empty() => {
            error(format!("these proxies do not acknowledge their configuration:\n{}", lines(&stuck)))
        }
        [] if !list(report, "offlineMeshes").is_empty() => None,
        [] => Some(Finding::Fine(format!("connected proxies: {}", report["online"]))),
        offline if report["online"] == 0 => error(format!("all proxies are offline:\n{}", lines(offline))),
        offline => warning(format!("these proxies are offline:\n{}", lines(offline)), REMEDY),
    }
}

fn unapplied(facts: &Facts) -> Option<Finding> {
    let report = facts.unapplied.as_ref()?.as_ref().ok()?;
    let (of_connections, items) = split_connections(list(report, "items"));
    match &items[..] {
        [] if !of_connections.is_empty() => None,
        [] => list(report, "unknown").is_empty().then(|| Finding::Fine("all resources are applied".to_owned())),
        items => Some(Finding::Error { what: format!("not applied:\n{}", summary(items)), remedy: DETAILS }),
    }
}

fn resource_warnings(facts: &Facts) -> Option<Finding> {
    match &split_connections(list(facts.unapplied.as_ref()?.as_ref().ok()?, "warnings")).1[..] {
        [] => None,
        items => warning(format!("check that this is intended:\n{}", summary(items)), DETAILS),
    }
}

fn connections(facts: &Facts) -> Option<Finding> {
    Some(Finding::Error { what: connection_items(facts, "items")?, remedy: DETAILS })
}

fn connection_warnings(facts: &Facts) -> Option<Finding> {
    warning(connection_items(facts, "warnings")?, DETAILS)
}

fn connection_items(facts: &Facts, field: &str) -> Option<String> {
    let (items, _) = split_connections(list(facts.unapplied.as_ref()?.as_ref().ok()?, field));
    (!items.is_empty()).then(|| format!("connections and credentials:\n{}", summary(&items)))
}

const DETAILS: &str = "/faults of the API has the whole list, and docs/reference/reasons.md a remedy for each reason";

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
    fn an_offline_proxy_is_an_error_if_its_pod_is_ready() {
        let web = json!([{"mesh": "default", "name": "web.shop"}]);
        let finding = |report| proxies(&Facts { propagation: Some(Ok(report)), ..Facts::default() });
        assert!(warns(finding(json!({"online": 1, "offline": web}))));
        let of_pod = finding(json!({"online": 1, "offline": web, "disconnectedPods": web}));
        assert!(matches!(of_pod, Some(Finding::Error { .. })));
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
    fn unapplied_resources_and_missing_answers_are_errors() {
        let shown = |report: Option<Result<Value, String>>| -> String {
            let facts = Facts { unapplied: report, ..Facts::default() };
            [coverage, unchecked_zones, unapplied, resource_warnings]
                .iter()
                .filter_map(|check| Some(check(&facts)?.to_string()))
                .collect()
        };
        assert_eq!(shown(None), "");
        assert!(shown(Some(Err("timeout".to_owned()))).starts_with("error"));
        let silent = shown(Some(Ok(json!({"items": [], "unknown": [{"zone": "east"}]}))));
        assert!(silent.starts_with("error") && !silent.contains("are applied"), "{silent}");
        let kuma = json!({"zone": "west", "unsupported": true});
        let unchecked = shown(Some(Ok(json!({"unknown": [kuma]}))));
        assert!(unchecked.starts_with("warning") && unchecked.contains("not checked"), "{unchecked}");
        assert!(shown(Some(Ok(json!({"unknown": [kuma, {"zone": "east"}]})))).starts_with("error"));
        let item = json!({"mesh": "default", "dataplane": "web", "message": "no\u{1b}[2J"});
        assert!(!shown(Some(Ok(json!({"items": [], "warnings": [item]})))).contains("error"));
        let errors = shown(Some(Ok(json!({"items": vec![item; 7]}))));
        assert!(errors.starts_with("error") && !errors.contains('\u{1b}'), "{errors}");
        assert_eq!(errors.matches("default/web").count(), 1);
        let many: Vec<_> = (0..70).map(|n| json!({"zone": n.to_string(), "dataplane": "x".repeat(100_000)})).collect();
        let errors = shown(Some(Ok(json!({"items": many}))));
        assert!(errors.contains("and 50 more") && errors.len() < 20_000, "{errors}");
    }
}
