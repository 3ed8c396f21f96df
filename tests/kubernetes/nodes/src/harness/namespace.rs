//! The namespace of one run of a case, and what the case observes in it.

use std::cell::RefCell;
use std::fmt::Display;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_support::until;

use super::cluster::{Cluster, has_condition};
use super::load::Load;

/// Marks the namespaces that are deleted together.
const RUN_LABEL: &str = "test.kuma.io/run";

/// One result of a case.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Observation {
    pub(super) what: String,
    pub(super) seen: String,
}

/// A namespace. Methods that take a `pod` also take `deployment/NAME`, and use its container `app`.
pub(crate) struct Namespace {
    pub(crate) cluster: Cluster,
    pub(crate) name: String,
    /// Whether it was created with the label that injects sidecars.
    pub(crate) has_sidecars: bool,
    observations: RefCell<Vec<Observation>>,
    unexpected: RefCell<Vec<String>>,
}

impl Namespace {
    /// Creates a namespace whose name starts with `prefix`.
    pub(crate) async fn create(cluster: &Cluster, prefix: &str, has_sidecars: bool) -> Result<Self> {
        let name = format!("{prefix}-{}{}", if has_sidecars { "mesh" } else { "plain" }, std::process::id());
        Self::create_for_run(cluster, &name, name.clone(), has_sidecars).await
    }

    /// Creates the namespace `name` with sidecars, for the commands of the manual.
    pub(crate) async fn create_exactly(cluster: &Cluster, name: &str) -> Result<Self> {
        Self::create_for_run(cluster, name, name.to_owned(), true).await
    }

    /// Creates one more namespace, which is deleted with this one. Observations are recorded on `self` only.
    pub(crate) async fn sibling(&self, suffix: &str, has_sidecars: bool) -> Result<Self> {
        Self::create_for_run(&self.cluster, &self.name, format!("{}-{suffix}", self.name), has_sidecars).await
    }

    async fn create_for_run(cluster: &Cluster, run: &str, name: String, has_sidecars: bool) -> Result<Self> {
        let mut labels = json!({RUN_LABEL: run});
        if has_sidecars {
            labels["kuma.io/sidecar-injection"] = "enabled".into();
        }
        let object = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}});
        cluster.apply(&object.to_string()).await?;
        let account = format!("/api/v1/namespaces/{name}/serviceaccounts/default");
        cluster.until("the default service account", &account, |_| true).await?;
        let (observations, unexpected) = Default::default();
        Ok(Self { cluster: cluster.clone(), name, has_sidecars, observations, unexpected })
    }

    /// Runs `kubectl` in this namespace.
    pub(crate) async fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        self.cluster.kubectl(&[&["--namespace", &self.name], arguments].concat(), "").await
    }

    /// Applies objects in this namespace.
    pub(crate) async fn apply(&self, objects: &[Value]) -> Result<()> {
        self.apply_yaml(&json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string()).await
    }

    /// Applies manifests in this namespace. `$NAMESPACE` in them stands for its name.
    pub(crate) async fn apply_yaml(&self, manifests: &str) -> Result<()> {
        let arguments = ["--namespace", &self.name, "apply", "--server-side", "--force-conflicts", "--filename=-"];
        self.cluster.kubectl(&arguments, &manifests.replace("$NAMESPACE", &self.name)).await.map(drop)
    }

    /// Waits until a Pod is as wanted, and returns it.
    pub(crate) async fn until_pod(&self, name: &str, what: &str, wanted: impl Fn(&Value) -> bool) -> Result<Value> {
        let path = format!("/api/v1/namespaces/{}/pods/{name}", self.name);
        self.cluster.until(&format!("Pod {name} {what}"), &path, wanted).await
    }

    /// Waits until Pods are ready. Fails if one should have a sidecar and has none, since nothing would be compared.
    pub(crate) async fn ready(&self, pods: &[&str]) -> Result<()> {
        for name in pods {
            let pod = self.until_pod(name, "is ready", |pod| has_condition(pod, "Ready")).await?;
            let opts_out = pod["metadata"]["labels"]["kuma.io/sidecar-injection"] == "disabled";
            let is_injected = pod["metadata"]["annotations"]["kuma.io/sidecar-injected"] == "true";
            ensure!(is_injected || opts_out || !self.has_sidecars, "Pod {name} has no sidecar");
        }
        Ok(())
    }

    /// Waits for the rollout of `deployment/NAME` or `statefulset/NAME`.
    pub(crate) async fn rolled_out(&self, workload: &str) -> Result<()> {
        self.kubectl(&["rollout", "status", workload, "--timeout=180s"]).await.map(drop)
    }

    /// The IP address of a Pod, once it has one.
    pub(crate) async fn address(&self, name: &str) -> Result<String> {
        let pod = self.until_pod(name, "has an address", |pod| pod["status"]["podIP"].is_string()).await?;
        pod["status"]["podIP"].as_str().map(str::to_owned).context("the Pod has no address")
    }

    /// Waits for an event about an object, and returns its message.
    pub(crate) async fn until_event(&self, object: &str, reason: &str) -> Result<String> {
        let selector = format!("involvedObject.name%3D{object},reason%3D{reason}");
        let path = format!("/api/v1/namespaces/{}/events?fieldSelector={selector}", self.name);
        let events = self.cluster.until(reason, &path, |events| events["items"][0].is_object()).await?;
        Ok(events["items"][0]["message"].as_str().unwrap_or_default().to_owned())
    }

    /// Runs a shell script in a Pod, and returns its trimmed output. Fails if the script does.
    pub(crate) async fn sh(&self, pod: &str, script: &str) -> Result<String> {
        Ok(self.kubectl(&["exec", pod, "--container=app", "--", "sh", "-c", script]).await?.trim().to_owned())
    }

    /// Runs `curl ARGUMENTS` in a Pod. Returns `STATUS BODY`, or `000` if there is no response.
    pub(crate) async fn curl(&self, pod: &str, arguments: &str) -> Result<String> {
        let output = self.sh(pod, &format!("curl -s --max-time 25 -w ' %{{http_code}}' {arguments}; true")).await?;
        Ok(output.rsplit_once(' ').map_or(output.clone(), |(body, status)| format!("{status} {}", body.trim())))
    }

    /// Repeats [`Self::curl`] until its result starts with `wanted`.
    pub(crate) async fn curl_until(&self, pod: &str, arguments: &str, wanted: &str) -> Result<String> {
        let what = format!("{wanted} from {arguments}");
        until(&what, async || self.curl(pod, arguments).await, |seen| seen.starts_with(wanted)).await
    }

    /// Starts continuous requests from a Pod. `arguments` are `[--post] [--keep-alive] URL`.
    pub(crate) async fn load(&self, pod: &str, arguments: &str) -> Result<Load> {
        Load::start(&self.name, pod, arguments).await
    }

    /// Records a result that must be the same without and with sidecars.
    pub(crate) fn observe(&self, what: &str, seen: impl Display) {
        let seen = seen.to_string().replace(&self.name, "$NAMESPACE");
        if self.has_sidecars {
            self.cluster.say(format!("  {what}: {seen:.200}"));
        }
        self.observations.borrow_mut().push(Observation { what: what.to_owned(), seen });
    }

    /// Like [`Self::observe`], and fails the case at its end unless the result is `wanted`. So two failures are not equal.
    pub(crate) fn expect(&self, what: &str, seen: impl Display, wanted: impl Display) {
        let seen = seen.to_string();
        let wanted = wanted.to_string();
        if seen != wanted {
            self.unexpected.borrow_mut().push(format!("{what}: {seen:?} instead of {wanted:?}"));
        }
        self.observe(what, seen);
    }

    pub(super) fn into_observations(self) -> Result<Vec<Observation>> {
        let unexpected = self.unexpected.into_inner();
        ensure!(unexpected.is_empty(), "unexpected results\n  {}", unexpected.join("\n  "));
        Ok(self.observations.into_inner())
    }

    /// Prints Pods and warnings, to explain a failure.
    pub(super) async fn describe(&self) {
        for arguments in [["get", "pods", "--output=wide"], ["get", "events", "--field-selector=type=Warning"]] {
            println!("{:.4000}", self.kubectl(&arguments).await.unwrap_or_default());
        }
    }

    pub(super) async fn delete(&self) -> Result<()> {
        let selector = format!("--selector={RUN_LABEL}={}", self.name);
        self.cluster.kubectl(&["delete", "namespaces", &selector, "--wait=false"], "").await.map(drop)
    }
}
