//! A namespace with a server and a client that calls it all the time.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_support::until;

use crate::harness::{Cluster, has_condition};
use crate::workload::Tally;

/// The namespace.
pub(super) struct Shop<'a> {
    pub(super) cluster: &'a Cluster,
    /// The IP address of the client.
    pub(super) client: String,
}

impl<'a> Shop<'a> {
    /// Creates it, and waits until all of its Pods are ready.
    pub(super) async fn open(cluster: &'a Cluster) -> Result<Self> {
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": {"kuma.io/sidecar-injection": "enabled"}}});
        cluster.apply(&namespace.to_string()).await?;
        cluster.apply(include_str!("../../../manifests/shop.yaml")).await?;
        for name in ["server", "client"] {
            let path = format!("/apis/apps/v1/namespaces/shop/deployments/{name}");
            cluster.until("its Pods are ready", &path, |deployment| has_condition(deployment, "Available")).await?;
        }
        cluster.say("two Deployments with sidecars are available");
        let pods = cluster.get("/api/v1/namespaces/shop/pods?labelSelector=app%3Dclient").await?;
        let address = pods["items"][0]["status"]["podIP"].as_str().context("the client has no address")?;
        Ok(Self { cluster, client: address.to_owned() })
    }

    pub(super) async fn apply(&self, manifests: &str) -> Result<()> {
        self.cluster.apply(manifests).await
    }

    /// How the requests of the client went until now.
    pub(super) async fn tally(&self) -> Result<Tally> {
        Ok(reqwest::get(format!("http://{}:9000/", self.client)).await?.error_for_status()?.json().await?)
    }

    /// Waits until the tally is as wanted, and gives it.
    pub(super) async fn until(&self, what: &str, wanted: impl Fn(&Tally) -> bool) -> Result<Tally> {
        until(what, async || self.tally().await, wanted).await
    }

    /// Waits until a new permission holds on all connections. One that Envoy drains gets one more answer by the old rules.
    pub(super) async fn until_permitted(&self) -> Result<Tally> {
        self.until("50 answers in a row", |tally| tally.in_a_row >= 50).await
    }

    /// Waits for `count` further answers, and says how many requests failed since `before`.
    pub(super) async fn failed_since(&self, before: &Tally, count: u64) -> Result<String> {
        let now = self.tally().await?;
        let now = self.until("more answers", |tally| tally.answered >= now.answered + count).await?;
        let failed = now.failed - before.failed;
        let answered = now.answered - before.answered;
        ensure!(failed == 0, "{failed} of {} requests failed: {}", failed + answered, now.last_failure);
        Ok(format!("0 of {answered} requests failed"))
    }
}
