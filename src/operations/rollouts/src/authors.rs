//! Finds out who has asked for a rollout, and aborts the rollouts of a revoked user.

use std::collections::BTreeSet;
use std::sync::Arc;

use api_types::{HistoryAction, HistoryEntry};
use history::{HistoryFilter, HistoryReader};
use model::kinds::mesh_rollout::{RolloutPhase, RolloutStatus, is_automatic};
use model::{Resource, Spec, Timestamp};
use store::Txn;

use crate::policies::RolloutHome;

/// The write that an automatic rollout delivers is at most so much older than the rollout.
const WRITE_AGE_MAX_S: i64 = 60;

/// A revoked user as the author of writes.
pub struct RevokedAuthor<'a> {
    pub name: &'a str,
    /// The IDs of the tokens that the user may hold. These can have other names.
    pub tokens: BTreeSet<String>,
}

impl RevokedAuthor<'_> {
    /// Whether a write was made in the name of the user, or with one of their tokens.
    pub fn has_written(&self, write: &HistoryEntry) -> bool {
        write.author.as_deref() == Some(self.name) || write.token.as_ref().is_some_and(|id| self.tokens.contains(id))
    }
}

impl RolloutHome<'_> {
    /// The record of the write that has asked for this change: of the rollout, or of the first policy of an automatic one.
    pub(crate) fn find_write(
        self,
        history: &HistoryReader,
        rollout: &Resource,
        status: &RolloutStatus,
    ) -> Option<HistoryEntry> {
        let is_automatic = is_automatic(rollout);
        let key = if is_automatic { status.policies.first()?.key(&rollout.key.mesh)? } else { rollout.key.clone() };
        let [mesh, kind, name] = [&*key.mesh, key.kind.name, &key.name].map(|it| Some(it.to_owned()));
        let filter = HistoryFilter { mesh, kind, name, count: history::PER_RESOURCE_MAX, ..HistoryFilter::default() };
        let mut entries = history.page(self.state, &filter).items.into_iter();
        if is_automatic {
            return entries
                .next()
                .filter(|it| rollout.meta.creation_time.as_second() - it.time.as_second() <= WRITE_AGE_MAX_S);
        }
        // After the start, the newest write is that of an approval.
        let is_author = |it: &HistoryEntry| status.author.is_none() || it.author == status.author;
        entries.find(|it| it.action != HistoryAction::Deleted && is_author(it))
    }

    /// The transaction that aborts the open rollouts of a revoked user, with one operation for each.
    ///
    /// Only statuses are written, because on Kubernetes a GitOps tool would restore the specs.
    ///
    /// # Errors
    /// If a status cannot be encoded.
    pub fn plan_aborts(
        self,
        history: &HistoryReader,
        author: &RevokedAuthor<'_>,
        now: Timestamp,
    ) -> Result<Txn, serde_json::Error> {
        let mut txn = Txn::new();
        for (rollout, spec) in self.list_open() {
            let mut status = Arc::unwrap_or_clone(RolloutStatus::from_rollout(rollout));
            if status.author.as_deref() == Some(author.name)
                || self.find_write(history, rollout, &status).is_some_and(|write| author.has_written(&write))
            {
                status.end(RolloutPhase::Aborted, format!("the user {} was revoked", author.name), now);
                status.plan_hash = (!is_automatic(rollout)).then(|| spec.hash_plan());
                txn = txn
                    .require_as_in(self.state, rollout.key.clone())
                    .put_status(rollout.key.clone(), Spec::from_typed(status)?);
            }
        }
        Ok(txn)
    }
}
