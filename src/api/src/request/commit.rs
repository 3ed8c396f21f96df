//! Commits the transactions of a user, and records them in the history.

use std::collections::BTreeSet;

use history::{RecordedCommitError, WriteOrigin};
use model::{Fault, Key};
use rollouts::{CompletedWrite, DirectWrite};
use store::{CommitError, Committed, ConflictRetries, Op, ReadMode, Revision, State, Txn, Updated};

use crate::request::call::Call;
use crate::response::errors::Problem;

/// The query parameter of an urgent write.
pub(crate) const SKIP_STAGES: &str = "skipStages";
/// The description of [`SKIP_STAGES`] in the reference.
pub(crate) const SKIP_STAGES_HELP: &str =
    "`true` gives the policies to all proxies at once, even if labels ask for stages.";

impl Call {
    /// [`store::update`] for a user: each attempt is authorized and recorded. An error names the first resource of the transaction.
    pub(crate) async fn update<T>(
        &self,
        title: &str,
        read: ReadMode,
        mut retries: ConflictRetries,
        mut plan: impl FnMut(&State) -> Result<(T, Txn), Problem>,
    ) -> Result<Updated<T>, Problem> {
        loop {
            let state = read.read(&*self.api.store).await.map_err(|error| Problem::from_read(&error))?;
            let (value, txn) = plan(&state)?;
            let Some(key) = txn.ops.first().map(|op| op.key().clone()) else {
                return Ok(Updated { value, revision: None });
            };
            match self.commit(txn).await? {
                Ok(committed) => return Ok(Updated { value, revision: Some(committed.revision) }),
                Err(error) if retries.should_retry(&error) => {}
                Err(error) => return Err(Problem::from_commit(title, &key, &error)),
            }
        }
    }

    /// Commits a transaction of the user, with its record. The outer error means that it was not sent to the store.
    pub(crate) async fn commit(&self, txn: Txn) -> Result<Result<Committed, CommitError>, Problem> {
        self.commit_recorded(txn, &BTreeSet::new()).await
    }

    /// The same with a record for each of these resources.
    pub(crate) async fn commit_recorded(
        &self,
        txn: Txn,
        subjects: &BTreeSet<Key>,
    ) -> Result<Result<Committed, CommitError>, Problem> {
        let origin = self.write_origin();
        let origin = WriteOrigin { via: origin.via.filter(|_| subjects.is_empty()), ..origin };
        let txn = self.authorize(txn)?;
        let puts = Vec::from_iter(
            txn.ops.iter().filter_map(|op| if let Op::Put(put) = op { Some((&put.key, &put.spec)) } else { None }),
        );
        if let Some(Fault { key, message, .. }) = status::find_unsupported(&self.api.status.peers, &puts).await {
            return Err(Problem::invalid_because("Not all replicas are upgraded", format!("{key}: {message}")));
        }
        match history::commit(&*self.api.store, txn, subjects, origin).await {
            Ok(committed) => Ok(Ok(committed)),
            Err(RecordedCommitError::Commit(error)) => Ok(Err(error)),
            Err(RecordedCommitError::Encode(error)) => Err(Problem::internal("Could not record the write", error)),
        }
    }

    /// Adds what follows for rollouts to a transaction that writes these resources directly.
    pub(crate) fn complete_write(&self, state: &State, keys: &[Key], txn: Txn) -> Result<CompletedWrite, Problem> {
        let write = DirectWrite { keys, author: &self.user.name, skips_stages: self.query.flag(SKIP_STAGES)? };
        let completed = self.rollouts(state).complete_write(write, txn, clock::now());
        completed.map_err(|error| Problem::internal("Could not write the rollout", error))
    }

    /// Records a revision that the store has committed for the user.
    pub(crate) async fn record_revision(&self, revision: Revision) {
        history::record_revision(&*self.api.store, revision, self.write_origin()).await;
    }

    fn write_origin(&self) -> WriteOrigin<'_> {
        let via = self.param("name").is_empty().then_some(self.path.as_str());
        WriteOrigin { author: &self.user.name, token: self.credential.token_id(), address: self.address, via }
    }
}
