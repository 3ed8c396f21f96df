//! Pods and Services as Dataplanes, MeshServices and Workloads.

use http::Method;
use kubernetes_controllers::KubernetesControllerSettings;
use serde_json::{Value, json};
use test_cluster::{SharedCluster, TestCluster};

use crate::running::{KUMA, cluster, create_mesh, request, settings, start, start_with, until};

async fn pod(cluster: &TestCluster, name: &str, address: &str) -> Value {
    let pod = json!({"metadata": {"name": name, "labels": {"app": "web"}, "annotations": {"kuma.io/sidecar-injected": "true"}},
        "spec": {"containers": [{"name": "web", "image": "web", "ports": [{"name": "http", "containerPort": 8080}]}]}});
    let pods = "/api/v1/namespaces/shop/pods";
    let created = request(cluster, Method::POST, pods, pod).await;
    let status = json!({"status": {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}]}});
    request(cluster, Method::PATCH, &format!("{pods}/{name}/status"), status).await;
    created
}

#[test]
fn pods_and_services_are_reconciled() {
    let Some(shared) = SharedCluster::start(cluster()) else { return };
    shared.run(pods_and_services_become_resources_and_take_them_along);
    shared.run(skipped_pods_and_failed_sidecars_are_reported);
    shared.run(what_was_left_behind_while_nobody_led_is_deleted);
    shared.run(the_sidecar_of_a_finished_job_is_asked_to_end_until_it_answers);
    shared.run(resources_with_the_addresses_of_a_former_pod_are_deleted_whenever_they_arrive);
    shared.run(a_sidecar_that_never_answers_does_not_keep_the_address_of_its_pod);
    shared.run(nothing_of_a_user_stays_in_a_generated_service);
    shared.run(a_pod_whose_end_was_not_stored_loses_its_address_to_a_later_one);
    shared.run(a_namespace_that_is_not_allowed_has_no_resources);
    shared.run(an_annotation_without_effect_is_an_event_of_the_pod);
    shared.run(a_service_keeps_its_endpoints_until_their_successors_have_joined);
    shared.run(headless_services_with_many_pods_keep_no_other_work_waiting);
    // Last, because it deletes the namespace.
    shared.run(no_address_outlasts_a_namespace_that_is_deleted_without_its_objects);
}

async fn pods_and_services_become_resources_and_take_them_along(cluster: &TestCluster) {
    let settings = settings();
    let errors = settings.errors.clone();
    let (store, _) = start_with(cluster, settings).await;
    pod(cluster, "web-1", "10.0.0.1").await;

    // The user is told why nothing happens.
    let events = "/apis/events.k8s.io/v1/namespaces/shop/events";
    until(cluster, events, "/items/0/reason", json!("FailedToGenerateKumaDataplane")).await;
    test_support::eventually("the error is reported", async || errors.unapplied().len() == 1).await.unwrap();
    create_mesh(cluster).await;
    let dataplane = format!("{KUMA}/dataplanes/web-1");
    until(cluster, &dataplane, "/spec/networking/address", json!("10.0.0.1")).await;
    test_support::eventually("the error is cleared", async || errors.unapplied().is_empty()).await.unwrap();
    until(cluster, &format!("{KUMA}/workloads/default"), "/metadata/labels/kuma.io~1mesh", json!("default")).await;

    let service = json!({"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"},
        "ports": [{"port": 80, "targetPort": "http", "appProtocol": "http"}]}});
    request(cluster, Method::POST, "/api/v1/namespaces/shop/services", service).await;
    until(cluster, &dataplane, "/spec/networking/inbound/0/port", json!(8080)).await;
    let mesh_service = format!("{KUMA}/meshservices/web");
    until(cluster, &mesh_service, "/spec/ports/0/appProtocol", json!("http")).await;
    // Ingress controllers are told to use its address.
    let upstream = "/metadata/annotations/nginx.ingress.kubernetes.io~1service-upstream";
    until(cluster, "/api/v1/namespaces/shop/services/web", upstream, json!("true")).await;

    // What somebody deletes comes back while its Pod is there, and what is left of a Pod goes.
    request(cluster, Method::DELETE, &dataplane, Value::Null).await;
    until(cluster, &dataplane, "/spec/networking/inbound/0/port", json!(8080)).await;
    request(cluster, Method::DELETE, "/api/v1/namespaces/shop/pods/web-1?gracePeriodSeconds=0", Value::Null).await;
    until(cluster, &dataplane, "/metadata", Value::Null).await;
    until(cluster, &format!("{KUMA}/workloads/default"), "/metadata", Value::Null).await;
    request(cluster, Method::DELETE, "/api/v1/namespaces/shop/services/web", Value::Null).await;
    until(cluster, &mesh_service, "/metadata", Value::Null).await;
    store.close().await;
}

async fn skipped_pods_and_failed_sidecars_are_reported(cluster: &TestCluster) {
    create_mesh(cluster).await;
    let settings = settings();
    let errors = settings.errors.clone();
    let (store, _) = start_with(cluster, settings).await;
    let pods = "/api/v1/namespaces/shop/pods";
    let mut agent = json!({"metadata": {"name": "agent"},
        "spec": {"hostNetwork": true, "containers": [{"name": "agent", "image": "agent"}]}});
    request(cluster, Method::POST, pods, agent.clone()).await;
    until(cluster, "/apis/events.k8s.io/v1/namespaces/shop/events", "/items/0/reason", json!("SidecarSkipped")).await;
    assert_eq!(errors.unapplied(), []);

    agent["metadata"]["name"] = json!("injected");
    agent["spec"]["initContainers"] = json!([{"name": "kuma-init", "image": "init"}]);
    request(cluster, Method::POST, pods, agent).await;
    let has_failed = async || errors.unapplied().iter().any(|it| it.reason == model::FaultReason::SidecarFailed);
    test_support::eventually("the failure is reported", has_failed).await.unwrap();
    request(cluster, Method::DELETE, &format!("{pods}/injected?gracePeriodSeconds=0"), Value::Null).await;
    test_support::eventually("the failure is cleared", async || errors.unapplied().is_empty()).await.unwrap();
    store.close().await;
}

async fn what_was_left_behind_while_nobody_led_is_deleted(cluster: &TestCluster) {
    create_mesh(cluster).await;
    let of_service = json!({"kuma.io/managed-by": "k8s-controller", "k8s.kuma.io/service-name": "gone"});
    let mut of_other_zone = of_service.clone();
    of_other_zone["kuma.io/origin"] = json!("global");
    let dataplane = json!({"networking": {"address": "10.0.0.1"}});
    for (kind, name, labels, spec) in [
        ("Dataplane", "by-hand", json!({}), dataplane.clone()),
        ("Dataplane", "gone", json!({"k8s.kuma.io/service-account": "web"}), dataplane),
        ("MeshService", "by-hand", json!({}), json!({"ports": [{"port": 80}]})),
        ("MeshService", "copy", of_other_zone, json!({"ports": [{"port": 80}]})),
        ("MeshService", "gone", of_service, json!({"ports": [{"port": 80}]})),
    ] {
        let metadata = json!({"name": name, "labels": labels});
        let object = json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "mesh": "default",
            "metadata": metadata, "spec": spec});
        request(cluster, Method::POST, &format!("{KUMA}/{}s", kind.to_lowercase()), object).await;
    }
    let (store, _) = start(cluster).await;
    for kind in ["dataplanes", "meshservices"] {
        until(cluster, &format!("{KUMA}/{kind}/gone"), "/metadata", Value::Null).await;
    }
    // A copy with the same labels would have been deleted first.
    for (kind, name) in [("dataplanes", "by-hand"), ("meshservices", "by-hand"), ("meshservices", "copy")] {
        until(cluster, &format!("{KUMA}/{kind}/{name}"), "/metadata/name", json!(name)).await;
    }
    store.close().await;
}

async fn the_sidecar_of_a_finished_job_is_asked_to_end_until_it_answers(cluster: &TestCluster) {
    create_mesh(cluster).await;
    let (_store, mut asked) = start(cluster).await;
    let pods = "/api/v1/namespaces/shop/pods";
    let pod = json!({"metadata": {"name": "report", "annotations": {"kuma.io/sidecar-injected": "true"}},
        "spec": {"restartPolicy": "Never", "containers": [{"name": "kuma-sidecar", "image": "dp"}, {"name": "work", "image": "w"}]}});
    request(cluster, Method::POST, pods, pod).await;
    let running = |name: &str| json!({"name": name, "image": "", "imageID": "", "ready": true, "restartCount": 0, "state": {"running": {}}});
    let write = async |statuses: Value| {
        let status = json!({"phase": "Running", "podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}], "containerStatuses": statuses});
        request(cluster, Method::PATCH, &format!("{pods}/report/status"), json!({"status": status})).await
    };
    write(json!([running("kuma-sidecar"), running("work")])).await;
    until(cluster, &format!("{KUMA}/dataplanes/report"), "/spec/networking/address", json!("10.0.0.1")).await;
    assert!(asked.try_recv().is_err(), "its work goes on");
    let mut done = running("work");
    done["state"] = json!({"terminated": {"exitCode": 0}});
    write(json!([running("kuma-sidecar"), done])).await;
    for _ in 0..2 {
        assert_eq!(asked.recv().await.as_deref(), Some("report.shop"));
    }
}

async fn headless_services_with_many_pods_keep_no_other_work_waiting(cluster: &TestCluster) {
    const SERVICES: usize = 10;
    const PODS: usize = 25;
    create_mesh(cluster).await;
    let mut endpoints = Vec::new();
    for n in 0..PODS {
        let name = format!("web-{n}");
        let address = format!("10.0.1.{n}");
        let target =
            json!({"kind": "Pod", "name": name, "uid": pod(cluster, &name, &address).await["metadata"]["uid"]});
        endpoints.push(json!({"addresses": [address], "targetRef": target}));
    }
    let services = "/api/v1/namespaces/shop/services";
    for name in (0..SERVICES).map(|n| format!("peers-{n}")) {
        let spec = json!({"clusterIP": "None", "selector": {"app": "none"}, "ports": [{"port": 80}]});
        request(cluster, Method::POST, services, json!({"metadata": {"name": name}, "spec": spec})).await;
        let slice = json!({"metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
            "addressType": "IPv4", "endpoints": endpoints});
        request(cluster, Method::POST, "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices", slice).await;
    }
    // It is last in the queue.
    let last = json!({"metadata": {"name": "zzz"}, "spec": {"selector": {"app": "none"}, "ports": [{"port": 80}]}});
    request(cluster, Method::POST, services, last).await;

    let (store, _) = start(cluster).await;
    until(cluster, &format!("{KUMA}/meshservices"), &format!("/items/{}/kind", SERVICES * PODS), json!("MeshService"))
        .await;
    let all = request(cluster, Method::GET, &format!("{KUMA}/meshservices"), Value::Null).await;
    let mut all = all["items"].as_array().unwrap().clone();
    all.sort_by_key(|item| item["metadata"]["resourceVersion"].as_str().unwrap().parse::<u64>().unwrap());
    let place = all.iter().position(|item| item["metadata"]["name"] == "zzz").unwrap();
    assert!(place < SERVICES * PODS / 3, "it was written after {place} others");
    store.close().await;
}

async fn resources_with_the_addresses_of_a_former_pod_are_deleted_whenever_they_arrive(cluster: &TestCluster) {
    create_mesh(cluster).await;
    let (store, _) = start(cluster).await;
    pod(cluster, "web-1", "10.0.0.1").await;
    until(cluster, &format!("{KUMA}/dataplanes/web-1"), "/spec/networking/address", json!("10.0.0.1")).await;
    // A Pod of the same name that has no sidecar.
    let plain = json!({"metadata": {"name": "plain"}, "spec": {"containers": [{"name": "web", "image": "web"}]}});
    request(cluster, Method::POST, "/api/v1/namespaces/shop/pods", plain).await;
    let of_pod = json!({"k8s.kuma.io/service-account": "web"});
    let of_service = json!({"kuma.io/managed-by": "k8s-controller", "k8s.kuma.io/is-headless-service": "true"});
    let dataplane = json!({"networking": {"address": "10.0.0.2"}});
    let service = json!({"selector": {"dataplaneRef": {"name": "web-1.shop"}}});
    for (kind, name, labels, spec) in [
        ("Dataplane", "gone", &of_pod, &dataplane),
        ("Dataplane", "plain", &of_pod, &dataplane),
        ("MeshService", "second-address", &of_service, &service),
    ] {
        let object = json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "mesh": "default",
            "metadata": {"name": name, "labels": labels}, "spec": spec, "status": {"vips": [{"ip": "fd00::1"}]}});
        let directory = format!("{KUMA}/{}s", kind.to_lowercase());
        request(cluster, Method::POST, &directory, object).await;
        until(cluster, &format!("{directory}/{name}"), "/metadata", Value::Null).await;
    }
    store.close().await;
}

async fn a_sidecar_that_never_answers_does_not_keep_the_address_of_its_pod(cluster: &TestCluster) {
    create_mesh(cluster).await;
    let (_store, mut asked) = start(cluster).await;
    let pods = "/api/v1/namespaces/shop/pods";
    let pod = json!({"metadata": {"name": "silent", "annotations": {"kuma.io/sidecar-injected": "true"}},
        "spec": {"restartPolicy": "Never", "containers": [{"name": "kuma-sidecar", "image": "dp"}, {"name": "work", "image": "w"}]}});
    request(cluster, Method::POST, pods, pod).await;
    let container = |name, state| json!({"name": name, "image": "", "imageID": "", "ready": true, "restartCount": 0, "state": state});
    for work in [json!({"running": {}}), json!({"terminated": {"exitCode": 0}})] {
        let statuses = [container("kuma-sidecar", json!({"running": {}})), container("work", work)];
        let status = json!({"phase": "Running", "podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}], "containerStatuses": statuses});
        request(cluster, Method::PATCH, &format!("{pods}/silent/status"), json!({"status": status})).await;
        until(cluster, &format!("{KUMA}/dataplanes/silent"), "/spec/networking/address", json!("10.0.0.1")).await;
    }
    asked.recv().await.unwrap();
    request(cluster, Method::DELETE, &format!("{pods}/silent?gracePeriodSeconds=0"), Value::Null).await;
    until(cluster, &format!("{KUMA}/dataplanes/silent"), "/metadata", Value::Null).await;
}

async fn no_address_outlasts_a_namespace_that_is_deleted_without_its_objects(cluster: &TestCluster) {
    create_mesh(cluster).await;
    let (store, _) = start(cluster).await;
    pod(cluster, "web-1", "10.0.0.1").await;
    let service = json!({"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}});
    request(cluster, Method::POST, "/api/v1/namespaces/shop/services", service).await;
    let generated = [("dataplanes", "web-1"), ("meshservices", "web"), ("workloads", "default")];
    for (kind, name) in generated {
        until(cluster, &format!("{KUMA}/{kind}/{name}"), "/metadata/name", json!(name)).await;
    }
    let shop = "/api/v1/namespaces/shop";
    let without_finalizers = json!({"metadata": {"name": "shop"}, "spec": {"finalizers": []}});
    request(cluster, Method::PUT, &format!("{shop}/finalize"), without_finalizers).await;
    // The first request marks it, and the second one removes it.
    for _ in 0..2 {
        drop(cluster.request(Method::DELETE, shop, &Value::Null).await);
    }
    until(cluster, shop, "/metadata", Value::Null).await;
    for (kind, name) in generated {
        until(cluster, &format!("{KUMA}/{kind}/{name}"), "/metadata", Value::Null).await;
    }
    until(cluster, &format!("{shop}/pods/web-1"), "/metadata/name", json!("web-1")).await;
    store.close().await;
}

async fn nothing_of_a_user_stays_in_a_generated_service(cluster: &TestCluster) {
    create_mesh(cluster).await;
    let (store, _) = start(cluster).await;
    let owners =
        ["Service", "Padding"].map(|kind| json!({"apiVersion": "v1", "kind": kind, "name": "web", "uid": kind}));
    let metadata = json!({"name": "web", "labels": {"kuma.io/managed-by": "padding"}, "annotations": {"padding": ""},
        "finalizers": ["example.com/padding"], "ownerReferences": owners});
    let own = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshService", "metadata": metadata,
        "spec": {"ports": [{"port": 80, "name": "padding"}]}});
    request(cluster, Method::POST, &format!("{KUMA}/meshservices"), own).await;
    let service = json!({"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}});
    request(cluster, Method::POST, "/api/v1/namespaces/shop/services", service).await;
    let path = format!("{KUMA}/meshservices/web");
    until(cluster, &path, "/metadata/labels/kuma.io~1managed-by", json!("k8s-controller")).await;
    let generated = request(cluster, Method::GET, &path, Value::Null).await.to_string();
    assert!(!generated.to_lowercase().contains("padding"), "{generated}");
    store.close().await;
}

async fn a_pod_whose_end_was_not_stored_loses_its_address_to_a_later_one(cluster: &TestCluster) {
    create_mesh(cluster).await;
    let (store, _) = start(cluster).await;
    pod(cluster, "stale", "10.0.0.1").await;
    let started = |time| json!({"status": {"podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}], "startTime": time}});
    request(cluster, Method::PATCH, "/api/v1/namespaces/shop/pods/stale/status", started("2026-01-01T10:00:00Z")).await;
    let dataplane = format!("{KUMA}/dataplanes/stale");
    until(cluster, &dataplane, "/spec/networking/address", json!("10.0.0.1")).await;

    let pods = "/api/v1/namespaces/kuma-system/pods";
    let later = json!({"metadata": {"name": "db"}, "spec": {"containers": [{"name": "db", "image": "db"}]}});
    request(cluster, Method::POST, pods, later).await;
    request(cluster, Method::PATCH, &format!("{pods}/db/status"), started("2026-01-01T11:00:00Z")).await;
    until(cluster, &dataplane, "/metadata", Value::Null).await;
    store.close().await;
}

async fn a_namespace_that_is_not_allowed_has_no_resources(cluster: &TestCluster) {
    create_mesh(cluster).await;
    pod(cluster, "web-1", "10.0.0.1").await;
    let service = json!({"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}});
    request(cluster, Method::POST, "/api/v1/namespaces/shop/services", service).await;
    for (allowed, namespace) in [("shop", json!("shop")), ("other", Value::Null)] {
        let settings = KubernetesControllerSettings { allowed_namespaces: vec![allowed.to_owned()], ..settings() };
        let (store, _) = start_with(cluster, settings).await;
        for path in ["dataplanes/web-1", "meshservices/web"] {
            until(cluster, &format!("{KUMA}/{path}"), "/metadata/namespace", namespace.clone()).await;
        }
        store.close().await;
    }
}

async fn an_annotation_without_effect_is_an_event_of_the_pod(cluster: &TestCluster) {
    create_mesh(cluster).await;
    pod(cluster, "web-1", "10.0.0.1").await;
    let annotated = json!({"metadata": {"annotations": {"kuma.io/virtual-probes": "enabled"}}});
    request(cluster, Method::PATCH, "/api/v1/namespaces/shop/pods/web-1", annotated).await;
    let _running = start_with(cluster, settings()).await;
    let events = "/apis/events.k8s.io/v1/namespaces/shop/events?fieldSelector=reason%3DIgnoredKumaAnnotation";
    until(cluster, events, "/items/0/regarding/name", json!("web-1")).await;
}

async fn a_service_keeps_its_endpoints_until_their_successors_have_joined(cluster: &TestCluster) {
    create_mesh(cluster).await;
    let _running = start(cluster).await;
    let service = json!({"metadata": {"name": "web"}, "spec": {"ports": [{"port": 80}]}});
    request(cluster, Method::POST, "/api/v1/namespaces/shop/services", service).await;
    let slices = "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices";
    let slice = json!({"metadata": {"name": "web", "labels": {"kubernetes.io/service-name": "web"}}, "addressType": "IPv4",
        "ports": [{"port": 8080}], "endpoints": [{"addresses": ["10.0.0.1"]}]});
    request(cluster, Method::POST, slices, slice).await;
    pod(cluster, "web-2", "10.0.0.2").await;
    pod(cluster, "web-1", "10.0.0.1").await;
    let listed = |n: u8, state: &str| json!({"name": format!("web-{n}.shop"), "address": format!("10.0.0.{n}"), "ports": {"80": 8080}, "state": state});
    let mesh_service = format!("{KUMA}/meshservices/web");
    let pods = "/status/endpoints/pods";
    until(cluster, &mesh_service, pods, json!([listed(1, "Ready")])).await;
    until(cluster, &format!("{KUMA}/dataplanes/web-1"), "/spec/networking/inbound/0/port", json!(8080)).await;

    request(cluster, Method::PATCH, &format!("{slices}/web"), json!({"endpoints": [{"addresses": ["10.0.0.2"]}]}))
        .await;
    until(cluster, &mesh_service, pods, json!([listed(1, "Ready"), listed(2, "Joining")])).await;
    until(cluster, &format!("{KUMA}/dataplanes/web-2"), "/spec/networking/inbound/0/port", json!(8080)).await;
    until(cluster, &format!("{KUMA}/dataplanes/web-1"), "/spec/networking/inbound/1/state", json!("Ignored")).await;

    let admitted = json!({"status": {"endpoints": {"pods": [listed(1, "Ready"), listed(2, "Ready")]}}});
    request(cluster, Method::PATCH, &mesh_service, admitted).await;
    until(cluster, &mesh_service, pods, json!([listed(2, "Ready")])).await;
}
