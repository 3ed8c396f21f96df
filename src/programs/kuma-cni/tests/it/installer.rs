//! `install-cni` on the directories of a node.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::eventually;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

/// The directories of a node, and those that Kubernetes gives to a Pod.
struct NodeDirectories(TempDir);

impl NodeDirectories {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        for directory in ["net.d", "bin"] {
            fs::create_dir(dir.path().join(directory)).unwrap();
        }
        for (file, text) in [("plugin", "program"), ("ca.crt", "authority"), ("token", "first\n")] {
            fs::write(dir.path().join(file), text).unwrap();
        }
        Self(dir)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn config(&self, name: &str) -> Value {
        fs::read(self.path("net.d").join(name)).map(|text| serde_json::from_slice(&text).unwrap()).unwrap_or_default()
    }

    fn command(&self) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_install-cni"));
        let flag = |name: &str, path: &str| format!("--{name}={}", self.path(path).display());
        command
            .args([flag("plugin", "plugin"), flag("plugin-dirs", "bin"), flag("ready-file", "ready")])
            .args([flag("net-dir", "net.d"), flag("ca-file", "ca.crt"), flag("token-file", "token")])
            .env(
                "CNI_NETWORK_CONFIG",
                r#"{"type": "kuma-cni", "kubernetes": {"kubeconfig": "__KUBECONFIG_FILEPATH__"}}"#,
            )
            .env("KUBERNETES_SERVICE_HOST", "10.96.0.1")
            .env("REFRESH_SA_TOKEN_INTERVAL", "1")
            .kill_on_drop(true);
        command
    }

    async fn is_ready(&self) -> bool {
        self.command().arg("--is-ready").status().await.unwrap().success()
    }
}

async fn stop(mut installer: Child) -> ExitStatus {
    kill(Pid::from_raw(installer.id().unwrap().try_into().unwrap()), Signal::SIGTERM).unwrap();
    installer.wait().await.unwrap()
}

fn is_empty(directory: &Path) -> bool {
    fs::read_dir(directory).unwrap().next().is_none()
}

#[tokio::test]
async fn the_plugin_follows_those_of_the_cluster_whatever_others_write() {
    let node = NodeDirectories::new();
    let installer = node.command().spawn().unwrap();
    // Nobody may wait for a plugin on a node that has no network yet.
    eventually("the plugin is copied", async || node.path("bin/kuma-cni").exists()).await.unwrap();
    assert!(!node.is_ready().await);

    let flannel = json!({"name": "cbr0", "cniVersion": "0.3.1", "type": "flannel"});
    let own = json!({"type": "kuma-cni", "kubernetes": {"kubeconfig": "/etc/cni/net.d/ZZZ-kuma-cni-kubeconfig"}});
    let expected = json!({"name": "cbr0", "cniVersion": "0.3.1", "plugins": [flannel, own]});
    for _ in 0..2 {
        // As its own installer does, also later.
        let private = tempfile::NamedTempFile::new_in(node.path("net.d")).unwrap();
        fs::write(&private, flannel.to_string()).unwrap();
        private.persist(node.path("net.d/10-flannel.conf")).unwrap();
        eventually("the runtime calls the plugin", async || {
            node.config("10-flannel.conflist") == expected && !node.path("net.d/10-flannel.conf").exists()
        })
        .await
        .unwrap();
    }
    eventually("Pods may start", async || node.is_ready().await).await.unwrap();
    let kubeconfig = node.config("ZZZ-kuma-cni-kubeconfig");
    assert_eq!(kubeconfig["clusters"][0]["cluster"]["server"], "https://10.96.0.1:443");
    assert_eq!(kubeconfig["users"][0]["user"]["token"], "first");
    fs::write(node.path("token"), "second\n").unwrap();
    eventually("the token is renewed", async || {
        node.config("ZZZ-kuma-cni-kubeconfig")["users"][0]["user"]["token"] == "second"
    })
    .await
    .unwrap();

    assert!(stop(installer).await.success());
    assert!(!node.is_ready().await && is_empty(&node.path("bin")));
    assert_eq!(node.config("10-flannel.conflist")["plugins"], json!([flannel]));
    assert_eq!(fs::metadata(node.path("net.d/10-flannel.conflist")).unwrap().mode() & 0o777, 0o600);
    assert!(!node.path("net.d/ZZZ-kuma-cni-kubeconfig").exists());
}

#[tokio::test]
async fn the_plugin_has_a_network_of_its_own_for_multus() {
    let node = NodeDirectories::new();
    let mut command = node.command();
    command.env("CHAINED_CNI_PLUGIN", "false").env("CNI_CONF_NAME", "kuma-cni.conf");
    let installer = command.spawn().unwrap();
    eventually("Pods may start", async || node.is_ready().await).await.unwrap();
    assert_eq!(node.config("kuma-cni.conf")["type"], "kuma-cni");
    assert!(stop(installer).await.success());
    assert!(is_empty(&node.path("net.d")));
}

#[tokio::test]
async fn the_plugin_logs_to_its_installer_and_not_to_a_process_of_that_name() {
    let node = NodeDirectories::new();
    let mut impostor = Command::new("cat");
    impostor.arg0("/install-cni").stdin(Stdio::piped()).stderr(fs::File::create(node.path("victim")).unwrap());
    let _impostor = impostor.kill_on_drop(true).spawn().unwrap();
    let mut installer = node.command().env("REFRESH_SA_TOKEN_INTERVAL", "3600").stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(installer.stderr.take().unwrap()).lines();
    let mut logged = async |text: &str| {
        let found = async { while !lines.next_line().await.unwrap().unwrap().contains(text) {} };
        tokio::time::timeout(std::time::Duration::from_secs(60), found).await.expect(text);
    };
    logged("waiting for the network").await;

    // The plugin fails, because the kubeconfig cannot be read.
    let kubeconfig = node.path("net.d/ZZZ-kuma-cni-kubeconfig");
    fs::write(&kubeconfig, "[").unwrap();
    let config = json!({"cniVersion": "1.0.0", "log_level": "info", "kubernetes": {"kubeconfig": kubeconfig}});
    fs::write(node.path("request"), config.to_string()).unwrap();
    let mut plugin = Command::new(env!("CARGO_BIN_EXE_kuma-cni"));
    plugin.env("CNI_COMMAND", "ADD").env("CNI_NETNS", "none").env("CNI_ARGS", "K8S_POD_NAMESPACE=a;K8S_POD_NAME=b");
    plugin.stdin(fs::File::open(node.path("request")).unwrap()).output().await.unwrap();
    assert_eq!(fs::read_to_string(node.path("victim")).unwrap(), "");
    logged("the Pod cannot start").await;
}
