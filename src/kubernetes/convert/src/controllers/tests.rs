//! What Kuma's own cases (`tests/cases`) do not show.

use std::collections::BTreeSet;

use model::Labels;
use model::labels::Site;
use serde_json::{Value, json};

use super::*;
use crate::objects::{EndpointSliceView, MetadataView, ObjectMeta, ServiceView, read};

pub(super) fn settings() -> DataplaneSettings {
    DataplaneSettings {
        site: Site::Zone { name: "east".to_owned(), federated: true, kubernetes: true },
        system_namespace: "kuma-system".to_owned(),
        ignored_selector_labels: vec!["rollout".to_owned()],
        node_labels_to_copy: vec!["topology.kubernetes.io/zone".to_owned()],
        workload_labels: Vec::new(),
    }
}

fn pod(change: Value) -> Value {
    let mut pod = json!({
        "metadata": {"name": "web-1", "namespace": "shop", "uid": "1", "labels": {"app": "web"},
            "annotations": {"kuma.io/sidecar-injected": "true"}},
        "spec": {"serviceAccountName": "web", "nodeName": "n",
            "containers": [{"name": "web", "ports": [{"name": "http", "containerPort": 8080}]}]},
        "status": {"podIP": "10.0.0.1", "phase": "Running"},
    });
    transparent_proxy::merge(&mut pod, change);
    pod
}

fn services(objects: Value) -> Vec<ServiceView> {
    read(&objects).unwrap()
}

fn derived(pod: &Value, services: &[ServiceView], slices: &[EndpointSliceView]) -> Result<Derived, DataplaneError> {
    let facts = DataplaneFacts {
        find_mesh_service: &|_| None,
        former_inbounds: &[],
        namespace: &ObjectMeta { name: "shop".to_owned(), ..ObjectMeta::default() },
        meshes: &BTreeSet::from(["default".to_owned()]),
        services,
        endpoint_slices: &Vec::from_iter(slices),
        node_labels: Some(&Labels::from([("topology.kubernetes.io/zone".to_owned(), "a".to_owned())])),
    };
    dataplane(&read(pod).unwrap(), &facts, &settings())
}

fn document(pod: &Value, services: &[ServiceView], slices: &[EndpointSliceView]) -> Value {
    match derived(pod, services, slices) {
        Ok(Derived::Exactly(objects)) => objects[0].document(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn who_creates_a_pod_does_not_choose_who_it_is() {
    let wish = json!({"k8s.kuma.io/namespace": "bank", "k8s.kuma.io/service-account": "admin", "kuma.io/workload": "x",
        "kuma.io/zone": "west", "kuma.io/origin": "global", "kuma.io/display-name": "y", "team": "a"});
    let object = document(&pod(json!({"metadata": {"labels": wish}})), &[], &[]);
    let labels = json!({"app": "web", "team": "a", "topology.kubernetes.io/zone": "a", "kuma.io/mesh": "default",
        "k8s.kuma.io/namespace": "shop",
        "k8s.kuma.io/node-name": "n", "kuma.io/zone": "east", "kuma.io/origin": "zone", "kuma.io/env": "kubernetes"});
    assert_eq!(object["metadata"]["labels"], labels);
    let annotations =
        json!({"kuma.io/display-name": "web-1", "k8s.kuma.io/service-account": "web", "kuma.io/workload": "web"});
    assert_eq!(object["metadata"]["annotations"], annotations);
}

#[test]
fn who_creates_a_service_does_not_appoint_zone_proxies() {
    for role in ["ingress", "egress"] {
        let service = services(json!([{"metadata": {"name": "e", "namespace": "shop",
            "labels": {"k8s.kuma.io/zone-proxy-type": role}},
            "spec": {"selector": {"app": "web"}, "ports": [{"port": 8080}]}}]));
        let refused = derived(&pod(json!({})), &service, &[]).unwrap_err().to_string();
        assert!(refused.ends_with("can only be in namespace kuma-system"), "{refused}");
        let of_operator = document(&pod(json!({"metadata": {"namespace": "kuma-system"}})), &service, &[]);
        assert_eq!(of_operator["spec"]["networking"]["listeners"].as_array().map(Vec::len), Some(1));
    }
}

#[test]
fn a_dataplane_lives_as_long_as_its_pod_has_an_address_and_work() {
    for (change, expected) in [
        (json!({"status": {"podIP": ""}}), Derived::NONE),
        (json!({"status": {"phase": "Succeeded"}}), Derived::NONE),
        (json!({"status": {"reason": "Evicted"}}), Derived::NONE),
        (json!({"metadata": {"annotations": {"kuma.io/sidecar-injected": "false"}}}), Derived::Unchanged),
    ] {
        assert_eq!(derived(&pod(change), &[], &[]), Ok(expected));
    }
    let elsewhere = pod(json!({"metadata": {"labels": {"kuma.io/mesh": "later"}}}));
    assert_eq!(derived(&elsewhere, &[], &[]), Err(DataplaneError::MeshNotFound("later".to_owned())));
}

#[test]
fn services_lead_to_a_pod_by_selector_or_by_their_endpoints() {
    let port = |port: u16| json!([{"port": port, "targetPort": port, "appProtocol": "kubernetes.io/h2c"}]);
    let services = services(json!([
        {"metadata": {"name": "c"}, "spec": {"selector": {"app": "web", "rollout": "2"}, "ports": port(3)}},
        {"metadata": {"name": "b"}, "spec": {"ports": port(2)}},
        {"metadata": {"name": "a"}, "spec": {"selector": {"app": "web"}, "ports": port(1)}},
        {"metadata": {"name": "other"}, "spec": {"selector": {"app": "db"}, "ports": port(4)}},
        {"metadata": {"name": "off", "annotations": {"kuma.io/ignore": "true"}},
            "spec": {"selector": {"app": "web"}, "ports": port(5)}},
    ]));
    let slices: Vec<EndpointSliceView> = read(&json!([{"metadata": {"labels": {"kubernetes.io/service-name": "b"}},
        "ports": [{"port": 22}], "endpoints": [{"addresses": ["10.0.0.1"]}]}]))
    .unwrap();
    let object = document(&pod(json!({})), &services, &slices);
    let ready = json!({"ready": true});
    let expected = json!([
        {"port": 1, "health": ready, "protocol": "http2"},
        {"port": 22, "health": ready, "protocol": "http2"},
        {"port": 3, "health": {}, "state": "Ignored", "protocol": "http2"},
    ]);
    assert_eq!(object["spec"]["networking"]["inbound"], expected);
}

#[test]
fn endpoints_do_not_give_a_pod_addresses_of_others() {
    let service =
        services(json!([{"metadata": {"name": "db", "namespace": "shop", "labels": {"kuma.io/mesh": "default"}},
        "spec": {"clusterIP": "None", "ports": [{"port": 5432}]}}]));
    let slice = json!({"metadata": {"labels": {"kubernetes.io/service-name": "db"}}, "endpoints": [
        {"addresses": ["10.0.0.1", "10.96.0.1", "fd00::1"], "targetRef": {"kind": "Pod", "name": "web-1"}},
        {"addresses": ["10.96.0.2"], "targetRef": {"kind": "Pod", "name": "nobody"}}]});
    let pod = pod(json!({"status": {"podIPs": [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]}}));
    let facts = MeshServiceFacts {
        find_mesh_service: &|_| None,
        machines: &[],
        retained_in: None,
        stored_endpoints: None,
        namespace: &ObjectMeta::default(),
        meshes: &BTreeSet::from(["default".to_owned()]),
        endpoint_slices: &[&read(&slice).unwrap()],
        pods: &[&read(&pod).unwrap()],
    };
    let objects: Vec<_> = mesh_services(&service[0], &facts).collect();
    let vips: Vec<_> = objects.iter().map(|object| object.status.clone().unwrap()["vips"].clone()).collect();
    assert_eq!(vips, [json!([{"ip": "10.0.0.1"}, {"ip": "fd00::1"}])]);
    for phase in ["Succeeded", "Failed"] {
        let mut ended = facts.pods[0].clone();
        phase.clone_into(&mut ended.status.phase);
        let facts = MeshServiceFacts { pods: &[&ended], find_mesh_service: &|_| None, ..facts };
        assert_eq!(mesh_services(&service[0], &facts).count(), 0);
    }
}

#[test]
fn a_service_without_a_selector_stands_for_its_pods_with_sidecars_or_is_left_to_kubernetes() {
    let service =
        services(json!([{"metadata": {"name": "db", "namespace": "shop", "labels": {"kuma.io/mesh": "default"}},
        "spec": {"clusterIP": "10.1.0.1", "ports": [{"port": 5432}]}}]));
    let pods = [0, 1].map(|n| {
        json!({"metadata": {"name": format!("db-{n}")}, "spec": {"containers": [{"name": "kuma-sidecar"}]},
            "status": {"podIP": format!("10.0.0.{n}")}})
    });
    let pod = |n: u8| json!({"addresses": [format!("10.0.0.{n}")]});
    for (endpoints, expected) in [
        (json!([pod(0)]), Some(json!({"dataplaneRef": {"name": "db-0.shop"}}))),
        (json!([pod(0), pod(1)]), Some(json!({}))),
        (json!([{"addresses": ["192.0.2.1"]}]), None),
        (json!([]), None),
    ] {
        let slice = json!({"metadata": {"labels": {"kubernetes.io/service-name": "db"}}, "endpoints": endpoints,
            "ports": [{"port": 5432}]});
        let pods = pods.each_ref().map(|pod| read(pod).unwrap());
        let facts = MeshServiceFacts {
            find_mesh_service: &|_| None,
            machines: &[],
            retained_in: None,
            stored_endpoints: None,
            namespace: &read::<MetadataView>(&json!({})).unwrap().metadata,
            meshes: &BTreeSet::from(["default".to_owned()]),
            endpoint_slices: &[&read(&slice).unwrap()],
            pods: &pods.each_ref(),
        };
        let objects: Vec<_> = mesh_services(&service[0], &facts).collect();
        assert_eq!(objects.first().map(|object| object.spec["selector"].clone()), expected);
    }
}

#[test]
fn a_service_in_a_namespace_without_injection_follows_its_pods() {
    let service = json!({"metadata": {"name": "db", "namespace": "shop"},
        "spec": {"clusterIP": "10.1.0.1", "selector": {"app": "db"}, "ports": [{"port": 5432}]}});
    let slice = json!({"metadata": {"labels": {"kubernetes.io/service-name": "db"}}, "ports": [{"port": 5432}],
        "endpoints": [{"addresses": ["10.0.0.1"], "conditions": {"ready": false}}]});
    for (container, retained_in, expected) in
        [("app", None, None), ("kuma-sidecar", None, Some("blue")), ("app", Some("blue"), Some("blue"))]
    {
        let pod = json!({"metadata": {"name": "db-0", "labels": {"kuma.io/mesh": "blue"}},
            "spec": {"containers": [{"name": container}]}, "status": {"podIP": "10.0.0.1"}});
        let facts = MeshServiceFacts {
            find_mesh_service: &|_| None,
            machines: &[],
            retained_in,
            stored_endpoints: None,
            namespace: &Default::default(),
            meshes: &["default", "blue"].map(str::to_owned).into(),
            endpoint_slices: &[&read(&slice).unwrap()],
            pods: &[&read(&pod).unwrap()],
        };
        assert_eq!(mesh_services(&read(&service).unwrap(), &facts).next().map(|it| it.mesh).as_deref(), expected);
    }
}

#[test]
fn a_sidecar_ends_when_the_work_of_its_job_is_done() {
    let container = |name: &str, state: Value| json!({"name": name, "state": state});
    let running = || json!({"running": {}});
    let ended = |code: u8| json!({"terminated": {"exitCode": code}});
    for (policy, sidecar, work, expected) in [
        ("Never", running(), ended(0), true),
        ("Never", running(), ended(1), true),
        ("OnFailure", running(), ended(0), true),
        ("OnFailure", running(), ended(1), false),
        ("Always", running(), ended(0), false),
        ("Never", running(), running(), false),
        ("Never", ended(0), ended(0), false),
    ] {
        let pod = json!({
            "spec": {"restartPolicy": policy, "containers": [{"name": "kuma-sidecar"}, {"name": "work"}]},
            "status": {"containerStatuses": [container("kuma-sidecar", sidecar), container("work", work)]},
        });
        assert_eq!(is_only_sidecar_left(&read(&pod).unwrap()), expected, "{pod}");
    }
    // A native sidecar, and a container of which nothing is known yet.
    for (containers, statuses) in [
        (json!([{"name": "work"}]), json!([container("work", ended(0))])),
        (json!([{"name": "kuma-sidecar"}, {"name": "work"}]), json!([container("kuma-sidecar", running())])),
    ] {
        let pod = json!({"spec": {"restartPolicy": "Never", "containers": containers},
            "status": {"containerStatuses": statuses}});
        assert!(!is_only_sidecar_left(&read(&pod).unwrap()), "{pod}");
    }
}

#[test]
fn ingress_controllers_are_led_to_services_of_the_mesh() {
    let all = ["ingress.kubernetes.io/service-upstream", "nginx.ingress.kubernetes.io/service-upstream"];
    for (namespace, annotations, service_type, expected) in [
        ("enabled", json!({}), "ClusterIP", &all[..]),
        ("disabled", json!({}), "ClusterIP", &[]),
        ("enabled", json!({"kuma.io/ignore": "true"}), "ClusterIP", &[]),
        ("enabled", json!({}), "ExternalName", &[]),
        ("enabled", json!({all[0]: "false"}), "", &all[1..]),
    ] {
        let service = json!({"metadata": {"annotations": annotations}, "spec": {"type": service_type}});
        let labels = Labels::from([("kuma.io/sidecar-injection".to_owned(), namespace.to_owned())]);
        assert_eq!(missing_annotations(&read(&service).unwrap(), &labels), expected, "{namespace} {service}");
    }
}

#[test]
fn nodes_without_the_cni_plugin_take_no_pods() {
    let pods = CniPods { namespace: "kube-system".to_owned(), app: "kuma-cni".to_owned() };
    let other = || json!({"key": "gpu", "value": "x", "effect": "NoExecute"});
    let own = || json!({"key": "NodeReadiness", "effect": "NoSchedule"});
    let ready = json!([{"type": "Ready", "status": "True"}]);
    for (on, conditions, taints, expected) in [
        ("a", &ready, json!([other(), own()]), Some(vec![other()])),
        ("a", &ready, json!([other()]), None),
        ("b", &ready, Value::Null, Some(vec![own()])),
        ("b", &ready, json!([own()]), None),
        // A plugin that works nowhere blocks no node.
        ("a", &json!([]), json!([other()]), None),
        ("a", &json!([]), json!([own()]), Some(vec![])),
    ] {
        let pod = json!({"metadata": {"namespace": "kube-system", "labels": {"app": "kuma-cni"}}, "spec": {"nodeName": on},
            "status": {"phase": "Running", "conditions": conditions}});
        let node = json!({"metadata": {"name": "a"}, "spec": {"taints": taints}});
        assert_eq!(pods.taints(&read(&node).unwrap(), &[read(&pod).unwrap()]), expected, "{node} {pod}");
    }
}

#[test]
fn a_named_port_can_be_that_of_a_native_sidecar() {
    let init = |policy: Value, port: u16| json!({"restartPolicy": policy, "ports": [{"name": "stats", "containerPort": port}]});
    let pod = pod(json!({"spec": {"initContainers": [init(Value::Null, 1), init(json!("Always"), 2)]}}));
    let service = json!({"spec": {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": "stats"}]}});
    assert_eq!(document(&pod, &services(json!([service])), &[])["spec"]["networking"]["inbound"][0]["port"], 2);
}
