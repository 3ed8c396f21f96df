//! An API server that is down, throttles or fails stops no program, and does not go unnoticed.

use std::time::Duration;

use http::Method;
use sandbox::{Process, Sandbox, free_ports};
use serde_json::{Value, json};
use test_cluster::TestCluster;

use crate::throttle::{self, Throttle};
use crate::{MESHES, get, start_with, total};

const TIMEOUT: Duration = Duration::from_secs(120);

/// The variable for a kubeconfig in which one field has another value.
fn kubeconfig(cluster: &TestCluster, pointer: &str, value: Value) -> (&'static str, String) {
    let mut config: Value = serde_json::from_slice(&std::fs::read(cluster.kubeconfig().unwrap()).unwrap()).unwrap();
    *config.pointer_mut(pointer).unwrap() = value;
    let path = cluster.directory().join(pointer.replace('/', "-"));
    std::fs::write(&path, config.to_string()).unwrap();
    ("KUBECONFIG", path.display().to_string())
}

/// The status and text of a probe.
async fn probe(port: u16, path: &str) -> String {
    let Ok(answer) = get(format!("http://127.0.0.1:{port}{path}")).await else { return String::new() };
    format!("{} {}", answer.status(), answer.text().await.unwrap_or_default())
}

async fn until_readiness_says(process: &mut Process, port: u16, text: &str) {
    process.wait_until(text, TIMEOUT, async || probe(port, "/ready").await.contains(text)).await.unwrap();
    assert_eq!(probe(port, "/healthy").await, "200 OK ");
}

async fn kumactl(sandbox: &Sandbox, arguments: &[&str]) -> (bool, String) {
    let mut command = tokio::process::Command::new(sandbox.bin("kumactl"));
    let output = command.env("HOME", sandbox.dir()).args(arguments).output().await.unwrap();
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn start_injector(sandbox: &Sandbox, cluster: &TestCluster, kubeconfig: (&str, String), port: u16) -> Process {
    for (from, to) in [("server.crt", "tls.crt"), ("server.key", "tls.key")] {
        std::fs::copy(cluster.directory().join(from), sandbox.dir().join(to)).unwrap();
    }
    let variables = [
        kubeconfig,
        ("KUMA_DIAGNOSTICS_SERVER_PORT", port.to_string()),
        ("KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT", sandbox::free_port().unwrap().to_string()),
        ("KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_CERT_DIR", sandbox.dir().display().to_string()),
    ];
    Process::start("injector", &sandbox.bin("kuma-injector"), &["run"], &variables, sandbox.dir().join("injector.log"))
        .unwrap()
}

async fn wrong_credentials_are_fatal(sandbox: &Sandbox, cluster: &TestCluster) {
    for (pointer, value, remedy) in [
        ("/users/0/user/token", json!("wrong"), "refuses the credentials"),
        ("/clusters/0/cluster/certificate-authority-data", Value::Null, "correct its address or its CA"),
    ] {
        let (mut process, _) = start_with(sandbox, cluster, "wrong", &[kubeconfig(cluster, pointer, value)]);
        assert!(!process.ended(TIMEOUT).await.unwrap().success());
        assert!(process.log().contains(remedy), "{}", process.log_tail());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_slow_api_server_kills_nothing_and_fails_the_check() {
    let Some(cluster) = TestCluster::start_or_skip().await else { return };
    let sandbox = Sandbox::for_control_planes().unwrap();
    cluster.create_namespace("kuma-system", json!({})).await.unwrap();
    cluster.install_definitions().await.unwrap();
    wrong_credentials_are_fatal(&sandbox, &cluster).await;
    let (mut direct, api) = start_with(&sandbox, &cluster, "direct", &[]);
    direct.wait_until("it leads", TIMEOUT, async || total(&api, "/meshes").await == Some(1)).await.unwrap();

    let [proxy, of_replica, of_injector] = free_ports().unwrap();
    let proxied = kubeconfig(&cluster, "/clusters/0/cluster/server", format!("http://127.0.0.1:{proxy}").into());
    let variables = [
        proxied.clone(),
        ("KUMA_DIAGNOSTICS_SERVER_PORT", of_replica.to_string()),
        ("KUMA_RUNTIME_KUBERNETES_LEADER_ELECTION_LEASE_DURATION", "6s".to_owned()),
        ("KUMA_RUNTIME_KUBERNETES_LEADER_ELECTION_RENEW_DEADLINE", "4s".to_owned()),
    ];
    let (mut replica, own_api) = start_with(&sandbox, &cluster, "replica", &variables);
    let mut injector = start_injector(&sandbox, &cluster, proxied, of_injector);
    let mut both_say = async |text| {
        until_readiness_says(&mut replica, of_replica, text).await;
        until_readiness_says(&mut injector, of_injector, text).await;
    };
    both_say("waiting for the Kubernetes API server (last error: no connection").await;
    let throttle = throttle::start(&cluster, proxy, Throttle::Matching("/")).await;
    both_say("429 Too Many Requests").await;
    throttle.send_replace(Throttle::Flaky);
    both_say("200 OK").await;

    // The replica still writes its heartbeats, but misses changes. A check that asks the other one fails too.
    assert!(kumactl(&sandbox, &["config", "control-planes", "add", "--name=test", "--address", &api]).await.0);
    throttle.send_replace(Throttle::Matching("/meshes"));
    let faults = async || get(format!("{own_api}/faults")).await.unwrap().text().await.unwrap();
    let has_faults = async || faults().await.contains(&format!("{MESHES} for"));
    replica.wait_until("it reports the outage", TIMEOUT, has_faults).await.unwrap();
    let (is_green, report) = kumactl(&sandbox, &["check"]).await;
    assert!(!is_green && report.contains(&format!("could not watch {MESHES}")) && report.contains("429"), "{report}");
    until_readiness_says(&mut replica, of_replica, "200 OK").await;

    // Without the Lease there is no leader. With it, the replica catches up.
    throttle.send_replace(Throttle::Matching("/leases/"));
    direct.stop().await.unwrap();
    let mesh = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": {"name": "later"}});
    cluster.request(Method::POST, MESHES, &mesh).await.unwrap();
    replica.wait_until("it reports the Lease", TIMEOUT, async || faults().await.contains("no leader")).await.unwrap();
    throttle.send_replace(Throttle::Off);
    let has_recovered = async || {
        total(&own_api, "/meshes/later/meshretries").await == Some(1) && total(&own_api, "/faults").await == Some(0)
    };
    replica.wait_until("it leads", TIMEOUT, has_recovered).await.unwrap();
    assert!(replica.stop().await.unwrap().success() && injector.stop().await.unwrap().success());
}
