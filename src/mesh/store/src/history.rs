//! The latest changes, for readers that are behind.

use std::sync::Arc;

use imbl::Vector;
use model::{Labels, Spec};

use crate::batch::ChangeBatch;
use crate::fingerprint::Fingerprint;

const BATCHES_MAX: usize = 4096;
/// Maximum memory for former versions of resources, in bytes. The newest batch is kept even if it needs more.
const BYTES_MAX: usize = 128 << 20;

/// The memory of a resource and of a label without their texts, in bytes.
const RESOURCE_BYTES: usize = 1024;
const LABEL_BYTES: usize = 128;

/// About the memory that a stored resource needs, in bytes. It can be a hundred times its text.
pub fn memory_of(labels: &Labels, spec: &Spec, status: Option<&Spec>) -> usize {
    let labels: usize = labels.iter().map(|(label, value)| LABEL_BYTES + label.len() + value.len()).sum();
    let as_text_and_parsed = |spec: &Spec| spec.json().len() + model::parsed_json_len(spec.json().as_bytes());
    RESOURCE_BYTES + labels + as_text_and_parsed(spec) + status.map_or(0, as_text_and_parsed)
}

/// Batches, oldest first. Clones share their data.
#[derive(Clone, Default)]
pub(crate) struct History {
    entries: Vector<Entry>,
    bytes: usize,
    /// Whether readers get the changes of the versions in effect, instead of the stored ones.
    shows_effect: bool,
}

#[derive(Clone)]
struct Entry {
    batch: Arc<ChangeBatch>,
    /// Set if the batch holds a policy back, or releases one.
    in_effect: Option<Arc<ChangeBatch>>,
    /// The memory of the versions that it replaced.
    bytes: usize,
    before: Fingerprint,
}

impl History {
    pub(crate) fn push(&mut self, batch: Arc<ChangeBatch>, in_effect: Option<ChangeBatch>, before: Fingerprint) {
        let replaced = batch.changes.iter().filter_map(|change| change.before.as_ref());
        let bytes = replaced.map(|old| memory_of(&old.meta.labels, &old.spec, old.status.as_ref())).sum();
        self.bytes += bytes;
        while (self.entries.len() >= BATCHES_MAX || self.bytes > BYTES_MAX)
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= oldest.bytes;
        }
        self.entries.push_back(Entry { batch, in_effect: in_effect.map(Arc::new), bytes, before });
    }

    /// The history of the versions in effect.
    pub(crate) fn in_effect(&self) -> Self {
        Self { shows_effect: true, ..self.clone() }
    }

    fn select<'a>(&self, entry: &'a Entry) -> &'a Arc<ChangeBatch> {
        entry.in_effect.as_ref().filter(|_| self.shows_effect).unwrap_or(&entry.batch)
    }

    pub(crate) fn newest_first(&self) -> impl Iterator<Item = &Arc<ChangeBatch>> {
        self.entries.iter().rev().map(|entry| self.select(entry))
    }

    /// The fingerprint before the newest `count` batches; `None` if fewer are kept, and for 0.
    pub(crate) fn fingerprint_before(&self, count: usize) -> Option<Fingerprint> {
        self.entries.get(self.entries.len().checked_sub(count)?).map(|entry| entry.before)
    }

    /// The newest batches, oldest first; `None` if fewer are kept.
    pub(crate) fn last(&self, count: usize) -> Option<impl Iterator<Item = &Arc<ChangeBatch>>> {
        let start = self.entries.len().checked_sub(count)?;
        // By index, because an iterator would visit the skipped batches.
        Some((start..self.entries.len()).map(|position| self.select(&self.entries[position])))
    }
}

#[cfg(test)]
mod tests {
    use model::{Key, Timestamp, registry};

    use super::*;
    use crate::{Revision, State, Txn};

    #[test]
    fn a_resource_that_is_written_again_and_again_does_not_fill_the_memory() {
        for (objects, writes, kept) in [(1, 5000_u64, 4096_u64), (50_000, 10, 4), (300_000, 3, 1)] {
            let spec = Spec::from_typed(vec![Labels::new(); objects]).unwrap();
            let txn = Txn::new().put(Key::global(registry::CONFIG, "one"), Labels::new(), spec);
            let mut state = State::new();
            for _ in 0..writes {
                state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
            }
            let has = |count| state.since(Revision(writes - count)).is_some();
            assert_eq!([kept, kept + 1].map(has), [true, false], "{objects}");
        }
    }
}
