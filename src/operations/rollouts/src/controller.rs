//! The leader's loop. Another leader continues from the stored statuses.

mod own_stage;
mod round;

use std::time::Duration;

use futures::future::join_all;
use history::HistoryReader;
use model::labels::Site;
use model::registry::{KINDS, MESH_ROLLOUT};
use store::{KindFilter, Store};
use tokio::time::{Instant, timeout};

pub use self::round::RolloutZones;
use self::round::Round;
use crate::policies::RolloutHome;

/// Between two rounds the loop waits four times as long as the last one took, within these limits.
const ROUND_PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];

/// Runs the rollouts of this control plane, as the leader of `term`. It returns when the store stops.
pub async fn run(store: &dyn Store, term: u64, site: &Site, history: &HistoryReader, zones: &impl RolloutZones) {
    let kinds = Vec::from_iter(KINDS.iter().copied().filter(|kind| kind.is_policy || *kind == MESH_ROLLOUT));
    let mut starts = own_stage::StageStarts::new();
    loop {
        let state = store.snapshot();
        let started = Instant::now();
        let mut changes = store.watch(Some(state.revision()), KindFilter::Only(kinds.clone()));
        let home = RolloutHome { state: &state, site, system_namespace: store.namespace_of_copies() };
        let round = Round { store, term, home, history, zones };
        starts = round.update_starts(&starts, clock::now());
        let is_idle = home.list_open().next().is_none() && starts.is_empty();
        // A held policy comes first, because only the replicas that have seen its change know its previous version.
        let mut results = vec![round.record_holds().await, round.release_promoted().await];
        let own = Vec::from_iter(home.list_open().map(|(rollout, spec)| round.advance(rollout, spec)));
        let copies = Vec::from_iter(round.list_copies().map(|copy| round.judge_copy(copy, &starts)));
        let (own, copies) = futures::join!(join_all(own), join_all(copies));
        results.extend(own.into_iter().chain(copies).chain([round.prune().await]));
        let errors = Vec::from_iter(results.into_iter().filter_map(Result::err));
        for error in errors.iter().filter(|error| !error.is_conflict()) {
            tracing::warn!(%error, "could not write a rollout, will try again");
        }
        drop(state);
        let pause = match (is_idle, errors.is_empty()) {
            (true, true) => Duration::MAX,
            (true, false) => ROUND_PAUSES[1],
            (false, _) => (4 * started.elapsed()).clamp(ROUND_PAUSES[0], ROUND_PAUSES[1]),
        };
        if let Ok(None) = timeout(pause, changes.next()).await {
            return;
        }
    }
}
