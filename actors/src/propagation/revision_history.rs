//! The recent revisions of a mesh. For each revision, the history records the affected proxies and the changed resources.

use std::collections::BTreeSet;
use std::collections::VecDeque;
use std::sync::Arc;

use model::Key;
use store::Revision;
use tokio::time::Instant;
use xds::Touched;

/// Maximum number of remembered revisions.
const STEPS_LEN_MAX: usize = 1024;

/// Maximum total number of proxy names and resource keys in the remembered revisions.
const NAMES_LEN_MAX: usize = 1 << 17;

/// The effect of one revision on a mesh.
#[derive(Clone, Debug)]
pub(crate) struct RevisionEffect {
    /// The start of the revision range `first..=revision`. The range is longer than one revision only if several revisions
    /// were applied together. Each revision in the range counts as affecting every proxy in `touched`.
    pub(crate) first: Revision,
    pub(crate) revision: Revision,
    /// The affected proxies.
    pub(crate) touched: Touched,
    /// The changed resources.
    pub(crate) changed: Arc<[Key]>,
}

impl RevisionEffect {
    fn names_len(&self) -> usize {
        let touched = match &self.touched {
            Touched::None | Touched::All => 0,
            Touched::Some(names) => names.len(),
        };
        touched + self.changed.len()
    }
}

/// What is known about the proxies that a revision affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KnownEffect<'a> {
    /// The affected proxies, and when they were notified.
    Touched(&'a Touched, Instant),
    /// The revision affected no proxy.
    Nobody,
    /// Unknown: the revision is too old.
    Forgotten,
}

#[derive(Debug, Default)]
pub(crate) struct RevisionHistory {
    /// The revisions that affected at least one proxy, oldest first, each with its publication time.
    steps: VecDeque<(RevisionEffect, Instant)>,
    names_len: usize,
    /// The history has no information about revisions up to and including this revision.
    forgotten: Revision,
}

impl RevisionHistory {
    /// Forgets all revisions up to `revision`, because the whole mesh was read again.
    pub(crate) fn restart(&mut self, revision: Revision) {
        *self = Self { forgotten: revision, ..Self::default() };
    }

    /// Appends a revision, and evicts the oldest revisions if the history exceeds its size limits.
    pub(crate) fn push(&mut self, step: RevisionEffect, at: Instant) {
        if step.touched == Touched::None {
            return;
        }
        self.names_len += step.names_len();
        self.steps.push_back((step, at));
        while self.steps.len() > STEPS_LEN_MAX || self.names_len > NAMES_LEN_MAX {
            let Some((oldest, _)) = self.steps.pop_front() else { return };
            self.names_len -= oldest.names_len();
            self.forgotten = oldest.revision;
        }
    }

    /// Which proxies a revision affected.
    pub(crate) fn seen(&self, revision: Revision) -> KnownEffect<'_> {
        if revision <= self.forgotten {
            return KnownEffect::Forgotten;
        }
        match self.steps.get(self.steps.partition_point(|(step, _)| step.revision < revision)) {
            Some((step, at)) if step.first <= revision => KnownEffect::Touched(&step.touched, *at),
            _ => KnownEffect::Nobody,
        }
    }

    /// Returns the changed resources of the revisions that the filter `covers` selects. Skips revisions that did not affect
    /// `proxy`. Returns `None` if a selected revision is no longer in the history.
    pub(crate) fn changed(&self, proxy: &str, covers: impl Fn(u64) -> bool) -> Option<BTreeSet<Key>> {
        if self.forgotten.0 > 0 && covers(self.forgotten.0) {
            return None;
        }
        let steps = self.steps.iter().map(|(step, _)| step);
        let covered = steps.filter(|step| covers(step.revision.0) && step.touched.contains(proxy));
        Some(covered.flat_map(|step| step.changed.iter().cloned()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(revision: u64, touched: Touched) -> RevisionEffect {
        let changed = Key::new(model::registry::MESH_TIMEOUT, "m", &revision.to_string());
        RevisionEffect { first: Revision(revision), revision: Revision(revision), touched, changed: [changed].into() }
    }

    #[test]
    fn each_of_the_revisions_that_were_applied_together_affects_their_proxies() {
        let mut history = RevisionHistory::default();
        let at = Instant::now();
        history.push(RevisionEffect { first: Revision(3), ..step(5, Touched::All) }, at);
        let affecting = (1..8).filter(|revision| history.seen(Revision(*revision)) != KnownEffect::Nobody);
        assert_eq!(Vec::from_iter(affecting), [3, 4, 5]);
    }

    #[test]
    fn memory_is_bounded_and_what_is_forgotten_is_known() {
        let mut history = RevisionHistory::default();
        for revision in 1..3000 {
            history.push(step(revision, Touched::All), Instant::now());
        }
        assert_eq!(history.steps.len(), STEPS_LEN_MAX);
        assert_eq!(history.seen(Revision(1)), KnownEffect::Forgotten);
        assert!(matches!(history.seen(Revision(2999)), KnownEffect::Touched(Touched::All, _)));
        assert_eq!(history.seen(Revision(3000)), KnownEffect::Nobody);
        let many = |n: usize| Touched::Some((0..n).map(|n| n.to_string().into()).collect());
        for revision in 3000..3010 {
            history.push(step(revision, many(NAMES_LEN_MAX / 4)), Instant::now());
        }
        assert!(history.names_len <= NAMES_LEN_MAX && history.steps.len() < 5, "{}", history.steps.len());
    }

    #[test]
    fn changes_are_those_of_the_revisions_that_touched_the_proxy() {
        let mut history = RevisionHistory::default();
        history.restart(Revision(2));
        let some = |name: &str| Touched::Some([name.into()].into());
        for (revision, touched) in [(3, Touched::All), (4, some("other")), (5, some("a")), (6, Touched::All)] {
            history.push(step(revision, touched), Instant::now());
        }
        let names = |from: u64, upto: u64| {
            let changed = history.changed("a", |revision| from < revision && revision <= upto)?;
            Some(changed.iter().map(|key| key.name.to_string()).collect::<Vec<_>>().join(","))
        };
        assert_eq!(names(2, 5).as_deref(), Some("3,5"));
        assert_eq!(names(3, 4).as_deref(), Some(""));
        assert_eq!(names(0, 5), None, "what was before the restart may be to blame as well");
    }
}
