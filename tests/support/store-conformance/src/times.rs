//! Times of resources, where the store sets them itself.

use model::{Labels, Timestamp};
use store::{Put, StatusChange, Store, Txn};

use crate::fixture::{commit, number, put, status, stored, trust};

/// Those of the transactions that wrote it.
pub async fn times_are_those_of_transactions<S: Store>(store: &S) {
    let key = trust("t");
    let created = commit(store, put(key.clone(), number(1))).await;
    let replaced = commit(store, put(key.clone(), number(2))).await;
    let stored = stored(store, &key);
    assert_eq!(stored.meta.creation_time, created.batch.at);
    assert_eq!(stored.meta.modification_time, replaced.batch.at);
}

/// A synchronised copy keeps its origin's times and brings its status.
pub async fn times_of_a_copy_are_kept<S: Store>(store: &S) {
    let at = |second| Timestamp::new(second, 7).expect("a time");
    let copy = |modified| Put {
        key: trust("t"),
        labels: Labels::new(),
        spec: number(1),
        status: StatusChange::Set(status("well")),
        owner: None,
        times: Some((at(10), at(modified))),
    };
    commit(store, Txn::new().put_with(copy(20))).await;
    commit(store, Txn::new().put_with(copy(30))).await;
    let stored = stored(store, &trust("t"));
    assert_eq!((stored.meta.creation_time, stored.meta.modification_time), (at(10), at(30)));
    assert_eq!(stored.status, Some(status("well")));
}
