//! Generates `docs/reference/reasons.md`. `UPDATE_EXPECT=1` rewrites it.

use model::FaultReason;

use crate::checks::{CheckCode, CheckSeverity, codes};

fn sections(severity: CheckSeverity) -> String {
    let all = FaultReason::ALL.iter().copied().map(CheckCode::from).chain([codes::CALLS, codes::OTHERS].concat());
    let mut all: Vec<_> = all.filter(|code| code.severity == severity).collect();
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
    let errors = sections(CheckSeverity::Error);
    let warnings = sections(CheckSeverity::Warning);
    let page = format!(
        "# Errors and warnings of kumactl check

<!-- Generated from src/mesh/api-types/src/checks by `UPDATE_EXPECT=1 ./test.sh the_manual_explains_each_code`. -->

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
