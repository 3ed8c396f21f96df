//! What each webhook answers.

use std::sync::Arc;

use serde_json::{Value, json};
use store::{MemoryStore, Quota, QuotaTracker, Store, Txn};
use webhooks::{Webhook, types};

use crate::cluster::{Objects, SYSTEM};
use crate::serving::{Serving, patched};

/// A review with all that an API server sends.
pub(crate) fn review(operation: &str, namespace: &str, object: Value) -> Value {
    let (group, version) = object["apiVersion"].as_str().unwrap().rsplit_once('/').unwrap_or(("", "v1"));
    let kind = json!({"group": group, "version": version, "kind": object["kind"]});
    let plural = format!("{}s", object["kind"].as_str().unwrap().to_lowercase());
    let resource = json!({"group": group, "version": version, "resource": plural});
    let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
    let (object, old) = if operation == "DELETE" { (Value::Null, object) } else { (object, Value::Null) };
    json!({"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1", "request": {
        "uid": "705ab4f5-6393-11e8-b7cc-42010a800002", "kind": kind, "resource": resource, "requestKind": kind,
        "requestResource": resource, "name": name, "namespace": namespace, "operation": operation,
        "userInfo": {"username": "alice", "uid": "014fbff9a07c", "groups": ["system:authenticated"]},
        "object": object, "oldObject": old, "dryRun": false, "options": {"apiVersion": "meta.k8s.io/v1", "kind": "CreateOptions"}}})
}

fn timeout(idle: &str) -> Value {
    json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTimeout", "metadata": {"name": "slow", "namespace": "shop"},
        "spec": {"to": [{"targetRef": {"kind": "Mesh"}, "default": {"idleTimeout": idle}}]}})
}

fn pod(annotations: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"generateName": "web-", "namespace": "shop", "annotations": annotations},
        "spec": {"containers": [{"name": "web", "image": "web:1"}]}})
}

#[tokio::test]
async fn a_new_policy_gets_labels_and_an_owner_and_passes() {
    let serving = Serving::start(Objects::installed()).await;
    let mut written = timeout("1h");
    for webhook in [Webhook::Defaulter, Webhook::OwnerReference] {
        let review = review("CREATE", "shop", written);
        written = patched(&review, &serving.review(webhook.path(), &review).await);
    }
    let labels = &written["metadata"]["labels"];
    let owners = &written["metadata"]["ownerReferences"];
    assert_eq!((&labels["kuma.io/mesh"], &labels["kuma.io/origin"]), (&json!("default"), &json!("zone")));
    assert_eq!(owners[0]["uid"], "uid-of-default");
    let response = serving.review(Webhook::Validator.path(), &review("CREATE", "shop", written)).await;
    assert_eq!((&response["allowed"], &response["patch"]), (&json!(true), &Value::Null));
    serving.stop().await;
}

#[tokio::test]
async fn refusals_name_the_field_and_what_was_expected() {
    let serving = Serving::start(Objects::installed()).await;
    let dataplane = |mesh: &str| {
        json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Dataplane", "mesh": mesh, "metadata": {"name": "a"},
            "spec": {"networking": {"address": "10.0.0.1", "inbound": [{"port": 80}]}}})
    };
    let of =
        |kind: &str, name: &str| json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "metadata": {"name": name}});
    let secret =
        json!({"apiVersion": "v1", "kind": "Secret", "type": "system.kuma.io/secret", "metadata": {"name": "s"}});
    let mut claimed = pod(&json!({}));
    claimed["metadata"]["labels"] = json!({"kuma.io/workload": "web"});
    let mut elsewhere = pod(&json!({}));
    elsewhere["metadata"]["labels"] = json!({"kuma.io/mesh": "other"});
    for (webhook, operation, namespace, object, code, reason) in [
        (Webhook::Validator, "CREATE", "shop", timeout("-1h"), 422, "spec.to[0].default.idleTimeout: "),
        (Webhook::Validator, "UPDATE", SYSTEM, dataplane("gone"), 400, "meshes.kuma.io \"gone\" not found"),
        (Webhook::Validator, "DELETE", "", of("Mesh", "default"), 400, "there are still some dataplanes attached"),
        (Webhook::Validator, "DELETE", "", of("Zone", "east"), 400, "Zone CP is still connected"),
        (Webhook::OwnerReference, "CREATE", "shop", of("MeshRetry", "r"), 200, ""),
        (Webhook::SecretValidator, "CREATE", SYSTEM, secret, 422, "data.value: cannot be empty."),
        (Webhook::PodValidator, "CREATE", "shop", claimed, 403, "cannot manually set kuma.io/workload"),
        (Webhook::PodValidator, "CREATE", "shop", elsewhere, 403, "already contains dataplanes in mesh \"default\""),
        (
            Webhook::Injector,
            "CREATE",
            "shop",
            pod(&json!({"kuma.io/init-first": "maybe"})),
            500,
            "has wrong value \"maybe\"",
        ),
    ] {
        let response = serving.review(webhook.path(), &review(operation, namespace, object)).await;
        assert_eq!((&response["allowed"], &response["status"]["code"]), (&json!(code == 200), &json!(code)));
        let message = response["status"]["message"].as_str().unwrap_or_default();
        assert!(message.contains(reason), "{webhook:?}: {message}");
    }
    serving.stop().await;
}

#[tokio::test]
async fn pods_get_the_sidecar_that_their_annotations_ask_for() {
    let serving = Serving::start(Objects::installed()).await;
    let asked = review("CREATE", "shop", pod(&json!({"kuma.io/container-patches": "quiet"})));
    let pod = patched(&asked, &serving.review(Webhook::Injector.path(), &asked).await);
    let sidecar = &pod["spec"]["initContainers"][1];
    assert_eq!((&sidecar["name"], &sidecar["restartPolicy"]), (&json!("kuma-sidecar"), &json!("Always")));
    assert!(sidecar["args"].as_array().unwrap().contains(&json!("--quiet")), "{sidecar}");
    assert_eq!(pod["metadata"]["labels"]["kuma.io/mesh"], "default");
    let text = pod.to_string();
    assert!(text.contains("BEGIN CERTIFICATE") && !text.contains("PRIVATE KEY"), "{text}");

    let names: Vec<_> = (0..33).map(|n| format!("p{n}")).collect();
    let asked = review("CREATE", "shop", self::pod(&json!({"kuma.io/container-patches": names.join(",")})));
    let response = serving.review(Webhook::Injector.path(), &asked).await;
    assert!(response["status"]["message"].as_str().unwrap().ends_with("names 33 patches, the most are 32"));

    let asked =
        review("CREATE", "shop", self::pod(&json!({"kuma.io/container-patches": "absent,quiet,unread,absent"})));
    let response = serving.review(Webhook::Injector.path(), &asked).await;
    let message = response["status"]["message"].as_str().unwrap();
    assert!(response["allowed"] == false && message.contains("absent") && !message.contains("unread"), "{message}");

    let elsewhere = review("CREATE", "bank", pod);
    let response = serving.review(Webhook::Injector.path(), &elsewhere).await;
    assert_eq!((&response["allowed"], &response["patch"]), (&json!(true), &Value::Null));
    serving.stop().await;
}

#[tokio::test]
async fn quotas_are_followed_if_they_can_be_read() {
    let mut limited = pod(&json!({}));
    limited["spec"]["containers"][0]["resources"] = json!({"limits": {"cpu": "1"}});
    let asked = review("CREATE", "shop", limited);
    for (objects, limit) in
        [(Objects::installed(), json!("1000m")), (Objects::installed().without(types::RESOURCE_QUOTAS), Value::Null)]
    {
        let serving = Serving::start(objects).await;
        let pod = patched(&asked, &serving.review(Webhook::Injector.path(), &asked).await);
        assert_eq!(pod["spec"]["initContainers"][1]["resources"]["limits"]["cpu"], limit);
        serving.stop().await;
    }
}

#[tokio::test]
async fn the_objects_for_a_sidecar_are_not_read_for_a_pod_without_one() {
    let objects = Objects::installed();
    let requested = Arc::clone(&objects.requested);
    let serving = Serving::start(objects).await;
    let response = serving.review(Webhook::Injector.path(), &review("CREATE", "bank", pod(&json!({})))).await;
    assert_eq!((&response["allowed"], &response["patch"]), (&json!(true), &Value::Null));
    // The first two belong to the check that a namespace is in one mesh.
    assert_eq!(*requested.lock().unwrap(), [types::NAMESPACES, types::DATAPLANES, types::NAMESPACES]);
    serving.stop().await;
}

#[tokio::test]
async fn long_lists_in_annotations_are_not_read() {
    let serving = Serving::start(Objects::installed()).await;
    for (key, item, is_allowed) in [
        ("kuma.io/sidecar-env-vars", "a=;", false),
        ("traffic.kuma.io/exclude-outbound-ports", "1,", false),
        ("kuma.io/reachable-backends", "- a\n", false),
        ("k8s.v1.cni.cncf.io/networks", "[", false),
        ("example.org/list", "a,", true),
    ] {
        let asked = review("CREATE", "shop", pod(&json!({key: item.repeat(5000)})));
        let response = serving.review(Webhook::Injector.path(), &asked).await;
        assert_eq!(response["status"].to_string().contains("is too large"), !is_allowed, "{key}");
    }
    serving.stop().await;
}

#[tokio::test]
async fn what_cannot_be_read_is_named() {
    let serving = Serving::start(Objects::installed().without(types::MESHES)).await;
    let response = serving.review(Webhook::Injector.path(), &review("CREATE", "shop", pod(&json!({})))).await;
    assert_eq!(response["allowed"], false);
    assert_eq!(response["status"]["message"], "could not read meshes.kuma.io: forbidden: may not read it");
    serving.stop().await;
}

#[tokio::test]
async fn a_resource_leaves_room_for_its_next_review() {
    let serving = Serving::start(Objects::installed()).await;
    let mut large = timeout("1h");
    large["status"] = json!(vec![json!({}); 11_000]);
    large["metadata"]["annotations"] = json!({"a": "<".repeat(222_000)});
    for (operation, is_allowed) in [("CREATE", false), ("DELETE", true)] {
        let response = serving.review(Webhook::Validator.path(), &review(operation, "shop", large.clone())).await;
        assert_eq!(response["allowed"], is_allowed, "{response}");
    }
    serving.stop().await;
}

#[tokio::test]
async fn a_mesh_with_policies_of_users_is_deleted_only_with_the_annotation() {
    let settings = crate::serving::settings();
    let kind = model::registry::MESH_TIMEOUT;
    let store: Arc<dyn Store> = Arc::new(MemoryStore::new());
    let spec = kind.codec.admit(timeout("1h")["spec"].clone()).unwrap();
    store.commit(Txn::new().put(model::Key::new(kind, "shop", "slow.shop"), [].into(), spec)).await.unwrap();
    let control_plane = settings.admission.allowed_users[0].clone();
    let quotas = QuotaTracker::new(&settings.admission.site, Quota::default(), Quota::default());
    let webhooks = webhooks::Webhooks::new(settings, Arc::new(Objects::installed())).with_store(Some((quotas, store)));
    for (name, annotation, user, is_refused) in [
        ("shop", "false", "alice", true),
        ("shop", "true", "alice", false),
        ("shop", "false", &control_plane, false),
        ("empty", "false", "alice", false),
    ] {
        let metadata = json!({"name": name, "annotations": {"kuma.io/cascade-delete": annotation}});
        let mesh = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": metadata});
        let mut request = review("DELETE", "", mesh)["request"].take();
        request["userInfo"]["username"] = user.into();
        let refusal = webhooks.review(Webhook::Validator, &serde_json::from_value(request).unwrap()).await.err();
        let names_the_way = refusal.map(|refusal| refusal.to_string().contains("kubectl annotate mesh shop"));
        assert_eq!(names_the_way, is_refused.then_some(true), "{name} {annotation} {user}");
    }
}

#[tokio::test]
async fn a_namespace_at_its_quota_can_change_its_resources_but_add_none() {
    let settings = crate::serving::settings();
    let kind = model::registry::MESH_TIMEOUT;
    let store: Arc<dyn Store> = Arc::new(MemoryStore::new());
    let labels = [(model::labels::NAMESPACE.to_owned(), "shop".to_owned())].into();
    let spec = kind.codec.admit(timeout("1h")["spec"].clone()).unwrap();
    store.commit(Txn::new().put(model::Key::new(kind, "default", "slow.shop"), labels, spec)).await.unwrap();
    let one_object = Quota::new(|count| usize::from(count == "objects"));
    let quotas = QuotaTracker::new(&settings.admission.site, one_object, Quota::default());
    let webhooks = webhooks::Webhooks::new(settings, Arc::new(Objects::installed())).with_store(Some((quotas, store)));
    for (operation, namespace, name, is_refused) in [
        ("CREATE", "shop", "new", true),
        ("UPDATE", "shop", "slow", false),
        ("DELETE", "shop", "slow", false),
        ("CREATE", "bank", "new", false),
    ] {
        let mut policy = timeout("2h");
        policy["metadata"] = json!({"name": name, "namespace": namespace});
        let request = serde_json::from_value(review(operation, namespace, policy)["request"].take()).unwrap();
        let refusal = webhooks.review(Webhook::Validator, &request).await.err();
        let names_quota = refusal.as_ref().map(|refusal| refusal.to_string().contains("quotas.namespace.objects"));
        assert_eq!(names_quota, is_refused.then_some(true), "{operation} {namespace}: {refusal:?}");
    }
}

#[tokio::test]
async fn a_policy_in_a_namespace_without_proxies_gets_a_warning() {
    let settings = crate::serving::settings();
    let store = Arc::new(MemoryStore::new()) as Arc<dyn Store>;
    let quotas = QuotaTracker::new(&settings.admission.site, Quota::default(), Quota::default());
    let webhooks = webhooks::Webhooks::new(settings, Arc::new(Objects::installed())).with_store(Some((quotas, store)));
    let mut policy = timeout("1h");
    policy["metadata"]["labels"] = json!({"k8s.kuma.io/namespace": "shop", "kuma.io/policy-role": "consumer"});
    let request = serde_json::from_value(review("CREATE", "shop", policy)["request"].take()).unwrap();
    let warnings = webhooks.review(Webhook::Validator, &request).await.unwrap().warnings;
    assert_eq!(warnings, [r#"spec.targetRef selects no proxy in mesh "default" and namespace "shop": kind Mesh"#]);
}
