//! Admission reviews, which everybody in a Kubernetes cluster can send to the webhooks.

use std::collections::{BTreeMap, BTreeSet};

use kubernetes_convert::admission::{self, AdmissionSettings, ClusterState};
use kubernetes_convert::injector::{InjectionFacts, InjectorSettings, ProxyDefaults, inject};
use model::Labels;
use model::labels::Site;
use serde_json::{Value, json};

/// Any JSON as a review for each of the webhooks.
pub(crate) fn review(data: &[u8]) {
    let Ok(review) = serde_json::from_slice::<Value>(data) else { return };
    let Ok(request) = admission::request(&review) else { return };
    let settings = AdmissionSettings {
        site: Site::Zone { name: "east".to_owned(), federated: true, kubernetes: true },
        system_namespace: "kuma-system".to_owned(),
        allowed_users: Vec::new(),
        allows_unsafe_delete: false,
        trusts_producers: false,
        allows_user_addresses: false,
        skips_mesh_owner: false,
        one_mesh_a_namespace: true,
        new_mesh_mode: Some(model::kinds::mesh::MeshMode::Encrypted),
        validate: xds::validate_resource,
    };
    let cluster = ClusterState {
        meshes: &BTreeMap::from([("default".to_owned(), "uid".to_owned())]),
        dataplane_meshes: &BTreeMap::new(),
        connected_zones: &BTreeSet::new(),
    };
    let namespace_labels = Labels::from([("kuma.io/sidecar-injection".to_owned(), "enabled".to_owned())]);
    for outcome in [
        admission::add_defaults(&request, &settings),
        admission::add_owner(&request, &settings, &cluster),
        admission::check_resource(&request, &settings, &cluster),
        admission::check_secret(&request),
        admission::check_pod(&request, &namespace_labels, &settings, &cluster),
    ] {
        admission::answer(&request.uid, &outcome);
    }
    let facts = InjectionFacts {
        hook_token: "token",
        constraints: &Default::default(),
        control_plane_ip: None,
        namespace_labels: &namespace_labels,
        meshes: &BTreeSet::from(["default".to_owned()]),
        services: &[],
        container_patches: &BTreeMap::new(),
        transparent_proxy: None,
    };
    let proxies = ProxyDefaults {
        control_plane_url: "https://kuma-control-plane.kuma-system:5678".to_owned(),
        ca_cert: String::new(),
        admin_port: 9901,
        readiness_port: 9902,
        has_native_sidecars: data.len().is_multiple_of(2),
    };
    drop(inject(&request.object, &facts, &InjectorSettings::default(), &proxies));
}

pub(crate) fn reviews() -> Vec<Vec<u8>> {
    let pod = json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "web", "labels": {"app": "web"}, "annotations": {
            "kuma.io/sidecar-env-vars": "A=1;B=2", "traffic.kuma.io/exclude-outbound-ports": "53,443"}},
        "spec": {"containers": [{"name": "web", "ports": [{"name": "http", "containerPort": 8080}],
            "readinessProbe": {"httpGet": {"path": "/healthz", "port": "http"}, "timeoutSeconds": 5}}]}});
    let policy = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTimeout",
        "metadata": {"name": "t", "labels": {"kuma.io/mesh": "default"}},
        "spec": {"to": [{"targetRef": {"kind": "Mesh"}, "default": {"idleTimeout": "1h"}}]}});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "type": "system.kuma.io/secret",
        "metadata": {"name": "s", "labels": {"kuma.io/mesh": "default"}}, "data": {"value": "YQ=="}});
    let review = |(operation, group, object): (&str, &str, &Value)| {
        let old = (operation == "UPDATE").then_some(object);
        let request = json!({"uid": "1", "operation": operation, "namespace": "shop",
            "kind": {"group": group, "kind": object["kind"]}, "object": object, "oldObject": old});
        json!({"request": request}).to_string().into_bytes()
    };
    [("CREATE", "", &pod), ("CREATE", "kuma.io", &policy), ("UPDATE", "kuma.io", &policy), ("UPDATE", "", &secret)]
        .map(review)
        .into()
}
