//! Commits the transactions of a user, and records them in the history.

use history::{RecordedCommitError, WriteOrigin};
use store::{CommitError, Committed, Revision, Txn};

use crate::request::call::Call;
use crate::response::errors::Problem;

impl Call {
    /// Commits a transaction of the user, with its record. The outer error means that it was not sent to the store.
    pub(crate) async fn commit(&self, txn: Txn) -> Result<Result<Committed, CommitError>, Problem> {
        match history::commit(&*self.api.store, self.authorize(txn)?, self.write_origin()).await {
            Ok(committed) => Ok(Ok(committed)),
            Err(RecordedCommitError::Commit(error)) => Ok(Err(error)),
            Err(RecordedCommitError::Encode(error)) => Err(Problem::internal("Could not record the write", error)),
        }
    }

    /// Records a revision that the store has committed for the user.
    pub(crate) async fn record_revision(&self, revision: Revision) {
        history::record_revision(&*self.api.store, revision, self.write_origin()).await;
    }

    fn write_origin(&self) -> WriteOrigin<'_> {
        let via = self.param("name").is_empty().then_some(self.path.as_str());
        WriteOrigin { author: &self.user.name, address: self.address, via }
    }
}
