//! `kumactl check`: prints `GET /check`, and adds what only the client knows: its connection, user and version.

use anyhow::{Result, ensure};
use api_types::checks::{CheckFinding, CheckReport, CheckSeverity, CheckedTraffic, UNAUTHENTICATED, codes};
use api_types::{CheckItem, ControlPlaneIndex, CurrentUser};
use model::version::RELEASE;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::wait::SETTLE_TIME;
use crate::cli::{CheckFlags, Format};
use crate::client::{ApiError, Client, ClusterAddress, query_string};
use crate::config::ApiServer;
use crate::output::clean;
use crate::output::faults::{first_lines, format_problems};
use crate::output::traffic::{format_details, format_rate};

type Report = CheckReport<Item>;

/// An item of a finding, with the fields of newer releases.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Item {
    #[serde(flatten)]
    known: CheckItem,
    #[serde(flatten)]
    other_fields: Map<String, Value>,
}

impl Item {
    fn new(message: impl Into<String>) -> Self {
        Self { known: CheckItem::new("", message), other_fields: Map::new() }
    }
}

/// The input of the checks of the client.
#[derive(Clone, Debug)]
struct Facts {
    /// The connection settings of kumactl.
    server: ApiServer,
    index: ControlPlaneIndex,
    user: CurrentUser,
    /// The settings of the control plane, for `api_types::checks`; null if the user may not read them.
    config: Value,
}

/// Runs all checks.
///
/// # Errors
/// If a check finds an error. Warnings are not errors.
pub(crate) async fn run(server: &ApiServer, client: &Client, flags: &CheckFlags) -> Result<()> {
    let (report, passed) = ask(server, client, flags).await.or_else(|error| {
        let code = match error.downcast_ref::<ApiError>().map(|error| error.status) {
            Some(404) if flags.find_mesh().is_some() => return Err(error),
            Some(401) => codes::TOKEN_REFUSED,
            Some(403) => codes::ACCESS_DENIED,
            _ => codes::CONTROL_PLANE_UNREACHABLE,
        };
        let mut report = Report::default();
        report.add(code, Item::new(format!("{error:#}")));
        Ok((report, Vec::new()))
    })?;
    match flags.output {
        Format::Json => println!("{}", serde_json::to_string_pretty(&report)?),
        Format::Yaml => print!("{}", model::yaml::to_string(&serde_json::to_value(&report)?)),
        Format::Table | Format::Wide => {
            for line in passed.iter().map(|what| format!("ok       {what}")).chain(report.findings.iter().map(render)) {
                println!("{line}");
            }
        }
    }
    ensure!(!report.has_errors(), "some checks failed");
    Ok(())
}

/// The report, and what is known to work.
async fn ask(server: &ApiServer, client: &Client, flags: &CheckFlags) -> Result<(Report, Vec<String>)> {
    let index = client.index().await?.clone();
    let user = client.fetch("/who-am-i").await?;
    // The other checks work without this permission.
    let facts =
        Facts { server: server.clone(), index, user, config: client.fetch("/config").await.unwrap_or_default() };
    let mut report = read(client, &facts, flags).await?;
    if report.has_errors() {
        tokio::time::sleep(SETTLE_TIME).await;
        report = read(client, &facts, flags).await?;
    }
    check_client(&mut report, &facts);
    let mut passed = vec![
        format!("the control plane answers at {}", server.url),
        format!("you are {}", model::printable(&facts.user.name)),
    ];
    if api_types::checks::reads_are_open(&facts.config) == Some(false) {
        passed.push("anonymous clients can read no resources".to_owned());
    }
    if let Some(mesh) = flags.find_mesh() {
        let service = flags.service.as_ref().map(|name| format!("service {name} in ")).unwrap_or_default();
        passed.push(format!("this check covers only {service}mesh {mesh}"));
    } else if !report.meshes.is_empty() {
        passed.push(format!(
            "this check covers the meshes that you may read: {}",
            model::printable(&report.meshes.join(", "))
        ));
    }
    if report.complete && !report.has_errors() {
        if flags.service.is_some() {
            passed.push("no error affects its calls or its instances".to_owned());
        } else {
            passed.push(format!("connected proxies: {}", report.connected_proxies));
            passed.push("all resources are applied".to_owned());
        }
        passed.extend(report.traffic.map(describe_traffic));
    }
    Ok((report, passed))
}

fn describe_traffic(
    CheckedTraffic { calls_per_second: calls, failures_per_second: failures }: CheckedTraffic,
) -> String {
    if calls == 0.0 {
        return "no calls in the last minute".to_owned();
    }
    let seen = format!("{} calls/s in the last minute", format_rate(calls));
    if failures == 0.0 {
        return format!("{seen}, and none failed");
    }
    format!("{seen}; {}% failed, but no service exceeds a threshold now", format_rate(100.0 * failures / calls))
}

async fn read(client: &Client, facts: &Facts, flags: &CheckFlags) -> Result<Report> {
    // Kuma has neither a release nor this path.
    if !facts.index.release.is_empty() {
        let limit = query_string(&[("mesh", flags.find_mesh()), ("service", flags.service.as_deref())]);
        return client.fetch(format!("/check?{limit}").trim_end_matches('?')).await;
    }
    let mut report = Report::default();
    for code in [codes::NOT_CHECKED].into_iter().chain(api_types::checks::unsafe_settings(&facts.config)) {
        report.add(code, Item::new(code.meaning));
    }
    Ok(report)
}

fn check_client(report: &mut Report, Facts { server, index, user, config }: &Facts) {
    if index.release != RELEASE {
        let message =
            format!("the control plane has version {}, this kumactl {RELEASE}", crate::version::describe_server(index));
        report.add(codes::VERSION_MISMATCH, Item::new(message));
    }
    let is_anonymous = user.groups.iter().any(|group| group == UNAUTHENTICATED);
    let has_token = !server.auth_type.is_empty() || crate::client::TokenSource::overriding_variable().is_some();
    let is_in_cluster = ClusterAddress::parse(&server.url).is_some();
    for (code, is_found) in [
        (codes::NOT_AUTHENTICATED, is_anonymous && api_types::checks::writes_are_open(config) == Some(false)),
        (codes::TOKEN_NOT_ENCRYPTED, server.is_unencrypted() && has_token),
        (codes::SERVER_NOT_VERIFIED, server.skip_verify),
        (codes::PORT_FORWARD_IS_ADMIN, is_in_cluster && api_types::checks::localhost_is_admin(config)),
    ] {
        if is_found {
            report.add(code, Item::new(code.meaning));
        }
    }
}

fn render(CheckFinding { code, severity, remedy, manual, items, .. }: &CheckFinding<Item>) -> String {
    let items = items.iter().map(|item| &item.known);
    let problems = if codes::CALLS.iter().any(|it| it.name == code) {
        first_lines(items.map(|item| format_calls(code, item)))
    } else {
        format_problems(items.map(|item| (code.as_str(), item.clone())))
    };
    let severity = match severity {
        CheckSeverity::Error => "error  ",
        CheckSeverity::Warning => "warning",
    };
    let advice = model::printable(&format!("Remedy: {remedy} ({manual})"));
    format!("{severity}{problems}\n  {advice}").replace('\n', "\n       ")
}

/// Its message names the service.
fn format_calls(code: &str, CheckItem { mesh, message, since, details, .. }: &CheckItem) -> String {
    let mesh = if mesh == "default" { String::new() } else { format!(" in mesh {mesh}") };
    let first = clean(&format!("  {code}{mesh}: {message}"));
    [vec![first], format_details(*since, details, clock::now())].concat().join("\n  ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_client_checks_its_own_side() {
        let index = |release: &str| {
            let [cluster_id, gui, hostname, instance_id, product, version]: [String; 6] = Default::default();
            ControlPlaneIndex { cluster_id, gui, hostname, instance_id, product, release: release.to_owned(), version }
        };
        let user = |group: &str| CurrentUser { name: "alice".to_owned(), groups: vec![group.to_owned()] };
        let at = |url: &str| Facts {
            server: ApiServer { url: url.to_owned(), auth_type: "tokens".to_owned(), ..ApiServer::default() },
            index: index(RELEASE),
            config: json!({"apiServer": {"readOnly": true, "authn": {"localhostIsAdmin": true}}}),
            user: user("team"),
        };
        for (facts, expected) in [
            (at("https://cp.example:5682"), ""),
            (at("http://localhost:5681"), ""),
            (at("http://[::1]:5681"), ""),
            (at("http://10.0.0.1:5681"), "TokenNotEncrypted"),
            (at("kubernetes://kuma-system/prod"), "PortForwardIsAdmin"),
            (Facts { index: index("0.0.1"), ..at("") }, "VersionMismatch"),
            (Facts { user: user(UNAUTHENTICATED), ..at("") }, "NotAuthenticated"),
            (Facts { server: ApiServer { skip_verify: true, ..ApiServer::default() }, ..at("") }, "ServerNotVerified"),
        ] {
            let mut report = Report::default();
            check_client(&mut report, &facts);
            assert_eq!(String::from_iter(report.findings.into_iter().map(|it| it.code)), expected, "{facts:?}");
        }
    }

    #[test]
    fn texts_of_proxies_and_zones_are_grouped_shortened_and_harmless() {
        let shown = |items: Vec<CheckItem>| {
            let mut report = Report::default();
            for known in items {
                report.add(codes::PROXY_STUCK, Item { known, ..Item::default() });
            }
            render(&report.findings[0])
        };
        let on_proxy = |zone: &str, dataplane: String| CheckItem {
            mesh: "default".to_owned(),
            dataplane,
            ..CheckItem::new(zone, "no\u{1b}[2J")
        };
        let same = shown(vec![on_proxy("", "web".to_owned()); 7]);
        let different = shown(vec![CheckItem::new("", "replica 1"), CheckItem::new("", "replica 2")]);
        crate::testing::check_text("check", &format!("{same}\n{different}\n"));
        let many = shown((0..70).map(|zone| on_proxy(&zone.to_string(), "x".repeat(100_000))).collect());
        assert_eq!(many.lines().nth(20).map(str::trim), Some("and 50 more"));
        assert!(many.len() < 20_000, "{many}");
    }

    #[test]
    fn fields_of_a_newer_release_are_passed_on() {
        let mut report = Report::default();
        report.add(codes::PROXY_STUCK, Item::new("stuck"));
        let mut sent = json!(report);
        for object in ["", "/findings/0", "/findings/0/items/0"] {
            sent.pointer_mut(object).unwrap()["newField"] = true.into();
        }
        assert_eq!(json!(serde_json::from_value::<Report>(sent.clone()).unwrap()), sent);
    }
}
