//! The program, beside a real API server.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::path::Path;

use http::Method;
use identity::client_tls::{Trust, client_config};
use identity::x509::{KeyAlgorithm, Purpose, generate_for_hosts};
use serde_json::{Value, json};
use test_cluster::TestCluster;
use tokio::process::{Child, Command};

/// What it reads of the cluster.
async fn prepare(cluster: &TestCluster) {
    cluster.install_definitions().await.unwrap();
    cluster.create_namespace("kuma-system", json!({})).await.unwrap();
    cluster.create_namespace("shop", json!({"kuma.io/sidecar-injection": "enabled"})).await.unwrap();
    let mesh = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": {"name": "default"}});
    let config_map = json!({"metadata": {"name": "kuma-transparent-proxy-config"},
        "data": {"config.yaml": "redirect: {dns: {enabled: true}}"}});
    for (path, object) in
        [("/apis/kuma.io/v1alpha1/meshes", mesh), ("/api/v1/namespaces/kuma-system/configmaps", config_map)]
    {
        cluster.request(Method::POST, path, &object).await.unwrap();
    }
}

fn start(cluster: &TestCluster, certificates: &Path, [port, diagnostics]: [u16; 2]) -> Child {
    Command::new(env!("CARGO_BIN_EXE_kuma-injector"))
        .arg("run")
        .env("KUBECONFIG", cluster.kubeconfig().unwrap())
        .env("KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_ADDRESS", "127.0.0.1")
        .env("KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT", port.to_string())
        .env("KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_CERT_DIR", certificates)
        .env("KUMA_RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_IMAGE", "mesh/kuma-dp:1")
        .env("KUMA_DIAGNOSTICS_SERVER_PORT", diagnostics.to_string())
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

#[tokio::test]
async fn pods_get_their_sidecar_from_a_program_of_its_own() {
    let Some(cluster) = TestCluster::start_or_skip().await else { return };
    prepare(&cluster).await;
    let hosts = ["localhost".to_owned()];
    let pair = generate_for_hosts(&hosts, Purpose::Server, KeyAlgorithm::P256, clock::now()).unwrap();
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("tls.crt"), &pair.certificate_pem).unwrap();
    std::fs::write(dir.path().join("tls.key"), &pair.key_pem).unwrap();
    let [port, diagnostics] = sandbox::free_ports().unwrap();
    let mut injector = start(&cluster, dir.path(), [port, diagnostics]);

    let tls = client_config(&Trust::Pem(pair.certificate_pem), None).unwrap();
    let client = reqwest::Client::builder().tls_backend_preconfigured(tls).no_proxy().build().unwrap();
    let diagnostics = format!("http://127.0.0.1:{diagnostics}");
    test_support::eventually("the injector is ready", async || {
        client.get(format!("{diagnostics}/ready")).send().await.is_ok_and(|answer| answer.status() == 200)
    })
    .await
    .unwrap();

    let pod = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {"containers": [{"name": "web"}]}});
    let review = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": {"uid": "1",
        "kind": {"group": "", "version": "v1", "kind": "Pod"}, "namespace": "shop", "operation": "CREATE", "object": pod}});
    let answer = client.post(format!("https://localhost:{port}/inject-sidecar")).json(&review).send().await.unwrap();
    let answer: Value = answer.json().await.unwrap();
    assert_eq!((&answer["response"]["allowed"], &answer["response"]["patchType"]), (&json!(true), &json!("JSONPatch")));
    let others = client.post(format!("https://localhost:{port}/validate-v1-pod")).json(&review).send().await.unwrap();
    assert_eq!(others.status(), 404, "it has no other webhooks");
    let metrics = client.get(format!("{diagnostics}/metrics")).send().await.unwrap().text().await.unwrap();
    let injected = metrics.lines().find_map(|line| line.strip_prefix("sidecar_injection_total{result=\"success\"} "));
    assert!(injected.is_some_and(|count| count != "0"), "{metrics}");

    let pid = nix::unistd::Pid::from_raw(injector.id().unwrap().cast_signed());
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM).unwrap();
    assert!(injector.wait().await.unwrap().success());
}
