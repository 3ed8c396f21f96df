//! The servers of the cluster and its one node.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use sandbox::Process;
use serde_json::{Value, json};
use test_cluster::TestCluster;

use super::machine;
use crate::harness::{Cluster, NODE_ADDRESS, has_condition, run};

/// The name of the node.
const NAME: &str = "node";

/// The addresses of Pods.
const PODS: &str = "10.244.0.0/16";

/// Where containerd listens.
const CONTAINERD: &str = "/run/containerd/containerd.sock";

/// How long something may take that takes seconds.
const LIMIT: Duration = Duration::from_secs(120);

/// A cluster with one node. It ends with this process.
pub(crate) struct Node {
    api: TestCluster,
    directory: PathBuf,
    _processes: Vec<Process>,
}

impl Node {
    /// Starts it, with programs and images from `directory`.
    ///
    /// # Errors
    /// When a part does not start; with the end of its log.
    pub(crate) async fn start(directory: &Path) -> Result<(Self, Cluster)> {
        machine::set_up(directory).await?;
        let api = TestCluster::start_at(directory.join("bin"), NODE_ADDRESS).await?;
        let kubeconfig = directory.join("kubeconfig");
        fs::copy(api.kubeconfig()?, &kubeconfig).context("could not write the kubeconfig")?;
        let mut node = Self { api, directory: directory.to_owned(), _processes: Vec::new() };
        node.start_runtime().await?;
        let keys = node.api.directory().display().to_string();
        let config = format!("--kubeconfig={}", kubeconfig.display());
        node.run(
            "kube-controller-manager",
            &[
                &config,
                &format!("--service-account-private-key-file={keys}/accounts.key"),
                &format!("--root-ca-file={keys}/ca.crt"),
                "--leader-elect=false",
                "--use-service-account-credentials",
                // A busy machine must not look like a lost node.
                "--node-monitor-grace-period=10m",
            ],
        )?;
        node.run("kube-scheduler", &[&config, "--leader-elect=false"])?;
        let settings = node.write("kubelet.json", &node.kubelet_settings().to_string())?;
        let name = format!("--hostname-override={NAME}");
        node.run(
            "kubelet",
            &[
                &config,
                &format!("--config={settings}"),
                &name,
                &format!("--node-ip={NODE_ADDRESS}"),
                &format!("--root-dir={}/kubelet", directory.display()),
            ],
        )?;
        node.run(
            "kube-proxy",
            &[
                &config,
                &name,
                "--proxy-mode=iptables",
                &format!("--cluster-cidr={PODS}"),
                // These settings are those of all machines here.
                "--conntrack-max-per-core=0",
                "--conntrack-tcp-timeout-established=0",
                "--conntrack-tcp-timeout-close-wait=0",
            ],
        )?;
        let names = format!(
            ".:53 {{\n errors\n kubernetes cluster.local in-addr.arpa {{\n  kubeconfig {} test\n }}\n}}\n",
            kubeconfig.display()
        );
        let names = node.write("Corefile", &names)?;
        node.run("coredns", &["-conf", &names])?;
        let cluster = Cluster::connect(directory).await?;
        cluster
            .until("the node is ready", &format!("/api/v1/nodes/{NAME}"), |node| has_condition(node, "Ready"))
            .await?;
        Ok((node, cluster))
    }

    /// Starts containerd and gives it the images.
    async fn start_runtime(&mut self) -> Result<()> {
        let directory = self.directory.display().to_string();
        let network = json!({
            "cniVersion": "0.4.0",
            "name": "pods",
            "plugins": [{
                "type": "bridge",
                "bridge": "pods0",
                "isDefaultGateway": true,
                "hairpinMode": true,
                "ipam": {"type": "host-local", "ranges": [[{"subnet": PODS}]]},
            }],
        });
        fs::create_dir(self.directory.join("cni")).context("could not make a directory")?;
        // Our plugin is installed beside the others, which must not change this machine.
        fs::create_dir(self.directory.join("cni-bin")).context("could not make a directory")?;
        for plugin in fs::read_dir("/usr/lib/cni")?.flatten() {
            std::os::unix::fs::symlink(plugin.path(), self.directory.join("cni-bin").join(plugin.file_name()))?;
        }
        self.write("cni/pods.conflist", &network.to_string())?;
        let settings = format!(
            r#"version = 2
root = "{directory}/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.k8s.io/pause:3.10"
# A machine may forbid to lower the score of a process.
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "{directory}/cni-bin"
conf_dir = "{directory}/cni"
"#
        );
        let settings = self.write("containerd.toml", &settings)?;
        let mut containerd = self.process("containerd", Path::new("/usr/bin/containerd"), &["--config", &settings])?;
        let answers = async || run(&format!("ctr --address {CONTAINERD} version")).await.is_ok();
        containerd.wait_until("it answers", LIMIT, answers).await?;
        self._processes.push(containerd);
        for image in fs::read_dir(self.directory.join("images")).context("could not list images")? {
            let image = image.context("could not list images")?.path();
            import_image(&image).await?;
        }
        Ok(())
    }

    fn kubelet_settings(&self) -> Value {
        let directory = self.directory.display();
        json!({
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "failCgroupV1": false,
            "failSwapOn": false,
            "cgroupDriver": "cgroupfs",
            "cgroupRoot": format!("/{}", self.directory.file_name().unwrap_or_default().display()),
            "containerRuntimeEndpoint": format!("unix://{CONTAINERD}"),
            "authentication": {"anonymous": {"enabled": true}, "webhook": {"enabled": false}},
            "authorization": {"mode": "AlwaysAllow"},
            "clusterDNS": [NODE_ADDRESS],
            "clusterDomain": "cluster.local",
            "resolvConf": "",
            "volumePluginDir": format!("{directory}/volume-plugins"),
            // The disk is that of the machine, however full it is.
            "evictionHard": {"nodefs.available": "0%", "imagefs.available": "0%", "nodefs.inodesFree": "0%"},
            "imageGCHighThresholdPercent": 100,
        })
    }

    fn run(&mut self, name: &str, arguments: &[&str]) -> Result<()> {
        let process = self.process(name, &self.directory.join("bin").join(name), arguments)?;
        self._processes.push(process);
        Ok(())
    }

    fn process(&self, name: &str, program: &Path, arguments: &[&str]) -> Result<Process> {
        Process::start(name, program, arguments, &[], self.directory.join(format!("{name}.log")))
    }

    /// Writes a file and gives its path.
    fn write(&self, name: &str, text: &str) -> Result<String> {
        let path = self.directory.join(name);
        fs::write(&path, text).with_context(|| format!("could not write {name}"))?;
        Ok(path.display().to_string())
    }
}

/// Makes the image in an archive available to Pods.
pub(crate) async fn import_image(archive: &Path) -> Result<()> {
    run(&format!("ctr --address {CONTAINERD} --namespace k8s.io images import {}", archive.display())).await.map(drop)
}
