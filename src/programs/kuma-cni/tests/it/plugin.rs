//! `kuma-cni` in a network namespace, with Pods of a real API server. Without root or iptables this is skipped.

use std::fs::File;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use http::Method;
use nix::sched::{CloneFlags, setns};
use nix::unistd::{Uid, setfsuid};
use serde_json::{Value, json};
use test_cluster::TestCluster;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, Command};

/// What the plugin before this one gave the Pod.
const ADDRESS: &str = "10.9.0.2/24";

/// The network namespace of a Pod, as container runtimes make it.
struct PodNetwork(Child);

impl PodNetwork {
    /// `None` when this machine does not allow it; says why.
    async fn new() -> Option<Self> {
        let script = format!(
            "iptables --version && ip link set lo up && ip link add eth0 type veth peer name node && \
             ip addr add {ADDRESS} dev eth0 && ip link set eth0 up && ip link set node up && echo done && exec sleep 600"
        );
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", &script]).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
        let mut process = command.spawn().ok()?;
        let mut lines = BufReader::new(process.stdout.take()?).lines();
        while let Some(line) = lines.next_line().await.ok()? {
            if line == "done" {
                return Some(Self(process));
            }
        }
        test_support::skip("network namespaces need root, and the rules need iptables");
        None
    }

    fn path(&self) -> PathBuf {
        format!("/proc/{}/ns/net", self.0.id().unwrap()).into()
    }

    /// Whether a connection of the workload arrives at the proxy.
    fn is_redirected(&self) -> bool {
        let path = self.path();
        let connected = thread::spawn(move || {
            setns(File::open(path).unwrap(), CloneFlags::CLONE_NEWNET).unwrap();
            // Only the user of the sidecar may answer at this port.
            let workload = setfsuid(Uid::from_raw(5678));
            let _proxy = TcpListener::bind("127.0.0.1:15001").unwrap();
            setfsuid(workload);
            let other: SocketAddr = "10.9.0.7:80".parse().unwrap();
            TcpStream::connect_timeout(&other, Duration::from_secs(1)).is_ok()
        });
        connected.join().unwrap()
    }
}

/// The answer of the plugin to `ADD`, and whether it succeeded.
async fn add(kubeconfig: &Path, network: &PodNetwork, pod: &str) -> (bool, Value) {
    let config = json!({"cniVersion": "1.0.0", "name": "pods", "type": "kuma-cni", "log_level": "info",
        "prevResult": {"cniVersion": "1.0.0", "ips": [{"address": ADDRESS}]},
        "kubernetes": {"kubeconfig": kubeconfig, "exclude_namespaces": ["kube-system"]}});
    let mut plugin = Command::new(env!("CARGO_BIN_EXE_kuma-cni"))
        .env("CNI_COMMAND", "ADD")
        .env("CNI_NETNS", network.path())
        .env("CNI_ARGS", format!("IgnoreUnknown=1;K8S_POD_NAMESPACE=shop;K8S_POD_NAME={pod}"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    plugin.stdin.take().unwrap().write_all(config.to_string().as_bytes()).await.unwrap();
    let output = plugin.wait_with_output().await.unwrap();
    (output.status.success(), serde_json::from_slice(&output.stdout).unwrap())
}

#[tokio::test]
async fn traffic_of_pods_with_a_sidecar_is_redirected() {
    let Some(network) = PodNetwork::new().await else { return };
    let Some(cluster) = TestCluster::start_or_skip().await else { return };
    cluster.create_namespace("shop", json!({})).await.unwrap();
    let create = async |name: &str, container: &str, annotations: Value| {
        let pod = json!({"metadata": {"name": name, "annotations": annotations},
            "spec": {"containers": [{"name": container, "image": "x"}]}});
        cluster.request(Method::POST, "/api/v1/namespaces/shop/pods", &pod).await.unwrap();
    };
    create("plain", "web", json!({})).await;
    create("broken", "kuma-sidecar", json!({"kuma.io/sidecar-injected": "true"})).await;
    let settings = "kumaDPUser: 5678\ncniMode: true\nredirect: {dns: {enabled: true, captureAll: true}}\n";
    let injected = json!({"kuma.io/sidecar-injected": "true", "traffic.kuma.io/transparent-proxy-config": settings});
    create("web", "kuma-sidecar", injected).await;
    let kubeconfig = cluster.kubeconfig().unwrap();
    let passed_on = json!({"cniVersion": "1.0.0", "ips": [{"address": ADDRESS}]});

    assert_eq!(add(&kubeconfig, &network, "plain").await, (true, passed_on.clone()));
    assert!(!network.is_redirected());
    let (is_added, fault) = add(&kubeconfig, &network, "broken").await;
    assert!(!is_added && fault["code"] == 100, "{fault}");
    assert!(fault["msg"].as_str().unwrap().contains("is required for transparent proxy configuration"), "{fault}");
    // A runtime may repeat what it does not know the end of.
    for _ in 0..2 {
        assert_eq!(add(&kubeconfig, &network, "web").await, (true, passed_on.clone()));
        assert!(network.is_redirected());
    }
}
