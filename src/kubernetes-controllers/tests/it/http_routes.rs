//! HTTPRoutes of the Gateway API.

use http::Method;
use serde_json::{Value, json};

use crate::running::{cluster, create_mesh, define, request, start, until};

#[tokio::test]
async fn an_http_route_of_a_service_is_a_mesh_http_route_with_a_status() {
    let Some(cluster) = cluster().await else { return };
    for (kind, plural) in [("HTTPRoute", "httproutes"), ("ReferenceGrant", "referencegrants")] {
        define(&cluster, "gateway.networking.k8s.io", "v1beta1", kind, plural).await;
    }
    create_mesh(&cluster).await;
    let _running = start(&cluster).await;
    let routes = "/apis/gateway.networking.k8s.io/v1beta1/namespaces/shop/httproutes";
    let route = json!({"apiVersion": "gateway.networking.k8s.io/v1beta1", "kind": "HTTPRoute", "metadata": {"name": "r"},
        "spec": {"parentRefs": [{"group": "", "kind": "Service", "name": "web"}],
            "rules": [{"backendRefs": [{"name": "web", "port": 80}]}]}});
    request(&cluster, Method::POST, routes, route).await;
    let path = format!("{routes}/r");
    let reason = |condition: u8| format!("/status/parents/0/conditions/{condition}/reason");
    until(&cluster, &path, &reason(0), json!("NoMatchingParent")).await;

    let service = json!({"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}});
    request(&cluster, Method::POST, "/api/v1/namespaces/shop/services", service).await;
    until(&cluster, &path, &reason(0), json!("Accepted")).await;
    until(&cluster, &path, &reason(1), json!("ResolvedRefs")).await;
    let made = "/apis/kuma.io/v1alpha1/namespaces/kuma-system/meshhttproutes/r-shop-web.shop";
    until(&cluster, made, "/spec/to/0/targetRef/kind", json!("MeshService")).await;
    request(&cluster, Method::DELETE, &path, Value::Null).await;
    until(&cluster, made, "/metadata", Value::Null).await;
}

#[tokio::test]
async fn a_parent_whose_route_cannot_be_written_keeps_no_other_back() {
    let Some(cluster) = cluster().await else { return };
    for (kind, plural) in [("HTTPRoute", "httproutes"), ("ReferenceGrant", "referencegrants")] {
        define(&cluster, "gateway.networking.k8s.io", "v1beta1", kind, plural).await;
    }
    create_mesh(&cluster).await;
    let _running = start(&cluster).await;
    // Together they are too long for a name.
    let (name, services) = ("r".repeat(200), ["a".repeat(60), "web".to_owned()]);
    for name in &services {
        let service =
            json!({"metadata": {"name": name}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}});
        request(&cluster, Method::POST, "/api/v1/namespaces/shop/services", service).await;
    }
    let parents = services.map(|name| json!({"group": "", "kind": "Service", "name": name}));
    let route = json!({"apiVersion": "gateway.networking.k8s.io/v1beta1", "kind": "HTTPRoute", "metadata": {"name": name},
        "spec": {"parentRefs": parents, "rules": [{"backendRefs": [{"name": "web", "port": 80}]}]}});
    request(&cluster, Method::POST, "/apis/gateway.networking.k8s.io/v1beta1/namespaces/shop/httproutes", route).await;
    let made = format!("/apis/kuma.io/v1alpha1/namespaces/kuma-system/meshhttproutes/{name}-shop-web.shop");
    until(&cluster, &made, "/spec/to/0/targetRef/kind", json!("MeshService")).await;
}
