//! Writes resources one by one, so that the slow writes of one namespace or zone do not keep back those of others.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use model::Key;
use model::labels::ZONE;
use store::{CommitError, Op, State, Txn};
use tokio::time::Instant;

/// When the writes of a namespace or zone have taken so long, its other changes wait for the next pass.
const TURN: Duration = Duration::from_millis(500);

/// For how many namespaces and zones a resource is written at the same time.
const CONCURRENT_WRITES: usize = 8;

/// How much of a pass was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Written {
    All,
    /// The next pass has to make the other changes again.
    Some,
}

/// The changes of one namespace or zone.
#[derive(Default)]
struct Queue {
    changes: VecDeque<(Key, Txn)>,
    spent: Duration,
}

/// Commits the transaction of each resource, and passes its result to `done`.
///
/// # Errors
/// The first error of `done`.
pub(super) async fn write_in_turns<T, F>(
    changes: Vec<(Key, Txn)>,
    state: &State,
    mut commit: impl FnMut(Txn) -> F,
    mut done: impl FnMut(Key, Result<T, CommitError>) -> Result<(), CommitError>,
) -> Result<Written, CommitError>
where
    F: Future<Output = Result<T, CommitError>>,
{
    let (mut waiting, mut running, mut written) = (queues(changes, state), FuturesUnordered::new(), Written::All);
    loop {
        while running.len() < CONCURRENT_WRITES
            && let Some(mut queue) = waiting.pop_front()
        {
            match queue.changes.pop_front() {
                None => {}
                Some(_) if queue.spent >= TURN => written = Written::Some,
                Some((key, txn)) => {
                    let (started, write) = (Instant::now(), commit(txn));
                    running.push(async move {
                        let result = write.await;
                        queue.spent += started.elapsed();
                        (queue, key, result)
                    });
                }
            }
        }
        let Some((queue, key, result)) = running.next().await else { return Ok(written) };
        done(key, result)?;
        waiting.push_back(queue);
    }
}

fn queues(mut changes: Vec<(Key, Txn)>, state: &State) -> VecDeque<Queue> {
    // On Kubernetes a name can move to another mesh only when it is free.
    changes.sort_by_key(|(_, txn)| !matches!(txn.ops.last(), Some(Op::Delete(_))));
    let mut queues: BTreeMap<_, Queue> = BTreeMap::new();
    for (key, txn) in changes {
        let zone = state.get(&key).filter(|stored| !stored.is_local()).and_then(|copy| copy.label(ZONE));
        let namespace = key.name.rsplit_once('.').map(|(_, namespace)| namespace.to_owned());
        queues.entry((zone, namespace)).or_default().changes.push_back((key, txn));
    }
    queues.into_values().collect()
}

#[cfg(test)]
mod tests {
    use model::registry::WORKLOAD;
    use model::{Labels, Spec};
    use serde_json::json;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_writes_of_a_namespace_keep_no_other_back() {
        let change = |mesh: &str, name: String| {
            let key = Key::new(WORKLOAD, mesh, &name);
            let put = Txn::new().put(key.clone(), Labels::new(), Spec::of(json!({})).unwrap());
            (key.clone(), if mesh == "former" { Txn::new().delete(key) } else { put })
        };
        let mut changes: Vec<_> = (0..100).map(|n| change("default", format!("{n}.evil"))).collect();
        changes.extend(["default", "former"].map(|mesh| change(mesh, "web.shop".to_owned())));
        let commit = |txn: Txn| {
            let millis = if txn.ops[0].key().name.ends_with("evil") { 400 } else { 10 };
            async move {
                tokio::time::sleep(Duration::from_millis(millis)).await;
                Ok(())
            }
        };
        let (started, mut ends) = (Instant::now(), Vec::new());
        let done = |key: Key, result| {
            ends.push(format!("{} {} {:?}", key.mesh, key.name, started.elapsed()));
            result
        };
        assert_eq!(write_in_turns(changes, &State::new(), commit, done).await.unwrap(), Written::Some);
        assert_eq!(
            ends,
            ["former web.shop 10ms", "default web.shop 20ms", "default 0.evil 400ms", "default 1.evil 800ms"]
        );
    }
}
