//! A simulation that runs a global control plane and three zones under random edits and faults, and then compares their stores
//! with a reference model.
//!
//! One seed determines all events: edits on all sides, connections that are cut or overlap, slow links, stores that restart and
//! lose their history, lost stores, restored backups and rolled-back disks. Zones are also disabled, deleted and recreated, or
//! run without a global control plane for a while. At the end all links are restored, and every store must contain exactly what
//! the model predicts. Resyncs would hide bugs in the handling of positions, so they are enabled only in a final phase, which
//! damages copies on purpose. `ZONE_SIM_SEEDS=n` runs n seeds; `ZONE_SIM_SEED=m` starts with seed m.

mod link;
mod model_of_users;
mod world;

use world::{Bug, run};

fn seeds() -> std::ops::Range<u64> {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let first = number("ZONE_SIM_SEED");
    let count = number("ZONE_SIM_SEEDS").unwrap_or(if first.is_some() { 1 } else { 80 });
    let first = first.unwrap_or(0);
    first..first + count
}

#[tokio::test(start_paused = true)]
async fn all_sides_agree_after_faults() {
    for seed in seeds() {
        if let Err(difference) = run(seed, None).await {
            panic!("ZONE_SIM_SEED={seed} cargo test -p zones --lib sim::all_sides\n{difference}");
        }
    }
}

/// Tests the simulation itself: each injected bug must make at least one seed fail.
#[tokio::test(start_paused = true)]
async fn planted_bugs_are_found() {
    for bug in [
        Bug::LosesAMessage,
        Bug::GoesOnTooLate,
        Bug::ForgetsDeletions,
        Bug::LetsTheOldConnectionWrite,
        Bug::RemembersTheFormerGlobal,
        Bug::KeepsSecrets,
        Bug::GlobalIgnoresHistory,
        Bug::ZoneIgnoresHistory,
        Bug::NeverResyncs,
    ] {
        let mut found = false;
        for seed in 0..200 {
            found = run(seed, Some(bug)).await.is_err();
            if found {
                break;
            }
        }
        assert!(found, "{bug:?} was not found");
    }
}
