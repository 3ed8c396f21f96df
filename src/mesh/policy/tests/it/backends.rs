//! Backends of routes.

use std::sync::Arc;

use model::Kri;
use model::{Resource, Timestamp, registry};
use policy::backend::{Referrer, Unresolved, list_in_policy};
use policy::{Policy, PolicyTargets};
use serde_json::{Value, json};

use crate::fixtures::{resource, service};

fn created(resource: Arc<Resource>, seconds: i64) -> Arc<Resource> {
    let mut resource = (*resource).clone();
    resource.meta.creation_time = Timestamp::from_second(seconds).expect("a time");
    Arc::new(resource)
}

fn resolved(namespace: &str, reference: Value, destinations: &[Arc<Resource>]) -> Option<String> {
    let reference = serde_json::from_value(reference).expect("a backend");
    let referrer = Referrer { namespace, ..Referrer::default() };
    referrer.resolve(&reference, &PolicyTargets::new(destinations)).ok().map(|found| found.kri.to_string())
}

#[test]
fn a_name_without_namespace_refers_to_the_own_one() {
    let services = [service("b.a", &["display=b", "ns=a"]), service("b.b", &["display=b", "ns=b"])];
    let by_name = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "b"}, "port": 80});
    assert_eq!(resolved("b", by_name.clone(), &services), Some("kri_msvc_m__b_b_80".to_owned()));
    assert_eq!(resolved("", by_name.clone(), &services), None);
    assert_eq!(resolved("c", by_name, &services), None);
}

#[test]
fn a_port_is_found_by_its_number_only_while_its_name_is_unknown() {
    for (section, port, expected) in
        [("http", Some(81), "http"), ("former", Some(80), "80"), ("former", None, "former")]
    {
        let reference = json!({"kind": "MeshService", "labels": {"team": "x"}, "sectionName": section, "port": port});
        assert_eq!(resolved("", reference, &[service("b", &["team=x"])]), Some(format!("kri_msvc_m___b_{expected}")));
    }
}

#[test]
fn the_oldest_of_several_destinations_is_used() {
    let mut services = vec![
        created(service("young", &["team=x"]), 20),
        created(service("old-b", &["team=x"]), 10),
        created(service("old-a", &["team=x"]), 10),
    ];
    let by_label = json!({"kind": "MeshService", "labels": {"team": "x"}});
    assert_eq!(resolved("", by_label.clone(), &services), Some("kri_msvc_m___old-a_".to_owned()));
    services.reverse();
    assert_eq!(resolved("", by_label.clone(), &services), Some("kri_msvc_m___old-a_".to_owned()));
    services.push(service("of-west", &["team=x", "origin=global", "zone=west"]));
    assert_eq!(resolved("", by_label, &services), Some("kri_msvc_m___old-a_".to_owned()), "the own zone comes first");
}

#[test]
fn only_destinations_with_labels_resolve() {
    let services = [service("b", &[])];
    assert_eq!(resolved("", json!({"kind": "MeshService"}), &services), None);
    assert_eq!(resolved("", json!({"kind": "Mesh", "labels": {"kuma.io/display-name": "b"}}), &services), None);
}

#[test]
fn ports_are_found_by_name_or_number_or_if_there_is_only_one() {
    let external = resource(registry::MESH_EXTERNAL_SERVICE, "e", &[], json!({"match": {"port": 443}}));
    let one = resource(registry::MESH_SERVICE, "one", &[], json!({"ports": [{"port": 80, "name": "http"}]}));
    let all = PolicyTargets::new([&service("two", &[]), &one, &external]);
    let port = |text: &str| {
        let kri = Kri::parse(text).expect("an identifier");
        all.get(&kri).and_then(|destination| destination.port_of_backend(&kri.section)).map(|port| port.number)
    };
    assert_eq!(port("kri_msvc_m___two_80"), Some(80));
    assert_eq!(port("kri_msvc_m___two_http"), Some(80));
    assert_eq!(port("kri_msvc_m___two_"), None);
    assert_eq!(port("kri_msvc_m___one_"), Some(80));
    assert_eq!(port("kri_msvc_m___one_8080"), None);
    assert_eq!(port("kri_extsvc_m___e_any"), Some(443));
    assert_eq!(port("kri_msvc_m___two_81"), Some(81));
    assert_eq!(port("kri_msvc_m___gone_80"), None);
}

#[test]
fn a_destination_can_be_replaced_and_removed() {
    let mut all = PolicyTargets::new([&service("b", &["team=x"])]);
    all.put(&service("b", &["team=y"]));
    let count = |all: &PolicyTargets, label: (&str, &str)| {
        all.select(registry::MESH_SERVICE, &[(label.0.to_owned(), label.1.to_owned())].into()).len()
    };
    assert_eq!((count(&all, ("team", "x")), count(&all, ("team", "y"))), (0, 1));
    assert_eq!(count(&all, ("kuma.io/display-name", "b")), 1);
    all.remove(&service("b", &[]).key);
    assert_eq!(count(&all, ("kuma.io/display-name", "b")), 0);
}

#[test]
fn no_other_namespace_or_zone_takes_a_reference() {
    let called = Kri::parse("kri_msvc_m_west_bank_front_").expect("an identifier");
    let zone = ("kuma.io/zone", "north");
    let namespace = ("k8s.kuma.io/namespace", "other");
    let cases: [(&[&str], &[_], bool); 10] = [
        (&["ns=shop"], &[], true),
        (&["ns=other"], &[], false),
        (&["ns=other"], &[namespace], true),
        (&["origin=global"], &[], true),
        (&["origin=global", "zone=west", "ns=bank"], &[], true),
        (&["origin=global", "zone=north"], &[], false),
        (&["origin=global", "zone=north", "ns=shop"], &[], false),
        (&["origin=global", "zone=north", "ns=other"], &[namespace], false),
        (&["origin=global", "zone=north", "ns=other"], &[zone], false),
        (&["origin=global", "zone=north", "ns=other"], &[zone, namespace], true),
    ];
    for (place, named, is_meant) in cases {
        let all = PolicyTargets::new([&service("pay", &[place, &["app=pay"]].concat())]);
        let labels = named.iter().chain(&[("app", "pay")]).map(|&(key, value)| (key.into(), value.into())).collect();
        let error = |anywhere| {
            let referrer = Referrer { namespace: "shop", called: Some(&called), anywhere };
            referrer.choose(registry::MESH_SERVICE, &labels, &all).err()
        };
        assert_eq!(error(false), (!is_meant).then_some(Unresolved::OnlyElsewhere), "{place:?} {named:?}");
        assert_eq!(error(true), None);
    }
}

#[test]
fn each_origin_of_a_route_reaches_each_kind_of_destination() {
    let destinations = [
        (registry::MESH_SERVICE, "a machine of this zone", &["zone=east"][..], json!({})),
        (registry::MESH_SERVICE, "a machine", &["origin=global", "zone=vms"], json!({"kuma.io/zone": "vms"})),
        (registry::MESH_SERVICE, "a Service", &["ns=bank"], json!({"k8s.kuma.io/namespace": "bank"})),
        (registry::MESH_MULTI_ZONE_SERVICE, "of the global control plane", &["origin=global"], json!({})),
        (registry::MESH_EXTERNAL_SERVICE, "of the global control plane", &["origin=global"], json!({})),
        (registry::MESH_EXTERNAL_SERVICE, "of the cluster", &["ns=kuma-system"], json!({})),
    ];
    let origins: [(&[&str], bool); 5] = [
        (&[], false),
        (&["origin=global"], false),
        (&["ns=kuma-system", "role=system"], false),
        (&["ns=shop", "role=consumer"], false),
        (&["ns=shop", "role=producer"], true),
    ];
    for (kind, what, place, mut labels) in destinations {
        let all = PolicyTargets::new([&resource(kind, "ledger-x1", &[place, &["display=ledger"]].concat(), json!({}))]);
        labels["kuma.io/display-name"] = json!("ledger");
        let rule = json!({"matches": [{}], "default": {"backendRefs": [{"kind": kind.name, "labels": labels}]}});
        let spec = json!({"to": [{"targetRef": {"kind": "MeshService", "labels": {"app": "web"}}, "rules": [rule]}]});
        for (origin, is_producer) in origins {
            let route = Policy::read(&resource(registry::MESH_HTTP_ROUTE, "r", origin, spec.clone())).expect("a route");
            let backend = list_in_policy(&route).next().expect("a backend");
            let found = Referrer { namespace: &route.kri.namespace, ..Referrer::default() }.resolve(&backend, &all);
            // A producer that names another namespace is confined to its own clients.
            let expected = !is_producer || route.is_confined && what == "a Service";
            assert_eq!(found.is_ok(), expected, "{origin:?} to {kind} {what}");
        }
    }
}
