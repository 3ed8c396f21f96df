//! Keeps the values of replaced and deleted secrets out of `store_log`.
//!
//! Any entry may be deleted: a replica that still needs it reads the whole table instead. Release 0.3 does the same.

use std::sync::Arc;

use model::Resource;
use model::kinds::references::redact_inline_keys;
use store::ChangeBatch;

/// Takes the result of [`list_outdated_entries`].
pub(crate) const DELETE_ENTRIES: &str = "DELETE FROM store_log WHERE revision = ANY ($1)";

/// Deletes all entries that may have a secret, because release 0.3 leaves the outdated ones. It waits for no lock, so it
/// cannot deadlock with a writer.
pub(crate) const SWEEP: &str = r#"
    DELETE FROM store_log WHERE revision = ANY (ARRAY(
        SELECT revision FROM store_log WHERE entry ~ '"kind":"(Global|Internal)?Secret"|insecureInline|PRIVATE KEY'
        FOR UPDATE SKIP LOCKED))"#;

/// The revisions that wrote the secrets which these batches replace or delete.
pub(crate) fn list_outdated_entries(batches: &[Arc<ChangeBatch>]) -> Vec<i64> {
    let previous = batches.iter().flat_map(|batch| &batch.changes).filter_map(|change| change.before.as_deref());
    previous.filter(|resource| has_secret(resource)).map(|resource| resource.meta.version.cast_signed()).collect()
}

fn has_secret(resource: &Resource) -> bool {
    resource.key.kind.admin_only || redact_inline_keys(resource).is_some()
}
