//! Which answers of replicas and zones give which codes.

use api_types::{DiskSpace, Impact, ProxyName, ReplicaHealth, UnappliedStatus, UnreachablePeer};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH};
use model::{Key, Labels, Spec, Timestamp};
use serde_json::{from_value, json};
use store::{State, Txn};

use super::control_planes::{check_answers, check_replicas};
use super::item::Report;
use super::proxies::{check_connections, check_stored, excuse_unknown};

/// The code of each item.
fn codes(check: impl FnOnce(&mut Report)) -> String {
    let mut report = Report::default();
    check(&mut report);
    Vec::from_iter(report.findings.iter().flat_map(|it| vec![it.code.as_str(); it.items.len()])).join(" ")
}

#[test]
fn replicas_are_compared_with_the_one_that_asks() {
    let release = model::version::RELEASE;
    let healthy =
        || ReplicaHealth { release: release.to_owned(), unix_time: 100, knows_leader: true, ..Default::default() };
    let east = || ReplicaHealth { zone: "east".to_owned(), ..healthy() };
    let disk = |available_mib: u64, size_mib: u64| {
        Some(DiskSpace { available_bytes: available_mib << 20, size_bytes: size_mib << 20 })
    };
    let asked = Timestamp::constant(100, 0)..Timestamp::constant(130, 0);
    for (other, expected) in [
        (ReplicaHealth { unix_time: 140, knows_leader: false, ..healthy() }, ""),
        (ReplicaHealth { unix_time: 141, ..east() }, "ClockSkew"),
        (ReplicaHealth { unix_time: i64::MIN, ..east() }, "ClockSkew"),
        (ReplicaHealth { release: "0.0.1".to_owned(), ..east() }, "VersionMismatch"),
        (ReplicaHealth { knows_leader: false, voters: 2, ..east() }, "NoLeader TwoVoters"),
        (ReplicaHealth { knows_leader: false, voters: 3, ..healthy() }, "ReplicaUnhealthy"),
        (ReplicaHealth { problem: Some("it lags".to_owned()), ..east() }, "ReplicaUnhealthy"),
        (ReplicaHealth { disk: disk(99, 1000), ..east() }, "DiskSpaceLow"),
        (ReplicaHealth { disk: disk(100, 1000), ..east() }, ""),
        (ReplicaHealth { disk: disk(2048, 1_000_000), ..east() }, ""),
    ] {
        assert_eq!(codes(|report| check_replicas(report, &[healthy(), other], &asked)), expected);
    }
}

#[test]
fn who_does_not_answer_is_reported_once() {
    let replica = json!({"id": 2, "address": "a", "why": ""});
    let kuma = json!({"zone": "kuma", "why": "", "unsupported": true});
    let unreachable = json!([kuma, replica, replica, {"zone": "east", "why": ""}, {"zone": "kuma", "why": ""}]);
    let unreachable: Vec<_> = from_value(unreachable).unwrap();
    assert_eq!(codes(|report| check_answers(report, unreachable.iter())), "ReplicaUnreachable ZoneOffline NotChecked");
}

#[test]
fn the_code_of_an_outage_says_how_bad_it_is() {
    let web = json!([{"mesh": "default", "name": "web"}]);
    let services = json!([{"mesh": "m", "name": "a"}, {"mesh": "m", "hasInstances": true}]);
    for (impact, for_ms, expected) in [
        (json!({"online": 1}), 60_000, ""),
        (json!({"online": 1}), 60_001, "ProxyStuck"),
        (json!({"online": 1, "offline": web}), 0, "ProxyOffline"),
        (json!({"offline": web, "offlineMeshes": web}), 0, "AllProxiesOffline MeshOffline"),
        (json!({"offline": web, "offlineMeshes": web, "disconnectedPods": web}), 0, "SidecarDisconnected"),
        (json!({"unavailableServices": services}), 0, "ServiceUnavailable ServiceEmpty"),
    ] {
        let pending = from_value(json!({"mesh": "default", "name": "slow", "forMs": for_ms})).unwrap();
        let mut fields = json!(Impact::default());
        fields.as_object_mut().unwrap().extend(impact.as_object().unwrap().clone());
        assert_eq!(codes(|report| check_connections(report, &from_value(fields).unwrap(), &[pending])), expected);
    }
}

#[test]
fn a_connected_proxy_of_an_older_version_is_reported() {
    let outdated =
        json!({"kumaDp": {"version": "3.0.0+0.0.9", "kumaCpCompatible": true}, "envoy": {"version": "1.39.1"}});
    for (version, expected) in
        [(json!({"kumaDp": {"version": "2.9.0"}}), "IncompatibleProxy"), (outdated, "OutdatedProxy")]
    {
        let stream = json!({"connectTime": "2026-01-01T00:00:00Z", "version": version});
        let insight: DataplaneInsight = from_value(json!({"subscriptions": [stream]})).unwrap();
        let txn = Txn::new().put(
            Key::new(DATAPLANE_INSIGHT, "default", "web"),
            Labels::default(),
            Spec::from_typed(insight).unwrap(),
        );
        let mut state = State::new();
        state.apply(&txn, Timestamp::UNIX_EPOCH, 0).unwrap();
        assert_eq!(codes(|report| check_stored(report, &state, &rbac::MeshFilter::All)), expected);
    }
}

#[test]
fn an_instance_without_calls_is_reported_once_with_its_cause() {
    let failing = "the workload is not ready on port 80: the probe `http:/health` does not pass";
    let drained = "drained by alice: new disk (since 1970-01-01T00:00:00Z)";
    for (field, value, expected) in [
        ("address", json!("10.0.0.1"), Some(failing)),
        ("drain", json!({"reason": "new disk", "user": "alice"}), Some(drained)),
        ("transparentProxying", json!({"state": "Missing"}), None),
    ] {
        let inbound = json!({"port": 80, "state": "NotReady", "serviceProbe": {"http": {"path": "/health"}}});
        let resources = [
            (Key::global(MESH, "m"), json!({})),
            (Key::new(DATAPLANE, "m", "web"), json!({"networking": {"inbound": [inbound], field: value}})),
            (
                Key::new(DATAPLANE_INSIGHT, "m", "web"),
                json!({"subscriptions": [{"connectTime": Timestamp::UNIX_EPOCH}]}),
            ),
        ];
        let mut state = State::new();
        for (key, spec) in resources {
            let spec = key.kind.codec.admit(spec).unwrap();
            state.apply(&Txn::new().put(key, Labels::new(), spec), Timestamp::UNIX_EPOCH, 0).unwrap();
        }
        let mut report = Report::default();
        check_stored(&mut report, &state, &rbac::MeshFilter::All);
        let items = report.findings.iter().flat_map(|it| &it.items).filter(|it| it.origins[0].name == "web");
        assert_eq!(Vec::from_iter(items.map(|it| it.message.as_str())), expected.as_slice());
    }
}

#[test]
fn only_different_workloads_conflict_at_an_address_and_port() {
    for (workload, port, expected) in [("evil", 80, true), ("web", 80, false), ("evil", 81, false)] {
        let mut txn = Txn::new().put(Key::global(MESH, "m"), Labels::new(), MESH.codec.admit(json!({})).unwrap());
        for (name, workload, port) in [("a", "web", 80), ("b", workload, port)] {
            let spec =
                DATAPLANE.codec.admit(json!({"networking": {"address": "10.0.0.1", "inbound": [{"port": port}]}}));
            let labels = Labels::from_iter([(model::labels::WORKLOAD.to_owned(), workload.to_owned())]);
            txn = txn.put(Key::new(DATAPLANE, "m", name), labels, spec.unwrap());
        }
        let mut state = State::new();
        state.apply(&txn, Timestamp::UNIX_EPOCH, 0).unwrap();
        let found = codes(|report| check_stored(report, &state, &rbac::MeshFilter::All));
        assert_eq!(found.contains("DuplicateAddress"), expected, "{workload}:{port}");
    }
}

#[test]
fn a_short_list_has_the_newest_causes_each_with_its_first_proxy() {
    let item = |(policy, proxy, second): (&str, &str, i64)| {
        let origins = json!([{"type": "MeshProxyPatch", "mesh": "m", "name": policy}]);
        let status = json!({"mesh": "m", "dataplane": proxy, "reason": "RejectedByEnvoy", "message": "",
            "origins": origins, "since": Timestamp::constant(second, 0)});
        from_value::<UnappliedStatus>(status).unwrap().into()
    };
    let mut items = Vec::from([("old", "a", 1), ("wide", "b", 9), ("wide", "c", 2), ("new", "d", 5)].map(item));
    super::item::shorten(&mut items, 2);
    let shown: Vec<_> = items.iter().map(|item| json!([json!(item)["dataplane"], json!(item)["similar"]])).collect();
    assert_eq!(json!(shown), json!([["d", null], ["c", 1]]));
}

#[test]
fn a_proxy_that_may_be_at_a_silent_replica_is_not_called_offline() {
    let mut state = State::new();
    let insight = DATAPLANE_INSIGHT.codec.admit(json!({"subscriptions": [{"connectTime": "2020-01-01T00:00:00Z"}]}));
    let txn = Txn::new().put(Key::new(DATAPLANE_INSIGHT, "m", "connected"), Labels::new(), insight.unwrap());
    state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
    for (silent_zone, expected) in [("", &["down"][..]), ("east", &["connected", "down"])] {
        let offline = ["connected", "down"].map(|name| ProxyName::new("m", name)).into();
        let mut impact = Impact { offline, ..Impact::default() };
        let zone = silent_zone.to_owned();
        let address = String::new();
        let why = String::new();
        excuse_unknown(&mut impact, &[UnreachablePeer::Replica { zone, id: 2, address, why }], &state);
        assert_eq!(Vec::from_iter(impact.offline.iter().map(|it| &it.name)), expected);
    }
}
