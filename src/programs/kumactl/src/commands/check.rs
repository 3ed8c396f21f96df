//! `kumactl check`: prints `GET /check`, and adds what only the client knows: its connection, user and version.

use anyhow::{Result, ensure};
use api_types::checks::client::{ClientConnection, check_connection, classify_failure};
use api_types::checks::settings::{check_settings, reads_are_open};
use api_types::checks::{
    CheckCoverage, CheckReport, CheckSeverity, CheckedTraffic, Finding, FindingEvidence, FindingGroup, codes,
};
use api_types::{ControlPlaneIndex, CurrentUser};
use model::version::RELEASE;
use serde_json::Value;

use super::wait::SETTLE_TIME;
use crate::cli::{CheckFlags, Format};
use crate::client::{ApiError, Client, ClusterAddress, query_string};
use crate::config::ApiServer;
use crate::output::clean;
use crate::output::faults::{first_lines, format_problems};
use crate::output::traffic::{format_details, format_rate};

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
        let status = error.downcast_ref::<ApiError>().map(|error| error.status);
        if status == Some(404) && flags.find_mesh().is_some() {
            return Err(error);
        }
        let finding = Finding::new(classify_failure(status), format!("{error:#}"));
        Ok((CheckReport::new([finding], CheckCoverage::default()), Vec::new()))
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
async fn ask(server: &ApiServer, client: &Client, flags: &CheckFlags) -> Result<(CheckReport, Vec<String>)> {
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
    report.add(check_client(&facts));
    let mut passed = vec![
        format!("the control plane answers at {}", server.url),
        format!("you are {}", model::printable(&facts.user.name)),
    ];
    if reads_are_open(&facts.config) == Some(false) {
        passed.push("anonymous clients can read no resources".to_owned());
    }
    if let Some(mesh) = flags.find_mesh() {
        let service = flags.service.as_ref().map(|name| format!("service {name} in ")).unwrap_or_default();
        passed.push(format!("this check covers only {service}mesh {mesh}"));
    } else if !report.coverage.meshes.is_empty() {
        passed.push(format!(
            "this check covers the meshes that you may read: {}",
            model::printable(&report.coverage.meshes.join(", "))
        ));
    }
    if report.coverage.complete && !report.has_errors() {
        if flags.service.is_some() {
            passed.push("no error affects its calls or its instances".to_owned());
        } else {
            passed.push(format!("connected proxies: {}", report.coverage.connected_proxies));
            passed.push("all resources are applied".to_owned());
        }
        passed.extend(report.coverage.traffic.map(describe_traffic));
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

async fn read(client: &Client, facts: &Facts, flags: &CheckFlags) -> Result<CheckReport> {
    // Kuma has neither a release nor this path.
    if !facts.index.release.is_empty() {
        let limit = query_string(&[("mesh", flags.find_mesh()), ("service", flags.service.as_deref())]);
        return client.fetch(format!("/check?{limit}").trim_end_matches('?')).await;
    }
    let mut findings = vec![codes::NOT_CHECKED.into()];
    findings.extend(check_settings(&facts.config));
    Ok(CheckReport::new(findings, CheckCoverage::default()))
}

fn check_client(Facts { server, index, user, config }: &Facts) -> Vec<Finding> {
    let mismatch = (index.release != RELEASE).then(|| {
        let message =
            format!("the control plane has version {}, this kumactl {RELEASE}", crate::version::describe_server(index));
        Finding::new(codes::VERSION_MISMATCH, message)
    });
    let connection = ClientConnection {
        has_token: !server.auth_type.is_empty() || crate::client::TokenSource::overriding_variable().is_some(),
        is_unencrypted: server.is_unencrypted(),
        skips_verification: server.skip_verify,
        is_port_forward: ClusterAddress::parse(&server.url).is_some(),
    };
    mismatch.into_iter().chain(check_connection(connection, user, config)).collect()
}

fn render(FindingGroup { code, severity, remedy, manual, items, .. }: &FindingGroup) -> String {
    let problems = if codes::is_about_calls(code) {
        first_lines(items.iter().map(|item| format_calls(code, &item.subject.mesh, &item.evidence)))
    } else {
        format_problems(items.iter().map(|item| (code.as_str(), &item.subject, &item.evidence)))
    };
    let severity = match severity {
        CheckSeverity::Error => "error  ",
        CheckSeverity::Warning => "warning",
    };
    let advice = model::printable(&format!("Remedy: {remedy} ({manual})"));
    format!("{severity}{problems}\n  {advice}").replace('\n', "\n       ")
}

/// The message about calls names their service.
fn format_calls(code: &str, mesh: &str, FindingEvidence { message, since, details, .. }: &FindingEvidence) -> String {
    let mesh = if mesh == "default" { String::new() } else { format!(" in mesh {mesh}") };
    let first = clean(&format!("  {code}{mesh}: {message}"));
    [vec![first], format_details(*since, details, clock::now())].concat().join("\n  ")
}

#[cfg(test)]
mod tests {
    use api_types::checks::CheckCode;
    use identity::user::UNAUTHENTICATED;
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
            let found = check_client(&facts).into_iter().map(|finding| finding.code.name);
            assert_eq!(String::from_iter(found), expected, "{facts:?}");
        }
    }

    #[test]
    fn texts_of_proxies_and_zones_are_grouped_shortened_and_harmless() {
        let code = CheckCode::new(
            "ProxyStuck",
            CheckSeverity::Error,
            "",
            "read the logs of `kuma-dp`, and check its CPU and memory",
        );
        let shown = |findings: Vec<Finding>| render(&CheckReport::new(findings, CheckCoverage::default()).findings[0]);
        let on_proxy = |zone: &str, dataplane: String| {
            let mut finding = Finding::new(code, "no\u{1b}[2J").in_zone(zone).in_mesh("default");
            finding.subject.dataplane = dataplane;
            finding
        };
        let same = shown(vec![on_proxy("", "web".to_owned()); 7]);
        let different = shown(vec![Finding::new(code, "replica 1"), Finding::new(code, "replica 2")]);
        crate::testing::check_text("check", &format!("{same}\n{different}\n"));
        let many = shown((0..70).map(|zone| on_proxy(&zone.to_string(), "x".repeat(100_000))).collect());
        assert_eq!(many.lines().nth(20).map(str::trim), Some("and 50 more"));
        assert!(many.len() < 20_000, "{many}");
    }
}
