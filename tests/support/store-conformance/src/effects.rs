//! What operations do to the state.

use model::Labels;
use store::{GuardFailure, Store, Txn};

use crate::fixture::{
    commit, config, global, number, number_in, put, refused, secret, status, stored, text, text_in, trust,
};

/// A mesh with its defaults is one revision, which is the version of each.
pub async fn all_operations_of_a_transaction_share_one_revision<S: Store>(store: &S) {
    let before = store.snapshot().revision();
    let txn = put(global("m"), number(1)).put(secret("m", "a"), Labels::new(), number(2));
    let committed = commit(store, txn).await;
    assert_eq!(committed.revision.0, before.0 + 1);
    for key in [global("m"), secret("m", "a")] {
        assert_eq!(stored(store, &key).meta.version, committed.revision.0);
    }
    assert_eq!(store.snapshot().revision(), committed.revision);
}

/// All or none.
pub async fn an_operation_that_fails_undoes_the_ones_before_it<S: Store>(store: &S) {
    commit(store, put(global("m"), number(1))).await;
    let txn = put(global("n"), number(1)).delete(global("m")).put_status(trust("none"), status("well"));
    assert_eq!(refused(store, txn).await, GuardFailure::NoTarget(trust("none")));
}

/// Deletion follows owners over any number of levels, in the same revision.
pub async fn deleting_an_owner_deletes_all_that_it_owns<S: Store>(store: &S) {
    let m = global("m");
    let dp = secret("m", "dp");
    let leaf = secret("m", "leaf");
    let txn = put(m.clone(), number(1))
        .put_owned(dp.clone(), Labels::new(), number(2), m.clone())
        .put_owned(leaf.clone(), Labels::new(), number(3), dp.clone())
        .put(secret("m", "free"), Labels::new(), number(4));
    commit(store, txn).await;
    let committed = commit(store, Txn::new().delete(m.clone())).await;
    let gone: Vec<_> = committed.batch.changes.iter().filter(|c| c.after.is_none()).map(|c| c.key.clone()).collect();
    let mut expected = vec![m, dp, leaf];
    expected.sort();
    assert_eq!(gone, expected);
    assert_eq!(store.snapshot().len(), 1);
}

/// An owner may be created in the same transaction, before; it never changes.
pub async fn an_owner_must_exist_and_is_set_at_creation_only<S: Store>(store: &S) {
    let orphan = Txn::new().put_owned(secret("m", "a"), Labels::new(), number(1), global("none"));
    assert_eq!(refused(store, orphan).await, GuardFailure::NoTarget(global("none")));
    let m = global("m");
    let n = global("n");
    let a = secret("m", "a");
    let txn = put(m.clone(), number(1)).put(n.clone(), Labels::new(), number(1));
    commit(store, txn.put_owned(a.clone(), Labels::new(), number(1), m.clone())).await;
    commit(store, Txn::new().put_owned(a.clone(), Labels::new(), number(2), n.clone())).await;
    assert_eq!(stored(store, &a).meta.owner, Some(m));
    commit(store, Txn::new().delete(n)).await;
    stored(store, &a);
}

/// Replacing keeps what only the store knows.
pub async fn a_put_keeps_creation_time_and_status<S: Store>(store: &S) {
    let key = trust("t");
    commit(store, put(key.clone(), number(1)).put_status(key.clone(), status("well"))).await;
    let before = stored(store, &key);
    let labels = Labels::from([("a".to_owned(), "b".to_owned())]);
    commit(store, Txn::new().put(key.clone(), labels, number(2))).await;
    let after = stored(store, &key);
    assert_eq!(after.meta.creation_time, before.meta.creation_time);
    assert_eq!((after.label("a"), after.status.clone()), (Some("b"), before.status.clone()));
    assert_eq!(number_in(&after.spec), 2);
}

/// The spec stays; the version moves, because the resource was written.
pub async fn a_status_put_changes_the_status_only<S: Store>(store: &S) {
    let key = trust("t");
    commit(store, put(key.clone(), number(1))).await;
    let before = stored(store, &key);
    let committed = commit(store, Txn::new().put_status(key.clone(), status("well"))).await;
    let after = stored(store, &key);
    assert_eq!((after.spec.clone(), after.status.clone()), (before.spec.clone(), Some(status("well"))));
    assert_eq!(after.meta.version, committed.revision.0);
    assert_eq!(after.meta.creation_time, before.meta.creation_time);
}

/// A status needs its resource.
pub async fn a_status_of_nothing_is_refused<S: Store>(store: &S) {
    let failure = refused(store, Txn::new().put_status(trust("none"), status("well"))).await;
    assert_eq!(failure, GuardFailure::NoTarget(trust("none")));
}

/// A delete is idempotent.
pub async fn deleting_nothing_is_no_error<S: Store>(store: &S) {
    let committed = commit(store, Txn::new().delete(global("none"))).await;
    assert!(committed.batch.changes.is_empty());
}

/// Well beyond any page, part or chunk size of a disk format.
pub async fn a_large_resource_is_kept_whole<S: Store>(store: &S) {
    // Kubernetes keeps no more than 1 MiB.
    let large = text(&"0123456789abcdef".repeat(62_500));
    commit(store, put(config("large"), large.clone())).await;
    assert_eq!(text_in(&stored(store, &config("large")).spec), text_in(&large));
}
