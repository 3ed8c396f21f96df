//! What users see of the webhooks, through the API server.

use http::Method;
use serde_json::{Value, json};

use crate::installation::Installation;

const MESHES: &str = "/apis/kuma.io/v1alpha1/meshes";

fn namespace_path(namespace: &str, plural: &str) -> String {
    format!("/apis/kuma.io/v1alpha1/namespaces/{namespace}/{plural}")
}

fn pods_of(namespace: &str) -> String {
    format!("/api/v1/namespaces/{namespace}/pods")
}

fn timeout(idle: &str) -> Value {
    json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTimeout", "metadata": {"name": "slow"},
        "spec": {"to": [{"targetRef": {"kind": "Mesh"}, "default": {"idleTimeout": idle}}]}})
}

fn pod(name: &str, metadata: Value) -> Value {
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata,
        "spec": {"containers": [{"name": "web", "image": "web:1"}]}});
    pod["metadata"]["name"] = name.into();
    pod
}

#[tokio::test]
async fn resources_and_pods_pass_the_webhooks_of_an_installed_control_plane() {
    let Some(mut installation) = Installation::start().await else { return };
    let cluster = &installation.cluster;
    cluster.create_namespace("shop", json!({"kuma.io/sidecar-injection": "enabled"})).await.unwrap();
    cluster.create_namespace("bank", json!({})).await.unwrap();
    let post = async |path: &str, object: Value| installation.request(Method::POST, path, &object).await;

    // A mesh must exist before its policies and Pods do.
    let error = post(&namespace_path("shop", "meshtimeouts"), timeout("1h")).await.unwrap_err();
    assert!(error.contains("meshes.kuma.io \"default\" not found"), "{error}");
    let error = post(&pods_of("shop"), pod("early", json!({}))).await.unwrap_err();
    assert!(error.contains("meshes.kuma.io \"default\" not found"), "{error}");
    let mesh = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": {"name": "default"}});
    let mesh = post(MESHES, mesh).await.unwrap();

    // Defaults and owners, also in a namespace without the label.
    let policy = post(&namespace_path("bank", "meshtimeouts"), timeout("1h")).await.unwrap();
    let labels = &policy["metadata"]["labels"];
    let owner = &policy["metadata"]["ownerReferences"][0];
    assert_eq!((&labels["kuma.io/origin"], &labels["k8s.kuma.io/namespace"]), (&json!("zone"), &json!("bank")));
    assert_eq!((&owner["kind"], &owner["uid"]), (&json!("Mesh"), &mesh["metadata"]["uid"]));

    // Errors name the field and what was expected.
    let error = post(&namespace_path("shop", "meshtimeouts"), timeout("-1h")).await.unwrap_err();
    assert!(error.contains("spec.to[0].default.idleTimeout: "), "{error}");

    let mut too_new = timeout("1h");
    too_new["metadata"]["name"] = json!("too-new");
    assert!(post(&namespace_path("shop", "meshtimeouts"), too_new).await.unwrap_err().contains("upgrade all replicas"));

    // The API server does not prune unknown fields, and the successor of a removed value is named.
    for (field, value, expected) in [
        ("spec", json!({"to": [{"default": {"idelTimeout": "1s"}}]}), "spec.to[0].default.idelTimeout: unknown field"),
        ("spec", json!({"targetRef": {"kind": "MeshSubset"}}), "use kind Dataplane"),
        ("mesh", json!("other"), "use the label kuma.io/mesh"),
    ] {
        let mut policy = timeout("1h");
        policy[field] = value;
        let error = post(&namespace_path("shop", "meshtimeouts?fieldValidation=Ignore"), policy).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }

    // Sidecars.
    let injected = post(&pods_of("shop"), pod("web", json!({}))).await.unwrap();
    let names: Vec<_> = injected["spec"]["initContainers"].as_array().unwrap().iter().map(|c| &c["name"]).collect();
    assert_eq!(names, ["kuma-init", "kuma-sidecar"]);
    let env = injected["spec"]["initContainers"][1]["env"].as_array().unwrap();
    let ca = env.iter().find(|variable| variable["name"] == "KUMA_CONTROL_PLANE_CA_CERT").unwrap();
    assert!(ca["value"].as_str().unwrap().starts_with("-----BEGIN CERTIFICATE-----"));
    let wrong = pod("wrong", json!({"annotations": {"kuma.io/init-first": "maybe"}}));
    let error = post(&pods_of("shop"), wrong).await.unwrap_err();
    assert!(error.contains("annotation \"kuma.io/init-first\" has wrong value \"maybe\""), "{error}");
    let plain = post(&pods_of("bank"), pod("web", json!({}))).await.unwrap();
    assert_eq!(plain["spec"]["initContainers"], Value::Null);

    // A mesh in use stays.
    let error = installation.request(Method::DELETE, &format!("{MESHES}/default"), &Value::Null).await;
    assert!(error.is_ok(), "no Dataplane is in it: {error:?}");

    installation.stop_webhooks().await;
    without_a_control_plane(&installation).await;
}

/// Who needs no sidecar needs no control plane either.
async fn without_a_control_plane(installation: &Installation) {
    let post = async |path: &str, object: Value| installation.request(Method::POST, path, &object).await;
    let error = post(&pods_of("shop"), pod("late", json!({}))).await.unwrap_err();
    assert!(error.contains("failed calling webhook \"namespace-kuma-injector.kuma.io\""), "{error}");
    post(&pods_of("bank"), pod("late", json!({}))).await.unwrap();
    post(&pods_of("shop"), pod("late", json!({"labels": {"kuma.io/sidecar-injection": "disabled"}}))).await.unwrap();
    let change = json!({"metadata": {"labels": {"a": "b"}}});
    installation.request(Method::PATCH, &format!("{}/web", pods_of("shop")), &change).await.unwrap();
}
