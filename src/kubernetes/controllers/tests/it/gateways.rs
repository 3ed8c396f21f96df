//! Gateways, and the public addresses of zone ingresses.

use http::Method;
use serde_json::{Value, json};
use test_cluster::{SharedCluster, TestCluster};

use crate::running::{KUMA, cluster, create_mesh, request, start, until};

const SERVICES: &str = "/api/v1/namespaces/shop/services";

#[test]
fn gateways_and_ingresses_are_reconciled() {
    let Some(shared) = SharedCluster::start(cluster()) else { return };
    shared.run(excluded_ports_are_no_inbounds_and_an_ignored_service_is_not_in_the_mesh);
    shared.run(other_zones_are_told_the_public_address_of_an_ingress_while_it_is_ready);
    shared.run(crate::port_names::only_a_new_installation_takes_protocols_from_names_by_default);
}

async fn excluded_ports_are_no_inbounds_and_an_ignored_service_is_not_in_the_mesh(cluster: &TestCluster) {
    create_mesh(cluster).await;
    let container = json!({"containers": [{"name": "kong", "image": "kong"}]});
    let pod = json!({
        "metadata": {
            "name": "kong-1-a",
            "labels": {"app": "kong"},
            "annotations": {"kuma.io/sidecar-injected": "true", "traffic.kuma.io/exclude-inbound-ports": "80"},
        },
        "spec": container,
    });
    let pods = "/api/v1/namespaces/shop/pods";
    request(cluster, Method::POST, pods, pod).await;
    let status = json!({"status": {"phase": "Running", "podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}]}});
    request(cluster, Method::PATCH, &format!("{pods}/kong-1-a/status"), status).await;
    for (name, ignore) in [("kong", "true"), ("web", "false")] {
        let ports = json!([{"name": "proxy", "port": 80}, {"name": "status", "port": 81}]);
        let service = json!({"metadata": {"name": name, "annotations": {"kuma.io/ignore": ignore}},
            "spec": {"selector": {"app": "kong"}, "ports": ports}});
        request(cluster, Method::POST, SERVICES, service).await;
    }

    let _running = start(cluster).await;
    let dataplane = format!("{KUMA}/dataplanes/kong-1-a");
    until(cluster, &dataplane, "/spec/networking/inbound/0/port", json!(81)).await;
    until(cluster, &dataplane, "/spec/networking/inbound/1", Value::Null).await;
    // Those of others come later in the alphabet.
    until(cluster, &format!("{KUMA}/meshservices/web"), "/spec/ports/0/port", json!(80)).await;
    until(cluster, &format!("{KUMA}/meshservices/kong"), "/metadata", Value::Null).await;
}

async fn other_zones_are_told_the_public_address_of_an_ingress_while_it_is_ready(cluster: &TestCluster) {
    create_mesh(cluster).await;
    let _running = start(cluster).await;
    let services = "/api/v1/namespaces/kuma-system/services";
    let service = json!({"metadata": {"name": "in", "labels": {"k8s.kuma.io/zone-proxy-type": "ingress"}},
        "spec": {"type": "LoadBalancer", "selector": {"app": "in"}, "ports": [{"port": 10001}]}});
    request(cluster, Method::POST, services, service).await;
    let balancer = json!({"status": {"loadBalancer": {"ingress": [{"hostname": "in.example"}]}}});
    request(cluster, Method::PATCH, &format!("{services}/in/status"), balancer).await;
    let slices = "/apis/discovery.k8s.io/v1/namespaces/kuma-system/endpointslices";
    let endpoints = |is_ready: bool| json!([{"addresses": ["10.0.0.1"], "conditions": {"ready": is_ready}}]);
    let slice = json!({"metadata": {"name": "in", "labels": {"kubernetes.io/service-name": "in"}},
        "addressType": "IPv4", "endpoints": endpoints(true)});
    request(cluster, Method::POST, slices, slice).await;

    let address = "/apis/kuma.io/v1alpha1/namespaces/kuma-system/meshzoneaddresses/in";
    until(cluster, address, "/spec", json!({"address": "in.example", "port": 10001})).await;
    until(cluster, address, "/metadata/labels/kuma.io~1zone", json!("east")).await;
    // A node port is reached at the address of a Node, which may come later and change.
    let node = json!({"metadata": {"name": "n"}});
    request(cluster, Method::POST, "/api/v1/nodes", node).await;
    let port = json!({"spec": {"type": "NodePort", "ports": [{"port": 10001, "nodePort": 30001}]}});
    request(cluster, Method::PATCH, &format!("{services}/in"), port).await;
    for ip in ["192.0.2.1", "192.0.2.2"] {
        let status = json!({"status": {"addresses": [{"type": "InternalIP", "address": ip}]}});
        request(cluster, Method::PATCH, "/api/v1/nodes/n/status", status).await;
        until(cluster, address, "/spec", json!({"address": ip, "port": 30001})).await;
    }
    request(cluster, Method::PATCH, &format!("{slices}/in"), json!({"endpoints": endpoints(false)})).await;
    until(cluster, address, "/metadata", Value::Null).await;
}
