//! The bounds of the history, and what its records keep.

use std::sync::Arc;

use jiff::SignedDuration;
use model::registry::{DATAPLANE, MESH_PROXY_PATCH, MESH_TIMEOUT, MESH_TRAFFIC_PERMISSION, SECRET};
use model::{Change, Key, Kind, Labels, Meta, Resource, Spec, Timestamp};
use serde_json::json;
use store::{State, Txn};

use crate::record::{HistoryRecord, RecordCache, WriteOrigin};
use crate::retention::{find_surplus, take_expired};
use crate::version::{KeptContents, KeptVersion, Omission};

fn resource(kind: Kind, name: &str, text: &str) -> Resource {
    let spec = Spec::from_typed(json!({"items": [{"value": text}]})).unwrap();
    Resource { key: Key::new(kind, "m", name), meta: Meta::new(Timestamp::UNIX_EPOCH), spec, status: None }
}

fn record(state: &mut State, created: Resource) {
    let change = Change { key: created.key.clone(), before: None, after: Some(Arc::new(created)) };
    let origin = WriteOrigin { author: "alice", ..WriteOrigin::default() };
    let txn = HistoryRecord::new([&change], origin).unwrap().add_to(Txn::new()).unwrap();
    state.apply(&txn, clock::now(), 1).unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_oldest_records_go_first_and_churn_replaces_only_its_own() {
    // Each case follows one write of a policy.
    for (kind, names, writes, bytes, days, kept, keeps_policy) in [
        (MESH_TIMEOUT, 1, 1100, 1, 0, 51, true),
        (DATAPLANE, 1100, 1100, 1, 0, 251, true),
        (DATAPLANE, 20, 20, 250 << 10, 0, 17, true),
        (MESH_TIMEOUT, 1100, 1100, 1, 0, 1000, false),
        (MESH_TIMEOUT, 3, 3, 1, 89, 4, true),
        (MESH_TIMEOUT, 3, 3, 1, 91, 1, false),
    ] {
        let mut state = State::new();
        record(&mut state, resource(MESH_TIMEOUT, "policy", ""));
        (0..writes).for_each(|n| record(&mut state, resource(kind, &(n % names).to_string(), &"x".repeat(bytes))));
        let now = clock::now() + SignedDuration::from_hours(24 * days);
        let (mut cache, mut expired) = Default::default();
        let at_once = find_surplus(&state, &mut cache, &mut expired, now);
        assert_eq!(at_once.is_empty(), days > 0, "the clock may be wrong");
        tokio::time::advance(std::time::Duration::from_hours(48)).await;
        let surplus = find_surplus(&state, &mut cache, &mut expired, now);
        state.apply(&surplus.into_iter().fold(Txn::new(), Txn::delete), now, 1).unwrap();
        let left: Vec<_> = cache.read(&state).iter().map(|record| record.entry.revision).collect();
        assert_eq!((left.len(), left[0], left.contains(&1)), (kept, writes + 1, keeps_policy), "{kind} {names} {days}");
    }
}

#[test]
fn a_record_with_a_wrong_time_expires_with_its_neighbors_at_the_earliest() {
    let mut state = State::new();
    let now = clock::now();
    (0..5).for_each(|n| record(&mut state, resource(MESH_TIMEOUT, &n.to_string(), "")));
    let mut records = RecordCache::default().read(&state);
    for (record, age_days) in records.iter_mut().zip([1, 1000, 2, 100, -1000]) {
        Arc::make_mut(&mut record.entry).time = now - SignedDuration::from_hours(24 * age_days);
    }
    assert_eq!(Vec::from_iter(take_expired(&mut records, now).iter().map(|it| it.entry.revision)), [2]);
}

#[test]
fn an_entry_is_parsed_again_only_if_its_record_was_replaced() {
    let mut state = State::new();
    let mut cache = RecordCache::default();
    record(&mut state, resource(MESH_TIMEOUT, "first", ""));
    let (key, first) = cache.read(&state).pop().map(|it| (it.key.clone(), it.entry)).unwrap();
    record(&mut state, resource(MESH_TIMEOUT, "second", ""));
    let records = cache.read(&state);
    assert!(records.len() == 2 && Arc::ptr_eq(&records[1].entry, &first));

    let other = state.get(records[0].key).unwrap().spec.clone();
    state.apply(&Txn::new().put(key, Labels::new(), other), clock::now(), 1).unwrap();
    assert!(cache.read(&state).iter().all(|record| record.entry.resource.name == "second"));
}

#[test]
fn a_version_has_no_secret_and_a_bounded_size() {
    for (kind, text, omission) in [
        (MESH_PROXY_PATCH, "marker".to_owned(), None),
        (SECRET, "marker".to_owned(), Some(Omission::Secret)),
        (MESH_PROXY_PATCH, "-----BEGIN PRIVATE KEY----- marker".to_owned(), Some(Omission::PrivateKey)),
        (MESH_PROXY_PATCH, "marker".repeat(50_000), Some(Omission::TooLarge)),
    ] {
        let version = KeptVersion::new(&resource(kind, "one", &text));
        assert_eq!((version.omission, json!(version).to_string().contains("marker")), (omission, omission.is_none()));
    }
}

#[test]
fn a_full_record_of_a_mesh_keeps_its_permissions_and_counts_the_rest() {
    let timeouts = (0..5).map(|n| resource(MESH_TIMEOUT, &n.to_string(), &"x".repeat(200 << 10)));
    let deleted = Vec::from_iter(timeouts.chain([resource(MESH_TRAFFIC_PERMISSION, "deny", "")]));
    let KeptContents { resources, left_out } = KeptContents::new(deleted.iter());
    assert_eq!(Vec::from_iter(resources.iter().map(|(it, _)| &*it.name)), ["deny", "0", "1", "2"]);
    assert_eq!(left_out, 2);
}
