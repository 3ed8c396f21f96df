//! HTTPRoutes and GRPCRoutes of the Gateway API.

use http::Method;
use model::Key;
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_HTTP_ROUTE, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use policy::backend::{Referrer, list_in_policy};
use policy::{Policy, PolicyTargets};
use serde_json::{Value, json};
use store::Store;
use test_cluster::{SharedCluster, TestCluster};
use test_support::eventually;

use crate::running::{cluster, create_mesh, define, request, settings, start, start_with, until};

async fn with_gateway_api() -> Option<TestCluster> {
    let cluster = cluster().await?;
    for (kind, plural) in [
        ("HTTPRoute", "httproutes"),
        ("ReferenceGrant", "referencegrants"),
        ("Gateway", "gateways"),
        ("GatewayClass", "gatewayclasses"),
    ] {
        define(&cluster, "gateway.networking.k8s.io", "v1beta1", kind, plural).await;
    }
    create_mesh(&cluster).await;
    Some(cluster)
}

#[test]
fn http_routes_are_reconciled() {
    let Some(shared) = SharedCluster::start(with_gateway_api()) else { return };
    shared.run(an_http_route_of_a_service_is_a_mesh_http_route_with_a_status);
    shared.run(a_parent_whose_route_cannot_be_written_keeps_no_other_back);
    shared.run(crate::gateway_api::a_gateway_is_run_with_its_certificate_and_its_routes);
    shared.run(crate::gateway_api::without_the_rights_for_gateways_the_routes_of_services_work);
    shared.run(a_resolved_backend_of_any_kind_is_the_one_that_proxies_find);
    // Last, because it changes a CRD.
    shared.run(a_route_follows_its_grant_and_is_deleted_if_its_update_is_refused);
}

async fn an_http_route_of_a_service_is_a_mesh_http_route_with_a_status(cluster: &TestCluster) {
    let settings = settings();
    let errors = settings.errors.clone();
    let _running = start_with(cluster, settings).await;
    let routes = "/apis/gateway.networking.k8s.io/v1beta1/namespaces/shop/httproutes";
    let route = json!({"apiVersion": "gateway.networking.k8s.io/v1beta1", "kind": "HTTPRoute", "metadata": {"name": "r"},
        "spec": {"parentRefs": [{"group": "", "kind": "Service", "name": "web"}],
            "rules": [{"backendRefs": [{"name": "web", "port": 80}]}]}});
    request(cluster, Method::POST, routes, route).await;
    let path = format!("{routes}/r");
    let reason = |condition: u8| format!("/status/parents/0/conditions/{condition}/reason");
    until(cluster, &path, &reason(0), json!("NoMatchingParent")).await;
    assert!(errors.unapplied()[0].message.contains("describe httproutes r"));

    let service = json!({"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80, "appProtocol": "http"}]}});
    request(cluster, Method::POST, "/api/v1/namespaces/shop/services", service).await;
    until(cluster, &path, &reason(0), json!("Accepted")).await;
    until(cluster, &path, &reason(1), json!("ResolvedRefs")).await;
    eventually("the error is cleared", async || errors.unapplied().is_empty()).await.unwrap();
    let made = "/apis/kuma.io/v1alpha1/namespaces/shop/meshhttproutes/r-shop-web.shop";
    until(cluster, made, "/spec/to/0/targetRef/kind", json!("MeshService")).await;
    request(cluster, Method::DELETE, &path, Value::Null).await;
    until(cluster, made, "/metadata", Value::Null).await;
}

async fn a_parent_whose_route_cannot_be_written_keeps_no_other_back(cluster: &TestCluster) {
    let _running = start(cluster).await;
    // Together they are too long for a name.
    let name = "r".repeat(200);
    let services = ["a".repeat(60), "web".to_owned()];
    for name in &services {
        let service = json!({"metadata": {"name": name}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80, "appProtocol": "http"}]}});
        request(cluster, Method::POST, "/api/v1/namespaces/shop/services", service).await;
    }
    let parents = services.map(|name| json!({"group": "", "kind": "Service", "name": name}));
    let route = json!({"apiVersion": "gateway.networking.k8s.io/v1beta1", "kind": "HTTPRoute", "metadata": {"name": name},
        "spec": {"parentRefs": parents, "rules": [{"backendRefs": [{"name": "web", "port": 80}]}]}});
    request(cluster, Method::POST, "/apis/gateway.networking.k8s.io/v1beta1/namespaces/shop/httproutes", route).await;
    let made = format!("/apis/kuma.io/v1alpha1/namespaces/shop/meshhttproutes/{name}-shop-web.shop");
    until(cluster, &made, "/spec/to/0/targetRef/kind", json!("MeshService")).await;
    let path = format!("/apis/gateway.networking.k8s.io/v1beta1/namespaces/shop/httproutes/{name}");
    until(cluster, &path, "/status/parents/0/conditions/0/reason", json!("Pending")).await;
    until(cluster, &path, "/status/parents/1/conditions/0/reason", json!("Accepted")).await;
}

async fn a_resolved_backend_of_any_kind_is_the_one_that_proxies_find(cluster: &TestCluster) {
    let (store, _running) = start(cluster).await;
    let service = json!({"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80, "appProtocol": "http"}]}});
    request(cluster, Method::POST, "/api/v1/namespaces/shop/services", service).await;
    let version = "gateway.networking.k8s.io/v1beta1";
    let ports = json!({"selector": {"meshService": {}}, "ports": [{"port": 8080, "appProtocol": "http"}]});
    let external = json!({"match": {"type": "HostnameGenerator", "port": 8080, "protocol": "http"}});
    let copies = [
        (MESH_SERVICE, json!({"kuma.io/zone": "vms"}), json!({"ports": ports["ports"]})),
        (MESH_MULTI_ZONE_SERVICE, json!({}), ports),
        (MESH_EXTERNAL_SERVICE, json!({}), external),
    ];
    let to = Vec::from_iter(copies.iter().map(|(kind, ..)| json!({"group": "kuma.io", "kind": kind.name})));
    let grant = json!({"apiVersion": version, "kind": "ReferenceGrant", "metadata": {"name": "copies"},
        "spec": {"from": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": "shop"}], "to": to}});
    request(cluster, Method::POST, &format!("/apis/{version}/namespaces/kuma-system/referencegrants"), grant).await;
    for (kind, mut labels, spec) in copies {
        let name = kind.name.to_lowercase();
        let backend = json!({"group": "kuma.io", "kind": kind.name, "namespace": "kuma-system", "name": "ledger-x1", "port": 8080});
        let route = json!({"apiVersion": version, "kind": "HTTPRoute", "metadata": {"name": name},
            "spec": {"parentRefs": [{"group": "", "kind": "Service", "name": "web"}], "rules": [{"backendRefs": [backend]}]}});
        let routes = format!("/apis/{version}/namespaces/shop/httproutes");
        request(cluster, Method::POST, &routes, route).await;
        let resolved = "/status/parents/0/conditions/1/reason";
        until(cluster, &format!("{routes}/{name}"), resolved, json!("BackendNotFound")).await;

        labels["kuma.io/origin"] = json!("global");
        labels["kuma.io/mesh"] = json!("default");
        let metadata =
            json!({"name": "ledger-x1", "labels": labels, "annotations": {"kuma.io/display-name": "ledger"}});
        let copy = json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind.name, "metadata": metadata, "spec": spec});
        request(cluster, Method::POST, &format!("/apis/kuma.io/v1alpha1/namespaces/kuma-system/{name}s"), copy).await;
        until(cluster, &format!("{routes}/{name}"), resolved, json!("ResolvedRefs")).await;
        let find_destination = || {
            let state = store.snapshot();
            let key = Key::new(MESH_HTTP_ROUTE, "default", &format!("{name}-shop-web.shop.kuma-system"));
            let route = Policy::read(state.get(&key)?).ok()?;
            let referrer = Referrer { namespace: &route.kri.namespace, ..Referrer::default() };
            let found =
                referrer.resolve(&list_in_policy(&route).next()?, &PolicyTargets::new(state.list_kind(kind))).ok()?;
            found.destination.port_of_backend(&found.kri.section).map(|port| port.number)
        };
        eventually("proxies find the backend", async || find_destination() == Some(8080)).await.unwrap();
    }
}

async fn a_route_follows_its_grant_and_is_deleted_if_its_update_is_refused(cluster: &TestCluster) {
    let _running = start(cluster).await;
    for namespace in ["shop", "default"] {
        let service = json!({"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80, "appProtocol": "http"}]}});
        request(cluster, Method::POST, &format!("/api/v1/namespaces/{namespace}/services"), service).await;
    }
    let version = "gateway.networking.k8s.io/v1beta1";
    let api = "/apis/gateway.networking.k8s.io/v1beta1/namespaces";
    let route = json!({"apiVersion": version, "kind": "HTTPRoute", "metadata": {"name": "r"},
        "spec": {"parentRefs": [{"group": "", "kind": "Service", "name": "web"}],
            "rules": [{"backendRefs": [{"name": "web", "namespace": "default", "port": 80}]}]}});
    request(cluster, Method::POST, &format!("{api}/shop/httproutes"), route).await;
    let made = "/apis/kuma.io/v1alpha1/namespaces/kuma-system/meshhttproutes/r-shop-web.shop";
    let backend = "/spec/to/0/rules/0/default/backendRefs/0/labels/k8s.kuma.io~1namespace";
    let without_grant = made.replace("kuma-system", "shop");
    until(cluster, &without_grant, backend, json!("shop")).await;
    let grant = json!({"apiVersion": version, "kind": "ReferenceGrant", "metadata": {"name": "g"}, "spec": {
        "from": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": "shop"}],
        "to": [{"group": "", "kind": "Service"}]}});
    request(cluster, Method::POST, &format!("{api}/default/referencegrants"), grant).await;
    until(cluster, made, backend, json!("default")).await;
    until(cluster, &without_grant, "/metadata", Value::Null).await;
    request(cluster, Method::DELETE, made, Value::Null).await;
    until(cluster, made, backend, json!("default")).await;

    // From now on the API server refuses all rules.
    let definition = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/meshhttproutes.kuma.io";
    let mut stricter = request(cluster, Method::GET, definition, Value::Null).await;
    stricter["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]["to"]["maxItems"] =
        json!(0);
    request(cluster, Method::PUT, definition, stricter).await;
    let mut changed = request(cluster, Method::GET, made, Value::Null).await;
    changed["spec"]["to"][0]["targetRef"]["sectionName"] = json!("other");
    let dry_run = format!("{made}?dryRun=All");
    eventually("it is refused", async || cluster.request(Method::PUT, &dry_run, &changed).await.is_err())
        .await
        .unwrap();
    request(cluster, Method::DELETE, &format!("{api}/default/referencegrants/g"), Value::Null).await;
    until(cluster, made, "/metadata", Value::Null).await;
}

#[tokio::test]
async fn grpc_routes_need_no_other_crd_and_http_routes_can_be_installed_later() {
    let Some(cluster) = cluster().await else { return };
    create_mesh(&cluster).await;
    let service = json!({"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80, "appProtocol": "http"}]}});
    request(&cluster, Method::POST, "/api/v1/namespaces/shop/services", service).await;
    let api = "/apis/gateway.networking.k8s.io/v1/namespaces/shop";
    let mut running = None;
    for (kind, plural, reason) in [("GRPCRoute", "grpcroutes", "Accepted"), ("HTTPRoute", "httproutes", "Conflicted")] {
        define(&cluster, "gateway.networking.k8s.io", "v1", kind, plural).await;
        let route = json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": {"name": "r"},
            "spec": {"parentRefs": [{"group": "", "kind": "Service", "name": "web"}],
                "rules": [{"backendRefs": [{"name": "web", "port": 80}]}]}});
        request(&cluster, Method::POST, &format!("{api}/{plural}"), route).await;
        if running.is_none() {
            running = Some(start(&cluster).await);
        }
        until(&cluster, &format!("{api}/{plural}/r"), "/status/parents/0/conditions/0/reason", json!(reason)).await;
    }
    let made = "/apis/kuma.io/v1alpha1/namespaces/shop/meshhttproutes/r-shop-web.shop";
    let role = "/metadata/labels/kuma.io~1policy-role";
    until(&cluster, &format!("{made}.grpc"), role, json!("producer")).await;
    request(&cluster, Method::DELETE, &format!("{api}/grpcroutes/r"), Value::Null).await;
    until(&cluster, &format!("{made}.grpc"), "/metadata", Value::Null).await;
    until(&cluster, made, role, json!("producer")).await;
}
