//! `kumactl check`: prints `GET /check`, and adds what only the client knows: its connection, user and version.

use anyhow::{Result, ensure};
use checks::{CheckFinding, CheckReport, CheckSeverity, UNAUTHENTICATED, codes};
use model::version::RELEASE;
use reqwest::Url;
use serde_json::{Value, json};

use crate::cli::Format;
use crate::client::{ApiError, Client, ClusterAddress};
use crate::commands::unapplied::{SETTLE_TIME, list, summary, text};
use crate::config::ApiServer;

type Report = CheckReport<Value>;

/// The input of the checks of the client.
#[derive(Clone, Debug, Default)]
struct Facts {
    /// The connection settings of kumactl.
    server: ApiServer,
    /// `GET /`.
    index: Value,
    /// `GET /who-am-i`.
    user: Value,
    /// `GET /config`; null if the user may not read it.
    config: Value,
}

/// Runs all checks.
///
/// # Errors
/// If a check finds an error. Warnings are not errors.
pub(crate) async fn run(server: &ApiServer, client: &Client, output: Format) -> Result<()> {
    let (report, passed) = ask(server, client).await.unwrap_or_else(|error| {
        let is_refused = error.downcast_ref::<ApiError>().is_some_and(|error| error.status == 401);
        let code = if is_refused { codes::TOKEN_REFUSED } else { codes::CONTROL_PLANE_UNREACHABLE };
        let mut report = Report::default();
        report.add(code, json!({"message": format!("{error:#}")}));
        (report, Vec::new())
    });
    match output {
        Format::Json => println!("{}", serde_json::to_string_pretty(&report)?),
        Format::Yaml => print!("{}", model::yaml::to_string(&serde_json::to_value(&report)?)),
        Format::Table => {
            for line in passed.iter().map(|what| format!("ok       {what}")).chain(report.findings.iter().map(render)) {
                println!("{line}");
            }
        }
    }
    ensure!(!report.has_errors(), "some checks failed");
    Ok(())
}

/// The report, and what is known to work.
async fn ask(server: &ApiServer, client: &Client) -> Result<(Report, Vec<String>)> {
    let (index, user) = (client.get_json("/").await?, client.get_json("/who-am-i").await?);
    // The other checks work without this permission.
    let facts =
        Facts { server: server.clone(), index, user, config: client.get_json("/config").await.unwrap_or_default() };
    let mut report = read(client, &facts).await?;
    if report.has_errors() {
        tokio::time::sleep(SETTLE_TIME).await;
        report = read(client, &facts).await?;
    }
    check_client(&mut report, &facts);
    let mut passed =
        vec![format!("the control plane answers at {}", server.url), format!("you are {}", text(&facts.user, "name"))];
    if report.complete && !report.has_errors() {
        passed.extend([
            format!("connected proxies: {}", report.connected_proxies),
            "all resources are applied".to_owned(),
        ]);
    }
    Ok((report, passed))
}

async fn read(client: &Client, facts: &Facts) -> Result<Report> {
    // Kuma has neither a release nor this path.
    if !facts.index["release"].is_null() {
        return Ok(serde_json::from_value(client.get_json("/check").await?)?);
    }
    let mut report = Report::default();
    for code in [codes::NOT_CHECKED].into_iter().chain(checks::unsafe_settings(&facts.config)) {
        report.add(code, json!({"message": code.meaning}));
    }
    Ok(report)
}

fn check_client(report: &mut Report, Facts { server, index, user, config }: &Facts) {
    if index["release"] != RELEASE {
        let message =
            format!("the control plane has version {}, this kumactl {RELEASE}", crate::version::of_server(index));
        report.add(codes::VERSION_MISMATCH, json!({"message": message}));
    }
    let is_anonymous = list(user, "groups").iter().any(|group| group == UNAUTHENTICATED);
    let is_unencrypted = server.url.starts_with("http:") && server.url.split(',').any(is_remote);
    let is_in_cluster = ClusterAddress::parse(&server.url).is_some();
    for (code, is_found) in [
        (codes::NOT_AUTHENTICATED, is_anonymous && checks::writes_are_open(config) == Some(false)),
        (codes::TOKEN_NOT_ENCRYPTED, is_unencrypted && !server.auth_type.is_empty()),
        (codes::SERVER_NOT_VERIFIED, server.skip_verify),
        (codes::PORT_FORWARD_IS_ADMIN, is_in_cluster && config["apiServer"]["authn"]["localhostIsAdmin"] == true),
    ] {
        if is_found {
            report.add(code, json!({"message": code.meaning}));
        }
    }
}

fn is_remote(url: &str) -> bool {
    let url = Url::parse(url).ok();
    let host = url.as_ref().and_then(Url::host_str).unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback = host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback());
    host != "localhost" && !is_loopback
}

fn render(CheckFinding { code, severity, remedy, manual, items, .. }: &CheckFinding<Value>) -> String {
    let mut items = items.clone();
    for item in items.iter_mut().filter_map(Value::as_object_mut) {
        item.insert("reason".to_owned(), code.as_str().into());
    }
    let severity = match severity {
        CheckSeverity::Error => "error  ",
        CheckSeverity::Warning => "warning",
    };
    let advice = model::printable(&format!("Remedy: {remedy} ({manual})"));
    format!("{severity}{}\n  {advice}", summary(&items)).replace('\n', "\n       ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_checks_its_own_side() {
        let at = |url: &str| Facts {
            server: ApiServer { url: url.to_owned(), auth_type: "tokens".to_owned(), ..ApiServer::default() },
            index: json!({"release": RELEASE}),
            config: json!({"apiServer": {"readOnly": true, "authn": {"localhostIsAdmin": true}}}),
            user: Value::Null,
        };
        for (facts, expected) in [
            (at("https://cp.example:5682"), ""),
            (at("http://localhost:5681"), ""),
            (at("http://[::1]:5681"), ""),
            (at("http://10.0.0.1:5681"), "TokenNotEncrypted"),
            (at("kubernetes://kuma-system/prod"), "PortForwardIsAdmin"),
            (Facts { index: json!({"release": "0.0.1"}), ..at("") }, "VersionMismatch"),
            (Facts { user: json!({"groups": [UNAUTHENTICATED]}), ..at("") }, "NotAuthenticated"),
            (Facts { server: ApiServer { skip_verify: true, ..ApiServer::default() }, ..at("") }, "ServerNotVerified"),
        ] {
            let mut report = Report::default();
            check_client(&mut report, &facts);
            assert_eq!(String::from_iter(report.findings.into_iter().map(|it| it.code)), expected, "{facts:?}");
        }
    }

    #[test]
    fn texts_of_proxies_and_zones_are_grouped_shortened_and_harmless() {
        let shown = |items: Vec<Value>| {
            let mut report = Report::default();
            for item in items {
                report.add(codes::PROXY_STUCK, item);
            }
            render(&report.findings[0])
        };
        let same = shown(vec![json!({"mesh": "default", "dataplane": "web", "message": "no\u{1b}[2J"}); 7]);
        assert!(same.starts_with("error    ProxyStuck") && !same.contains('\u{1b}'), "{same}");
        assert_eq!(same.matches("default/web").count(), 1);
        assert!(shown(vec![json!({"message": "replica 1"}), json!({"message": "replica 2"})]).contains("replica 2"));
        let many = shown((0..70).map(|n| json!({"zone": n.to_string(), "dataplane": "x".repeat(100_000)})).collect());
        assert!(many.contains("and 50 more") && many.len() < 20_000, "{many}");
    }
}
