//! Injects random faults into the simulated group, and repairs them. A machine is the simulated host of one replica.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::corruption;
use super::group::Group;
use super::machine::Condition;
use super::members::Order;
use super::page_cache::Crash;
use crate::format::raft_types::ReplicaId;

/// A failing disk first completes fewer calls than this, so that it can interrupt an operation at any of its steps.
const FAILING_CALL_MAX: usize = 8;

/// Starts or ends one fault.
pub(crate) async fn fail(group: &Group, rng: &mut StdRng) {
    let places = group.places();
    let ids = group.ids();
    let at = places[rng.random_range(0..places.len())];
    let one: ReplicaId = ids[rng.random_range(0..ids.len())];
    let other: ReplicaId = ids[rng.random_range(0..ids.len())];
    match rng.random_range(0..26) {
        0 | 1 => group.kill(at, rng).await,
        2 => group.stop(at, Crash::Process).await,
        3 => group.start_all(rng).await,
        // A one-way network partition.
        4 | 5 => group.network.cut(one, other),
        6 => {
            for peer in ids {
                group.network.cut(one, peer);
                group.network.cut(peer, one);
            }
        }
        7 => group.network.lose(rng.random_range(0..40)),
        // All replicas lose power at the same time, and then restart.
        8 => {
            for at in group.places() {
                group.kill(at, rng).await;
            }
            group.start_all(rng).await;
        }
        9 | 10 => group.network.pause(one),
        11 => group.network.resume(one),
        12 => group.at(at).disk.slow(rng.random()),
        13 => group.fail_disk(at, rng.random_range(0..FAILING_CALL_MAX)),
        14 => corrupt(group, at, rng).await,
        15 => change(group, rng),
        16 => group.at(at).clock.store(rng.random_range(-100_000_000..100_000_000), Ordering::Relaxed),
        // Jump forward in time, as if all processes had been paused.
        17 => tokio::time::advance(Duration::from_millis(rng.random_range(100..5000))).await,
        _ => {
            group.network.heal();
            group.start_all(rng).await;
        }
    }
}

/// Kills a replica and corrupts its disk. The replica must then refuse to start, and a new replica replaces it.
async fn corrupt(group: &Group, at: usize, rng: &mut StdRng) {
    let Ok(change) = Arc::clone(&group.change).try_lock_owned() else { return };
    // Do not corrupt a disk before the first write is acknowledged: until then, the group's data may be on one disk only.
    if group.oracle().acknowledged() == 0 {
        return;
    }
    group.kill(at, rng).await;
    let is_damaged = {
        let machine = group.at(at);
        // Only corrupt a replica that is stopped. `kill` does not stop a replica that is still starting.
        machine.condition == Condition::Good && corruption::corrupt(&machine.disk, rng)
    };
    if !is_damaged {
        return;
    }
    match group.start(at, rng.random()).await {
        Err(error) if error.contains("corrupted") || error.contains("newer version") => {}
        refused => group.oracle().violated(format!("machine {at} has a damaged disk and says {refused:?}")),
    }
    group.at(at).condition = Condition::Broken;
    order(group, Order::Replace(at), change, rng);
}

/// Adds or removes a replica.
fn change(group: &Group, rng: &mut StdRng) {
    let Ok(change) = Arc::clone(&group.change).try_lock_owned() else { return };
    if let Some(what) = Order::draw(group, rng) {
        order(group, what, change, rng);
    }
}

/// Carries out a membership change in a background task, so that faults continue during the change.
fn order(group: &Group, order: Order, change: tokio::sync::OwnedMutexGuard<()>, rng: &mut StdRng) {
    let group = group.clone();
    let mut rng = StdRng::seed_from_u64(rng.random());
    tokio::spawn(async move {
        group.carry_out(order, &mut rng).await;
        drop(change);
    });
}
