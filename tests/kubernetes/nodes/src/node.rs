//! The servers of the cluster and its one node.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use http::Method;
use sandbox::Process;
use serde_json::{Value, json};
use test_cluster::TestCluster;

use crate::machine::ADDRESS;
use crate::tools::{run, run_with};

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
    /// Its API server.
    pub(crate) api: TestCluster,
    directory: PathBuf,
    _processes: Vec<Process>,
}

impl Node {
    /// Starts it, with programs and images from `directory`.
    ///
    /// # Errors
    /// When a part does not start; with the end of its log.
    pub(crate) async fn start(directory: &Path) -> Result<Self> {
        let api = TestCluster::start_at(directory.join("bin"), ADDRESS).await?;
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
                &format!("--node-ip={ADDRESS}"),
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
            ".:53 {{\n errors\n kubernetes cluster.local {{\n  kubeconfig {} test\n }}\n}}\n",
            kubeconfig.display()
        );
        let names = node.write("Corefile", &names)?;
        node.run("coredns", &["-conf", &names])?;
        node.until("the node is ready", &format!("/api/v1/nodes/{NAME}"), |node| is(node, "Ready")).await?;
        Ok(node)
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
        self.write("cni/pods.conflist", &network.to_string())?;
        let settings = format!(
            r#"version = 2
root = "{directory}/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.k8s.io/pause:3.10"
# A machine may forbid to lower the score of a process.
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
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
            run(&format!("ctr --address {CONTAINERD} --namespace k8s.io images import {}", image.display())).await?;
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
            "clusterDNS": [ADDRESS],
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

    /// Runs `kubectl` as the administrator, with `input`.
    ///
    /// # Errors
    /// When it fails; with what it says.
    pub(crate) async fn kubectl(&self, arguments: &[&str], input: &str) -> Result<String> {
        let config = format!("--kubeconfig={}/kubeconfig", self.directory.display());
        let arguments: Vec<_> = [config.as_str()].iter().chain(arguments).copied().collect();
        run_with(&self.directory.join("bin/kubectl"), &arguments, input).await
    }

    /// Runs `helm` as the administrator.
    ///
    /// # Errors
    /// When it fails; with what it says.
    pub(crate) async fn helm(&self, arguments: &[&str]) -> Result<String> {
        let config = format!("--kubeconfig={}/kubeconfig", self.directory.display());
        let arguments: Vec<_> = [config.as_str()].iter().chain(arguments).copied().collect();
        run_with(&self.directory.join("bin/helm"), &arguments, "").await
    }

    /// Waits until an object of the API server is as wanted, and gives it.
    ///
    /// # Errors
    /// When it is not in time; with what it is like.
    pub(crate) async fn until(&self, what: &str, path: &str, wanted: impl Fn(&Value) -> bool) -> Result<Value> {
        let mut looks = tokio::time::interval(Duration::from_millis(50));
        let deadline = tokio::time::Instant::now() + LIMIT;
        loop {
            looks.tick().await;
            let object = self.api.request(Method::GET, path, &Value::Null).await;
            if let Ok(object) = &object
                && wanted(object)
            {
                return Ok(object.clone());
            }
            if tokio::time::Instant::now() > deadline {
                anyhow::bail!("not in time: {what}; {path} is {object:#?}");
            }
        }
    }
}

/// Whether an object has a condition.
pub(crate) fn is(object: &Value, condition: &str) -> bool {
    let conditions = object["status"]["conditions"].as_array();
    conditions.into_iter().flatten().any(|found| found["type"] == condition && found["status"] == "True")
}
