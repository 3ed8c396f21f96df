//! `kumactl status`: the replicas of the control plane, its zones, and the number of problems that `kumactl check` finds.

use anyhow::Result;
use api_types::checks::{CheckReport, CheckSeverity};
use api_types::{
    IngressReplicaStatus, Latency, RaftStatus, RedundancyReport, ReplicaVitals, ReplicaVitalsList, ZoneSummaries,
};
use jiff::Timestamp;

use crate::cli::Format;
use crate::client::{ApiError, Client};
use crate::commands::inspect::control_plane;
use crate::commands::lists::zones;
use crate::output::optional;
use crate::output::table::Fit::{Always, Below, Optional};
use crate::output::table::table;

/// Prints the state of the control plane.
///
/// # Errors
/// If the control plane refuses, or a response cannot be decoded.
pub(crate) async fn run(format: Format, client: &Client, now: Timestamp) -> Result<()> {
    let raft = fetch_raft(client).await?;
    let zones = zones::fetch_states(client).await?;
    let redundancy: RedundancyReport = client.fetch("/replicas").await?;
    if let Some(raft) = raft {
        let vitals = client.fetch::<ReplicaVitalsList>("/raft/vitals").await?.items;
        println!("{}", summary_table(&raft, &vitals, zones.as_ref()));
        println!("{}{}", vitals_table(&vitals, format), ingress_table(&raft.ingress_replicas, format));
        print!("{}", control_plane::describe_redundancy(&redundancy));
    } else {
        print!("{}", control_plane::replicas(&redundancy, format));
    }
    if let Some(zones) = &zones {
        print!("\n{}", zones::render(zones, format, now));
    }
    match client.fetch("/check").await {
        Ok(report) => print!("\n{}", check_summary(&report)),
        Err(error) => println!("\ncould not run the checks: {error}. See `kumactl check`."),
    }
    Ok(())
}

/// `None` with another store than Raft, and for a user who is no administrator.
async fn fetch_raft(client: &Client) -> Result<Option<RaftStatus>> {
    match client.fetch("/raft").await {
        Err(error) if error.downcast_ref::<ApiError>().is_some_and(|error| [403, 501].contains(&error.status)) => {
            Ok(None)
        }
        result => result.map(Some),
    }
}

/// The number of findings, and where to read them.
fn check_summary(report: &CheckReport) -> String {
    let count = |severity| report.findings.iter().filter(|it| it.severity == severity).count();
    format!(
        "Checks of the control plane, services and proxies{}: errors: {}, warnings: {}. See `kumactl check`.\n",
        if report.coverage.complete { "" } else { " (incomplete)" },
        count(CheckSeverity::Error),
        count(CheckSeverity::Warning),
    )
}

/// One row per zone ingress with a replica, after an empty line; nothing if there is none.
pub(super) fn ingress_table(replicas: &[IngressReplicaStatus], format: Format) -> String {
    if replicas.is_empty() {
        return String::new();
    }
    let headers = [
        ("INGRESS REPLICA", Always),
        ("MESH", Optional(2)),
        ("ADDRESS", Optional(1)),
        ("LAG", Always),
        ("STATUS", Always),
    ];
    let rows = replicas.iter().map(|it| {
        let state =
            it.follows.as_ref().map_or_else(|| "disconnected".to_owned(), |instance| format!("follows {instance}"));
        let lag = match it.lag_ms {
            None => "unknown".to_owned(),
            Some(0) => "none".to_owned(),
            Some(millis @ 1..1000) => format!("{millis}ms"),
            Some(millis) => format!("{}s", millis / 1000),
        };
        row![it.name, it.mesh, it.address, lag, state]
    });
    format!("\n{}", table(format, &headers, rows))
}

/// `p50/p99` in milliseconds; `-` without samples.
fn format_latency(Latency { p50_us, p99_us }: Latency) -> String {
    let millis = |micros: u64| format!("{}.{:03}", micros / 1000, micros % 1000);
    if (p50_us, p99_us) == (0, 0) { "-".to_owned() } else { format!("{}/{}", millis(p50_us), millis(p99_us)) }
}

/// One row per replica. If a replica does not work, the last column says why.
fn vitals_table(replicas: &[ReplicaVitals], format: Format) -> String {
    let headers = [
        ("ID", Always),
        ("ADDRESS", Optional(7)),
        ("ROLE", Always),
        ("REVISION", Optional(6)),
        ("PROXIES", Optional(5)),
        ("RELEASE", Optional(4)),
        ("COMMIT MS", Optional(3)),
        ("FSYNC MS", Optional(1)),
        ("PROPAGATION MS", Optional(2)),
        ("PROBLEM", Below),
    ];
    let rows = replicas.iter().map(|replica| {
        let vitals = match replica.report() {
            Some(it) => {
                let [commit, fsync, propagation] = [it.commit, it.fsync, it.propagation].map(format_latency);
                // The version is that of Kuma, with our release after a plus sign.
                let release = it.version.rsplit('+').next();
                row![it.revision, optional(it.proxies), optional(release), commit, fsync, propagation]
            }
            None => row!["", "", "", "", "", ""],
        };
        [row![replica.id, replica.address, replica.role], vitals, row![describe_problem(replica)]].concat()
    });
    table(format, &headers, rows)
}

/// Why a replica does not count; empty if it works.
pub(super) fn describe_problem(replica: &ReplicaVitals) -> String {
    match replica.report() {
        Some(report) => report.problem.clone().unwrap_or_default(),
        None => format!("unreachable: {}", replica.unreachable.as_deref().unwrap_or("its report is not understood")),
    }
}

/// One row per fact.
fn summary_table(
    RaftStatus { group, .. }: &RaftStatus,
    replicas: &[ReplicaVitals],
    zones: Option<&ZoneSummaries>,
) -> String {
    let reports: Vec<_> = replicas.iter().filter_map(|replica| replica.report()).collect();
    let proxies: u64 = match zones {
        Some(zones) => zones.items.iter().filter_map(|zone| zone.vitals.as_ref()?.proxies).map(u64::from).sum(),
        None => reports.iter().filter_map(|report| report.proxies).sum(),
    };
    let leader = replicas.iter().find(|replica| Some(replica.id) == group.leader).and_then(|it| it.report());
    let (commit, fsync) = leader.map(|leader| (leader.commit, leader.fsync)).unwrap_or_default();
    let mut rows = vec![
        row!["leader", group.leader.map_or_else(|| "-".to_owned(), |id| id.to_string())],
        row!["term", group.term],
        row!["revision", group.revision],
        row!["replicas", format!("{} of {} answer", reports.len(), replicas.len())],
        row!["proxies", proxies],
    ];
    if let Some(ZoneSummaries { items, .. }) = zones {
        rows.push(row![
            "zones",
            format!("{} of {} online", items.iter().filter(|zone| zone.online).count(), items.len())
        ]);
    }
    rows.push(row!["commit of the leader, p50/p99 ms", format_latency(commit)]);
    rows.push(row!["fsync of the leader, p50/p99 ms", format_latency(fsync)]);
    if reports.iter().any(|report| report.is_between_authorities) {
        rows.push(row!["authority", "half replaced, continue with `kumactl raft rotate-authority`"]);
    }
    table(Format::Table, &[("WHAT", Always), ("VALUE", Always)], rows)
}

#[cfg(test)]
mod tests {
    use api_types::{GroupStatus, ReplicaRole, VitalsAnswer};

    use super::*;
    use crate::testing::{ADDRESS, check_tables, check_text};

    fn vitals(is_between_authorities: bool) -> [ReplicaVitals; 2] {
        let answer = VitalsAnswer {
            version: "3.0.0+0.2.0".to_owned(),
            revision: 9,
            proxies: Some(4),
            commit: Latency { p50_us: 1500, p99_us: 20_001 },
            fsync: Latency { p50_us: 0, p99_us: 7 },
            is_between_authorities,
            ..VitalsAnswer::default()
        };
        let replica =
            |id, role| ReplicaVitals { id, address: ADDRESS.to_owned(), role, unreachable: None, answer: None };
        [
            ReplicaVitals { answer: Some(answer), ..replica(1, ReplicaRole::Leader) },
            ReplicaVitals { unreachable: Some("connection refused".to_owned()), ..replica(2, ReplicaRole::Voter) },
        ]
    }

    #[test]
    fn the_status_shows_latencies_and_who_does_not_answer() {
        let group = GroupStatus { id: 2, leader: Some(1), term: 3, revision: 9, ..GroupStatus::default() };
        let [mesh, name, address] = ["default", "zone-ingress-eu-central-1", "203.0.113.17:10001"].map(str::to_owned);
        let follows = Some("kuma-control-plane-7d9f8b6c5d-x2k9p-4f2a".to_owned());
        let ingress = IngressReplicaStatus { mesh, name, address, follows, lag_ms: Some(0) };
        let behind = IngressReplicaStatus { lag_ms: Some(12_400), ..ingress.clone() };
        let disconnected = IngressReplicaStatus { follows: None, lag_ms: None, ..ingress.clone() };
        let raft = RaftStatus { group, ingress_replicas: vec![ingress, behind, disconnected] };
        check_tables("status", |format| {
            let in_zone = summary_table(&raft, &vitals(false), None);
            let on_global = summary_table(&raft, &vitals(true), Some(&zones::tests::two_zones()));
            [in_zone, on_global, vitals_table(&vitals(false), format)].join("\n")
                + &ingress_table(&raft.ingress_replicas, format)
        });
    }

    #[test]
    fn the_findings_of_the_checks_are_counted() {
        let findings = [
            api_types::checks::client::CONTROL_PLANE_UNREACHABLE.into(),
            api_types::checks::client::SERVER_NOT_VERIFIED.into(),
        ];
        let report = CheckReport::new(findings, api_types::checks::CheckCoverage::default());
        check_text("status_checks", &check_summary(&report));
    }
}
