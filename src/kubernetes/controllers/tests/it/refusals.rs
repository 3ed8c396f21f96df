//! Callers without a sidecar that strict mTLS refuses.

use http::Method;
use kubernetes_controllers::GenerationErrors;
use model::FaultReason::CallersNotChecked;
use serde_json::{Value, json};
use test_cluster::TestCluster;
use test_support::eventually;

use crate::running::{KUMA, cluster, create_mesh, request, settings, start_as};

const PODS: &str = "/api/v1/namespaces/shop/pods";
const SERVICES: &str = "/api/v1/namespaces/shop/services";
const WEBHOOKS: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";
const INGRESSES: &str = "/apis/networking.k8s.io/v1/namespaces/shop/ingresses";

async fn create_pod(cluster: &TestCluster, name: &str, address: &str, mut annotations: Value) {
    annotations["kuma.io/sidecar-injected"] = json!("true");
    let pod = json!({"metadata": {"name": name, "labels": {"app": name}, "annotations": annotations},
        "spec": {"containers": [{"name": "app", "image": "app"}]}});
    request(cluster, Method::POST, PODS, pod).await;
    let status = json!({"status": {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}]}});
    request(cluster, Method::PATCH, &format!("{PODS}/{name}/status"), status).await;
}

/// The Pod `web`, with metrics, an Ingress and a webhook. The Service of the webhook is not in the mesh.
async fn create_application(cluster: &TestCluster) {
    create_pod(cluster, "web", "10.0.0.1", json!({"prometheus.io/scrape": "true", "prometheus.io/port": "8081"})).await;
    for (name, port, target, is_ignored) in [("web", 80, 8080, "false"), ("hook", 443, 9443, "true")] {
        let service = json!({"metadata": {"name": name, "annotations": {"kuma.io/ignore": is_ignored}},
            "spec": {"selector": {"app": "web"}, "ports": [{"port": port, "targetPort": target}]}});
        request(cluster, Method::POST, SERVICES, service).await;
        let endpoint =
            json!({"addresses": ["10.0.0.1"], "targetRef": {"kind": "Pod", "name": "web", "namespace": "shop"}});
        let slice = json!({"metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
            "addressType": "IPv4", "ports": [{"port": target}], "endpoints": [endpoint]});
        request(cluster, Method::POST, "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices", slice).await;
    }
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    request(
        cluster,
        Method::POST,
        INGRESSES,
        json!({"metadata": {"name": "site"}, "spec": {"defaultBackend": backend}}),
    )
    .await;
    let webhook = json!({"name": "hook.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None",
        "clientConfig": {"service": {"namespace": "shop", "name": "hook"}}});
    request(cluster, Method::POST, WEBHOOKS, json!({"metadata": {"name": "guard"}, "webhooks": [webhook]})).await;
}

async fn create_resource(cluster: &TestCluster, directory: &str, kind: &str, spec: Value) {
    let object = json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "metadata": {"name": "a"}, "spec": spec});
    request(cluster, Method::POST, directory, object).await;
}

/// Waits until exactly these items are reported, each as its reason and the name of its resource.
async fn until_reported(errors: &GenerationErrors, expected: &[&str]) {
    let reported = || {
        let items = errors.unapplied().into_iter().filter(|item| item.reason != CallersNotChecked);
        let mut items: Vec<_> = items.map(|item| format!("{} {}", item.reason.name(), item.key.name)).collect();
        items.sort();
        items
    };
    test_support::until(&format!("{expected:?}"), async || Ok(reported()), |items| items == expected).await.unwrap();
}

/// Runs the controllers with all rights, except those for APIServices and CRDs.
async fn start_with_fewer_rights(cluster: &TestCluster) -> (kubernetes_store::KubernetesStore, GenerationErrors) {
    let mut groups = vec!["", "kuma.io", "admissionregistration.k8s.io", "networking.k8s.io"];
    groups.extend(["coordination.k8s.io", "discovery.k8s.io", "events.k8s.io"]);
    let role =
        json!({"metadata": {"name": "cp"}, "rules": [{"apiGroups": groups, "resources": ["*"], "verbs": ["*"]}]});
    request(cluster, Method::POST, "/apis/rbac.authorization.k8s.io/v1/clusterroles", role).await;
    let binding = json!({"metadata": {"name": "cp"}, "roleRef": {"kind": "ClusterRole", "name": "cp"},
        "subjects": [{"kind": "User", "name": "cp"}]});
    request(cluster, Method::POST, "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding).await;
    let api = kubernetes_client::connect(Some(cluster.config_of("cp", &[]).await.unwrap())).await.unwrap();
    eventually("the role is in effect", async || api.get::<Value>(PODS).await.is_ok()).await.unwrap();
    let settings = settings();
    let errors = settings.errors.clone();
    (start_as(api, settings).await.0, errors)
}

#[tokio::test]
async fn refused_callers_are_reported_until_a_remedy_is_applied() {
    let Some(cluster) = &cluster().await else { return };
    create_mesh(cluster).await;
    let (store, errors) = &start_with_fewer_rights(cluster).await;
    create_application(cluster).await;
    let unread = "watch customresourcedefinitions.apiextensions.k8s.io, apiservices.apiregistration.k8s.io";
    let names_them = async || errors.unapplied().iter().any(|item| item.message.ends_with(unread));
    eventually("the missing rights are named", names_them).await.unwrap();

    let identities = "/apis/kuma.io/v1alpha1/namespaces/kuma-system/meshidentities";
    let identity = json!({"selector": {"dataplane": {"matchLabels": {}}}, "provider": {"type": "Bundled"}});
    create_resource(cluster, identities, "MeshIdentity", identity.clone()).await;
    let all = ["ApiServerRefused hook.shop", "IngressRefused web.shop", "ScrapeRefused web.shop"];
    until_reported(errors, &all).await;
    let events = "/api/v1/events?fieldSelector=involvedObject.kind=Service,reason=ApiServerRefused";
    let has_event = async || {
        let events = request(cluster, Method::GET, events, Value::Null).await;
        events["items"][0]["message"].as_str().is_some_and(|it| it.starts_with("ValidatingWebhookConfiguration guard:"))
    };
    eventually("the event names the webhook", has_event).await.unwrap();

    // Each of these changes is undone, so that it is also seen when a refusal returns.
    let permissive = json!({"rules": [{"default": {"mode": "Permissive"}}]});
    let metrics = json!({"default": {"backends": [{"type": "Prometheus", "prometheus": {"port": 8081}}]}});
    for (plural, kind, spec, expected) in
        [("meshtlses", "MeshTLS", permissive, &[][..]), ("meshmetrics", "MeshMetric", metrics, &all[..2])]
    {
        create_resource(cluster, &format!("{KUMA}/{plural}"), kind, spec).await;
        until_reported(errors, expected).await;
        request(cluster, Method::DELETE, &format!("{KUMA}/{plural}/a"), Value::Null).await;
        until_reported(errors, &all).await;
    }
    request(cluster, Method::DELETE, &format!("{identities}/a"), Value::Null).await;
    until_reported(errors, &[]).await;
    create_resource(cluster, identities, "MeshIdentity", identity).await;
    until_reported(errors, &all).await;

    // Prometheus and the ingress controller join the mesh, and leave it.
    let controller =
        json!({"metadata": {"name": "nginx"}, "spec": {"selector": {"app": "nginx"}, "ports": [{"port": 80}]}});
    let address = request(cluster, Method::POST, SERVICES, controller).await["spec"]["clusterIP"].take();
    let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": address}]}}});
    request(cluster, Method::PATCH, &format!("{INGRESSES}/site/status"), status).await;
    for (name, expected) in [("prometheus", [all[0], all[1]]), ("nginx", [all[0], all[2]])] {
        create_pod(cluster, name, "10.0.0.2", json!({})).await;
        until_reported(errors, &expected).await;
        request(cluster, Method::DELETE, &format!("{PODS}/{name}?gracePeriodSeconds=0"), Value::Null).await;
        until_reported(errors, &all).await;
    }
    request(cluster, Method::DELETE, &format!("{WEBHOOKS}/guard"), Value::Null).await;
    until_reported(errors, &all[1..]).await;
    store.close().await;
}
