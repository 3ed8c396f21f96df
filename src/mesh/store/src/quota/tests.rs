//! What quotas count and refuse.

use model::labels::{MANAGED_BY, NAMESPACE, ORIGIN, Site};
use model::registry::{MESH_HTTP_ROUTE, MESH_SERVICE};
use model::{Key, Timestamp};
use serde_json::{Value, json};

use super::*;
use crate::{State, Txn};

const SHOP: (&str, &str) = (NAMESPACE, "shop");

fn service(name: &str, labels: &[(&str, &str)], ports: u16) -> Txn {
    let spec = json!({"ports": (1..=ports).map(|port| json!({"port": port})).collect::<Value>()});
    let labels = labels.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
    Txn::new().put(Key::new(MESH_SERVICE, "default", name), labels, (MESH_SERVICE.codec.decode)(spec).unwrap())
}

fn ten_ports() -> QuotaTracker {
    let quota = Quota::new(|count| if count == "ports" { 10 } else { 0 });
    QuotaTracker::new(&Site::universal_zone("east"), quota, Quota::default())
}

fn apply(state: &mut State, txn: &Txn) {
    state.apply(txn, Timestamp::UNIX_EPOCH, 1).unwrap();
}

#[test]
fn a_quota_refuses_only_growth_and_names_usage_limit_and_setting() {
    let tracker = ten_ports();
    let mut state = State::new();
    apply(&mut state, &service("a", &[SHOP], 20));
    assert_eq!(
        tracker.check(&state, &service("a", &[SHOP], 21)).unwrap_err().to_string(),
        "quota exceeded: namespace \"shop\" uses 20 of 10 ports and requests 1 more: delete resources, or raise \
         quotas.namespace.ports"
    );
    for allowed in
        [service("a", &[SHOP, ("b", "c")], 20), service("a", &[SHOP], 19), service("b", &[(NAMESPACE, "bank")], 10)]
    {
        assert_eq!(tracker.check(&state, &allowed), Ok(()));
    }
    assert!(tracker.check(&state, &service("a", &[(NAMESPACE, "bank")], 20)).is_err(), "it is new for that tenant");
    assert_eq!(QuotaTracker::default().check(&state, &service("b", &[SHOP], 200)), Ok(()));
}

#[test]
fn usage_follows_the_store_with_and_without_its_history() {
    let following = ten_ports();
    let recounting = ten_ports();
    let mut state = State::new();
    for (txn, free) in [
        (service("a", &[SHOP], 6), 4),
        (service("b", &[SHOP], 3), 1),
        (service("generated", &[SHOP, (MANAGED_BY, "k8s-controller")], 5), 1),
        (service("copy", &[SHOP, (ORIGIN, "global")], 5), 1),
        (service("a", &[SHOP], 2), 5),
        (Txn::new().delete(Key::new(MESH_SERVICE, "default", "b")), 8),
    ] {
        apply(&mut state, &txn);
        for (tracker, state) in [(&following, &state), (&recounting, &state.without_history())] {
            let fits = |ports| tracker.check(state, &service("new", &[SHOP], ports)).is_ok();
            assert_eq!([free, free + 1].map(fits), [true, false], "{txn:?}");
        }
    }
}

#[test]
fn a_route_counts_the_matches_of_all_its_rules() {
    let rule = json!({"matches": [{}, {}, {}], "default": {}});
    let spec = (MESH_HTTP_ROUTE.codec.decode)(json!({"to": [{"targetRef": {"kind": "Mesh"}, "rules": [rule, rule]}]}))
        .unwrap();
    assert_eq!(QuotaUsage::for_content(&Labels::new(), &spec, None).0, [1, 0, 6, spec.json().len()]);
}
