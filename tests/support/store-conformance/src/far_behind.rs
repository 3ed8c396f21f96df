//! Readers that are so slow that the store has forgotten what they have not seen.

use futures::StreamExt;
use store::{KindFilter, Store};

use crate::feed::{batch, snapshot};
use crate::fixture::{commit, config, global, number, put};

/// More batches than any backend remembers.
const FAR: u64 = 5000;
/// The timeout of a write includes its time in the queue, so not all start at once.
const CONCURRENT_WRITES: usize = 256;

/// The store does not remember for ever, and does not wait for slow readers.
pub async fn a_reader_too_far_behind_gets_a_snapshot_and_goes_on<S: Store>(store: &S) {
    let from = store.snapshot().revision();
    let mut slow = store.watch(Some(from), KindFilter::All);
    let writes = (0..FAR).map(|n| store.commit(put(config(&(n % 10).to_string()), number(n))));
    for written in futures::stream::iter(writes).buffer_unordered(CONCURRENT_WRITES).collect::<Vec<_>>().await {
        written.expect("no guard, no failure");
    }
    assert_eq!(snapshot(&mut slow).await.revision().0, from.0 + FAR);
    let committed = commit(store, put(global("b"), number(1))).await;
    assert_eq!(batch(&mut slow).await.revision, committed.revision);
}
