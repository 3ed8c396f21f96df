//! One simulation run: clients read and write while faults are injected. Then all faults are repaired, and the replicas
//! must converge to the same state.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use model::{Key, Labels, Spec, registry};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use store::Txn;

use super::disk::SyncTarget;
use super::faults;
use super::group::{Group, PLACES};
use super::panics;

/// An injected bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// The syncs of one kind of file do nothing.
    MissingSync(SyncTarget),
    /// A consistent read does not ask the leader.
    StaleRead,
    /// The change feed occasionally skips a batch.
    LostFeedEntry,
}

/// The result of a run.
pub(crate) struct Outcome {
    pub(crate) acknowledged: usize,
    pub(crate) snapshots_sent: usize,
    /// A hash of all responses to writes and all recorded replica states.
    #[cfg_attr(not(tokio_unstable), expect(dead_code, reason = "equal only where all dice are seeded"))]
    pub(crate) digest: u64,
    pub(crate) violations: Vec<String>,
}

const ROUNDS: usize = 40;
const CLIENTS: u64 = 4;

/// How long, in virtual time, the replicas may take to converge after all faults are repaired.
const CONVERGENCE: Duration = Duration::from_secs(60);

/// Runs the simulation with one seed. A panic counts as a violation.
pub(crate) fn run(seed: u64, bug: Option<Bug>) -> Outcome {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    #[cfg(tokio_unstable)]
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
    let runtime = builder.enable_all().start_paused(true).build();
    let runtime = runtime.expect("a runtime can be built");
    let (mut outcome, panics) = panics::caught(|| runtime.block_on(simulate(seed, bug)));
    outcome.violations.extend(panics);
    outcome
}

async fn simulate(seed: u64, bug: Option<Bug>) -> Outcome {
    let mut rng = StdRng::seed_from_u64(seed);
    let group = Group::new(rng.random(), bug);
    group.start_all(&mut rng).await;
    group.found().await;
    let stop = Arc::new(AtomicBool::new(false));
    let values = Arc::new(AtomicU64::new(1));
    let clients: Vec<_> = (0..CLIENTS)
        .map(|_| tokio::spawn(client(group.clone(), rng.random(), Arc::clone(&stop), Arc::clone(&values))))
        .collect();
    for _ in 0..ROUNDS {
        faults::fail(&group, &mut rng).await;
        tokio::time::sleep(Duration::from_millis(rng.random_range(10..900))).await;
        if !group.oracle().violations.is_empty() {
            return conclude(&group);
        }
    }
    if tokio::time::timeout(CONVERGENCE, heal(&group, &values, &mut rng)).await.is_err() {
        let described = group.described();
        group.oracle().violated(format!("healed group does not converge:\n{described}"));
    }
    stop.store(true, Ordering::Relaxed);
    for client in clients {
        drop(client.await);
    }
    let settled = tokio::time::timeout(CONVERGENCE, async {
        while group.states().windows(2).any(|pair| pair[0].1 != pair[1].1) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    let settled = settled.await.is_ok();
    let states = group.states();
    if settled {
        group.oracle().converged(&states);
    } else {
        group.oracle().violated("replicas stay apart without writers".to_owned());
    }
    conclude(&group)
}

fn conclude(group: &Group) -> Outcome {
    let mut oracle = group.oracle();
    Outcome {
        acknowledged: oracle.acknowledged(),
        snapshots_sent: group.network.snapshots_sent(),
        digest: oracle.digest(),
        violations: std::mem::take(&mut oracle.violations),
    }
}

async fn client(group: Group, seed: u64, stop: Arc<AtomicBool>, values: Arc<AtomicU64>) {
    let mut rng = StdRng::seed_from_u64(seed);
    while !stop.load(Ordering::Relaxed) {
        let at = rng.random_range(0..PLACES);
        if rng.random_range(0..3) == 0 {
            group.read(at).await;
        } else {
            let name = rng.random_range(0..4u8);
            let guarded = rng.random::<bool>();
            write(&group, at, name, guarded, &values).await;
        }
        tokio::time::sleep(Duration::from_millis(rng.random_range(1..60))).await;
    }
}

async fn write(group: &Group, at: usize, name: u8, guarded: bool, values: &AtomicU64) -> bool {
    let value = values.fetch_add(1, Ordering::Relaxed);
    let key = Key::global(registry::CONFIG, &format!("c{name}"));
    let spec = Spec::from_typed(serde_json::json!({ "config": format!("{value:08}") })).expect("JSON");
    let txn = |state: &store::State| {
        let txn = Txn::new().put(key.clone(), Labels::new(), spec);
        match state.get(&key) {
            Some(known) if guarded => (txn.require_version(key, known.meta.version), Some(known.meta.version)),
            _ => (txn, None),
        }
    };
    group.write(at, value, txn).await
}

/// Repairs all faults, and waits until a write succeeds and no membership change is in progress.
async fn heal(group: &Group, values: &AtomicU64, rng: &mut StdRng) {
    group.network.heal();
    loop {
        (0..PLACES).for_each(|at| group.at(at).disk.slow(false));
        group.start_all(rng).await;
        let is_written = write(group, rng.random_range(0..PLACES), 9, false, values).await;
        if is_written && group.change.try_lock().is_ok() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
