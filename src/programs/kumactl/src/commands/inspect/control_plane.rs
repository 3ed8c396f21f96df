//! The reports of the replicas and of `kumactl inspect identity`.

use api_types::{IdentityReport, RedundancyReport};

use crate::cli::Format;
use crate::output::faults::format_unreachable;
use crate::output::table::Fit::{self, Always, Below, Optional};
use crate::output::table::{section, wrap};
use crate::output::{clean, optional, variant_name};

/// Whether the control plane can lose a machine, and what to do if not.
pub(crate) fn describe_redundancy(report: &RedundancyReport) -> String {
    let summary = wrap(&format!("Can the control plane lose a machine? {}", clean(&report.summary)));
    format!("{}{}", summary.trim_start(), wrap(&clean(&report.advice)))
}

pub(crate) fn replicas(report: &RedundancyReport, format: Format) -> String {
    let headers = [
        ("ID", Optional(4)),
        ("INSTANCE", Optional(2)),
        ("ADDRESS", Optional(3)),
        ("ROLE", Always),
        ("RELEASE", Optional(1)),
        ("PROBLEM", Below),
    ];
    let replicas = report
        .items
        .iter()
        .map(|it| row![optional(it.id), it.instance, it.address, it.role, it.release, optional(it.problem.as_ref())]);
    let faults = report.faults.iter().map(|fault| row![fault.reason.name(), fault.message]);
    format!(
        "{}{}{}",
        describe_redundancy(report),
        section(format, &headers, replicas),
        section(format, &[("REASON", Always), ("DETAILS", Below)], faults),
    )
}

pub(super) fn identity(report: &IdentityReport, format: Format) -> String {
    if !report.unknown.is_empty() {
        eprintln!(
            "Warning: these replicas or zones did not answer, so the credentials of their proxies are not \
             shown:\n{}",
            format_unreachable(&report.unknown)
        );
    }
    let headers =
        [("CREDENTIAL", Always), ("ZONE", Optional(1)), ("STATUS", Always), ("FIRST EXPIRY", Always), ("OF", Below)];
    let credentials = report
        .credentials
        .iter()
        .map(|it| row![it.credential, it.zone, variant_name(it.state), format!("{:.0}", it.expires), it.resource.name]);
    let credentials = section(format, &headers, credentials);
    let headers =
        [("TRUST DOMAIN", Always), ("TRUSTED BY ALL", Always), ("ZONES", Fit::Cut(1)), ("ROTATION", Optional(2))];
    let domains = report.trust_domains.iter().map(|it| {
        row![it.name, it.everywhere, Vec::from_iter(it.zones.clone()).join(", "), optional(it.stage.map(variant_name))]
    });
    let domains = section(format, &headers, domains);
    let faults = report.faults.iter().map(|it| row![it.first.reason.name(), it.total, it.first.message]);
    let faults = section(format, &[("REASON", Always), ("COUNT", Always), ("EXAMPLE", Below)], faults);
    format!(
        "{}Proxies: {}, without an identity: {}\n{credentials}{domains}{faults}",
        wrap(&clean(&format!("{} {}", report.verdict.title, report.verdict.detail))).trim_start(),
        report.proxies,
        report.without_identity
    )
}

#[cfg(test)]
mod tests {
    use api_types::{
        CredentialGroup, CredentialState, IdentityFault, ReplicaRole, ReplicaSummary, TrustDomainSummary, Verdict,
        VerdictTone,
    };
    use model::FaultReason;

    use super::*;
    use crate::testing::{ADDRESS, NOW, POD, ZONE, check_tables, fault, resource};

    #[test]
    fn replicas_are_listed_with_their_problems() {
        let replica = ReplicaSummary {
            id: Some(2),
            instance: "kuma-control-plane-7d9f8b6c5d-x2k9p-4f2a".to_owned(),
            address: ADDRESS.to_owned(),
            role: ReplicaRole::NonVoting,
            release: "0.2.0".to_owned(),
            current: false,
            problem: Some("it knows no leader".to_owned()),
        };
        let report = RedundancyReport {
            spare_machines: None,
            summary: "No.".to_owned(),
            advice: "Repair replica 2, or remove it and add another one. ".repeat(3),
            items: vec![replica],
            faults: vec![fault(FaultReason::ZoneDisconnected)],
        };
        check_tables("replicas", |format| replicas(&report, format));
    }

    #[test]
    fn credentials_and_trust_domains_are_listed() {
        let credential = CredentialGroup {
            credential: "workload certificate".to_owned(),
            zone: ZONE.to_owned(),
            state: CredentialState::Expiring,
            proxies: 3,
            expires: NOW,
            resource: resource("Dataplane", POD),
            remedy: String::new(),
        };
        let zones = [ZONE.to_owned(), "west".to_owned()].into();
        let report = IdentityReport {
            verdict: Verdict::new(VerdictTone::Bad, "Failing", "Some identities do not work.", "The causes are below."),
            proxies: 2100,
            without_identity: 1,
            former_selectors: Vec::new(),
            credentials: vec![credential],
            trust_domains: vec![TrustDomainSummary {
                name: format!("default.{ZONE}.mesh.local"),
                zones,
                ..Default::default()
            }],
            rotating_control_plane_ca: false,
            faults: vec![IdentityFault { total: 2, warning: false, first: fault(FaultReason::NoCertificate) }],
            unknown: Vec::new(),
        };
        check_tables("identity", |format| identity(&report, format));
    }
}
