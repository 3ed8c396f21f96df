//! Commits the changes of a pass. They can be too many for one transaction, Kubernetes can refuse one object, or its owner
//! can change it all the time. That must not keep back the addresses and identities of other services.

use std::collections::BTreeMap;

use model::Key;
use model::registry::{MESH_IDENTITY, MESH_TRUST, SECRET};
use store::{Atomicity, CommitError, Guard, Op, Store, Txn};

/// Commits everything together if it can, and else resource by resource.
///
/// # Errors
/// When a part has to be tried again.
pub(super) async fn commit_pass(store: &dyn Store, txn: Txn) -> Result<(), CommitError> {
    match (store.commit(txn.clone()).await, store.atomicity()) {
        (Err(conflict @ CommitError::Guard(_)), Atomicity::Transaction) => Err(conflict),
        (Err(CommitError::Refused(_) | CommitError::Guard(_)), _) => commit_parts(txn, |part| store.commit(part)).await,
        (result, _) => result.map(drop),
    }
}

async fn commit_parts<T, F>(txn: Txn, mut commit: impl FnMut(Txn) -> F) -> Result<(), CommitError>
where
    F: Future<Output = Result<T, CommitError>>,
{
    let mut result = Ok(());
    for (key, part) in parts(txn) {
        match (commit(part).await, key) {
            (Ok(_), _) => {}
            (Err(error @ CommitError::Refused(_)), key) => {
                let resource = key.map(|key| key.to_string());
                tracing::error!(resource, %error, "a change of the controllers was refused");
            }
            (Err(conflict @ CommitError::Guard(_)), Some(_)) => result = Err(conflict),
            (Err(error), _) => return Err(error),
        }
    }
    result
}

/// A transaction for each resource. Identities, their keys and their trusts stay together, and come first.
fn parts(txn: Txn) -> BTreeMap<Option<Key>, Txn> {
    let part_of = |key: &Key| (![MESH_IDENTITY, MESH_TRUST, SECRET].contains(&key.kind)).then(|| key.clone());
    let mut parts: BTreeMap<_, Txn> = BTreeMap::new();
    for op in txn.ops {
        let key = match &op {
            Op::Put(put) => &put.key,
            Op::PutStatus { key, .. } | Op::Delete(key) => key,
        };
        parts.entry(part_of(key)).or_default().ops.push(op);
    }
    for guard in txn.guards {
        match &guard {
            Guard::Term(_) => parts.values_mut().for_each(|part| part.guards.push(guard.clone())),
            Guard::Absent(key) | Guard::Present(key) | Guard::Version(key, _) => {
                parts.entry(part_of(key)).and_modify(|part| part.guards.push(guard));
            }
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use model::registry::MESH_SERVICE;
    use store::GuardFailure;

    use super::*;

    #[tokio::test]
    async fn a_resource_that_cannot_be_written_keeps_no_other_back() {
        let key = |name| Key::new(MESH_SERVICE, "default", name);
        let add = |txn: Txn, name| txn.require_version(key(name), 1).delete(key(name));
        let txn = ["changing", "large", "web"].into_iter().fold(Txn::new().require_term(7), add);
        let mut errors =
            vec![CommitError::Refused(String::new()), CommitError::Guard(GuardFailure::Exists(key("changing")))];
        let mut last = None;
        let commit = |part| {
            last = Some(part);
            std::future::ready(errors.pop().map_or(Ok(()), Err))
        };
        assert!(matches!(commit_parts(txn, commit).await, Err(CommitError::Guard(_))), "the pass is repeated");
        assert_eq!(last, Some(add(Txn::new().require_term(7), "web")));
    }
}
