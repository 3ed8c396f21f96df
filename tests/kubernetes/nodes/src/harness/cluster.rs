//! The administrator's access to a running cluster.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use kube::config::{KubeConfigOptions, Kubeconfig};
use serde_json::Value;
use test_support::until;
use tokio::time::Instant;

use super::commands::{run, run_with};
use super::nodes::NODES;

/// Inside a cluster, this variable names its directory.
pub(crate) const CLUSTER_VARIABLE: &str = "KUMA_TEST_CLUSTER";

/// The cluster in whose Linux namespaces this process runs. `KUBECONFIG` and `PATH` are set for it.
#[derive(Clone)]
pub(crate) struct Cluster {
    /// Has its programs, settings and logs.
    pub(crate) directory: PathBuf,
    client: kube::Client,
    started: Instant,
}

impl Cluster {
    pub(crate) async fn connect(directory: &Path) -> Result<Self> {
        let kubeconfig = Kubeconfig::read_from(directory.join("kubeconfig"))?;
        let config = kube::Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
        Ok(Self { directory: directory.to_owned(), client: config.try_into()?, started: Instant::now() })
    }

    /// Prints progress, with the time.
    pub(crate) fn say(&self, what: impl Display) {
        println!("{:>6.1} s  {what}", self.started.elapsed().as_secs_f64());
    }

    /// Runs `kubectl` with `input`, and returns its output.
    pub(crate) async fn kubectl(&self, arguments: &[&str], input: &str) -> Result<String> {
        run_with(&self.directory.join("bin/kubectl"), arguments, input).await
    }

    /// Runs `helm`, and returns its output.
    pub(crate) async fn helm(&self, arguments: &[&str]) -> Result<String> {
        run_with(&self.directory.join("bin/helm"), arguments, "").await
    }

    /// Runs a shell script on all nodes at the same time.
    pub(crate) async fn on_all_nodes(&self, script: &str) -> Result<Vec<String>> {
        futures::future::try_join_all(NODES.iter().map(|node| node.sh(&self.directory, script))).await
    }

    /// Makes the image in an archive available to Pods. A node unpacks it for its first container.
    pub(crate) async fn import_image(&self, archive: &Path) -> Result<()> {
        self.on_all_nodes(&format!("ctr --namespace k8s.io images import --no-unpack {}", archive.display()))
            .await
            .map(drop)
    }

    /// Applies YAML or JSON.
    pub(crate) async fn apply(&self, manifests: &str) -> Result<()> {
        self.kubectl(&["apply", "--server-side", "--force-conflicts", "--filename=-"], manifests).await.map(drop)
    }

    /// Reads an object or a list, such as `/api/v1/nodes`.
    pub(crate) async fn get(&self, path: &str) -> Result<Value> {
        Ok(self.client.request(http::Request::get(path).body(Vec::new())?).await?)
    }

    /// Deletes an object, without waiting for it.
    pub(crate) async fn delete(&self, path: &str) -> Result<()> {
        self.client.request_text(http::Request::delete(path).body(Vec::new())?).await?;
        Ok(())
    }

    /// Waits until an object or a list is as wanted, and returns it.
    pub(crate) async fn until(&self, what: &str, path: &str, wanted: impl Fn(&Value) -> bool) -> Result<Value> {
        let mut object = Value::Null;
        let read = async || {
            object = self.get(path).await?;
            ensure!(wanted(&object), "{}", object.get("status").unwrap_or(&object));
            Ok(())
        };
        until(what, read, |()| true).await?;
        Ok(object)
    }

    /// `kumactl install control-plane FLAGS | kubectl apply`, and waits for the rollout. The mesh has no mTLS until
    /// [`Self::enable_mtls`].
    pub(crate) async fn install(&self, flags: &[&str]) -> Result<()> {
        let plaintext = "--env-var=KUMA_DEFAULTS_PLAINTEXT_MESHES=true";
        let arguments = [&["install", "control-plane", plaintext], flags].concat();
        self.apply(&run_with(&program("kumactl")?, &arguments, "").await?).await?;
        run("kubectl --namespace=kuma-system rollout status deployment/kuma-control-plane --timeout=180s").await?;
        self.say("the control plane is available");
        Ok(())
    }

    /// Switches strict mTLS on in the mesh `default`, and lets all its workloads call each other.
    pub(crate) async fn enable_mtls(&self) -> Result<()> {
        let manifests = [include_str!("../../manifests/allow-all.yaml"), include_str!("../../manifests/identity.yaml")];
        // kube-proxy routes to the webhooks a moment after their Pod is ready.
        until("the policies are accepted", async || self.apply(&manifests.join("---\n")).await, |()| true).await
    }
}

/// A program of the project, such as `kumactl`.
pub(crate) fn program(name: &str) -> Result<PathBuf> {
    Ok(std::env::current_exe().context("could not find this executable")?.with_file_name(name))
}

/// Whether a condition of an object is true.
pub(crate) fn has_condition(object: &Value, condition: &str) -> bool {
    let conditions = object["status"]["conditions"].as_array();
    conditions.into_iter().flatten().any(|found| found["type"] == condition && found["status"] == "True")
}
