//! Real processes under faults: what clients were told holds.

use faults::{Plan, PlannedFault};
use test_support::short_or_long;

/// A run, which must break no promise and stop no traffic between workloads.
async fn bear(plan: Plan, again: &str) -> anyhow::Result<()> {
    let seed = plan.seed;
    let report = faults::run(plan).await?;
    println!("{report}");
    let replay = format!("cargo run -p faults -- {again} --seed {seed}");
    assert_eq!(report.wrong, Vec::<String>::new(), "{replay}");
    assert_eq!(report.failed_calls, Vec::<String>::new(), "{replay}");
    report.skipped.iter().for_each(test_support::skip);
    Ok(())
}

/// The short run has one fault of each kind; the long one has every variant, and takes minutes.
#[tokio::test(flavor = "multi_thread")]
async fn no_promise_is_broken_under_all_faults() -> anyhow::Result<()> {
    let (plan, flags) = short_or_long((Plan::short(4), "--short"), (Plan::long(0, rand::random()), "--more 0"));
    bear(plan, flags).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn no_promise_is_broken_when_what_is_cut_is_lost_without_a_word() -> anyhow::Result<()> {
    if let Err(why) = faults::namespaces_are_possible() {
        test_support::skip(format!("{why:#}"));
        return Ok(());
    }
    let faults =
        vec![PlannedFault::KillLeader, PlannedFault::IsolateLeader, PlannedFault::HalfWires, PlannedFault::Snapshot];
    bear(
        Plan { faults, namespaces: true, ..Plan::short(5) },
        "--namespaces --only kill-leader --only isolate-leader --only half-wires --only snapshot",
    )
    .await
}
