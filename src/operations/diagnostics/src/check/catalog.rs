//! The catalog of all codes. Each file of checks declares its own; a test generates `docs/reference/reasons.md` from them.

use api_types::checks::{CheckCode, client, codes, settings};
use model::FaultReason;

use super::{connections, proxies, replicas, resources, sign_in, unreachable, versions};
use crate::failover::standbys;
use crate::traffic::reporting;

const DECLARED: &[&[CheckCode]] = &[
    codes::CALLS,
    codes::SHARED,
    client::CODES,
    settings::CODES,
    findings::CODES,
    reporting::CODES,
    sign_in::CODES,
    standbys::CODES,
    replicas::CODES,
    unreachable::CODES,
    connections::CODES,
    resources::CODES,
    proxies::CODES,
    versions::CODES,
];

fn list_codes() -> impl Iterator<Item = CheckCode> {
    let declared = DECLARED.iter().flat_map(|codes| codes.iter().copied());
    declared.chain(FaultReason::ALL.iter().copied().map(CheckCode::from))
}

/// Whether the findings with this code come from the reports of proxies, which only users with the right `VIEW_STATS` may see.
pub fn needs_stats_right(name: &str) -> bool {
    codes::is_about_calls(name) || list_codes().any(|code| code.name == name && code.reveals_calls)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use api_types::checks::CheckSeverity;

    use super::*;

    #[test]
    fn no_two_codes_have_the_same_name() {
        let mut names = BTreeSet::new();
        assert_eq!(list_codes().find(|code| !names.insert(code.name)), None);
    }

    #[test]
    fn only_findings_from_the_reports_of_proxies_need_the_right_for_statistics() {
        let names = ["CallsSlow", "ProxyLost", "PlaintextCallers", "NoLeader", "RejectedByEnvoy"];
        assert_eq!(names.map(needs_stats_right), [true, true, true, false, false]);
    }

    fn format_sections(severity: CheckSeverity) -> String {
        let mut all: Vec<_> = list_codes().filter(|code| code.severity == severity).collect();
        all.sort_by_key(|code| code.name);
        let sentence = |text: &str| format!("{}{}.", text[..1].to_uppercase(), &text[1..]);
        let section = |code: &CheckCode| {
            let link = if code.details.is_empty() { String::new() } else { format!(" [Details](../{})", code.details) };
            format!("\n### {}\n\n{} {}{link}\n", code.name, sentence(code.meaning), sentence(code.remedy))
        };
        all.iter().map(section).collect()
    }

    #[test]
    fn the_manual_explains_each_code() {
        let errors = format_sections(CheckSeverity::Error);
        let warnings = format_sections(CheckSeverity::Warning);
        let page = format!(
        "# Errors and warnings of kumactl check

<!-- Generated from src/operations/diagnostics/src/check/catalog.rs by `UPDATE_EXPECT=1 ./test.sh the_manual_explains_each_code`. -->

Run `kumactl check` first in an incident. It covers all replicas, and on a global control plane all zones. It exits with 1 if it finds
an error. `kumactl check -o json` and `GET /check` give the whole list to scripts; the codes are stable.

For one Dataplane or policy, use `kumactl inspect KIND NAME --type faults`. On Kubernetes, `kubectl describe` shows a Warning event with
the code after about ten seconds, and `Applied` after the fix.

## Errors
{errors}
## Warnings
{warnings}"
    );
        expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/reasons.md")]
            .assert_eq(&page);
    }
}
