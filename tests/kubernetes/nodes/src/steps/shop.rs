//! A namespace with a server and a client that calls it all the time.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use http::Method;
use serde_json::{Value, json};

use crate::node::{Node, is};
use crate::story::Story;
use crate::workload::Tally;

/// How long something may take that takes seconds.
const LIMIT: Duration = Duration::from_secs(60);

/// The namespace.
pub(super) struct Shop<'a> {
    pub(super) node: &'a Node,
    client: String,
}

impl<'a> Shop<'a> {
    /// Creates it, and waits until all of its Pods are ready.
    pub(super) async fn open(node: &'a Node, story: &Story) -> Result<Self> {
        let namespace = json!({"metadata": {"name": "shop", "labels": {"kuma.io/sidecar-injection": "enabled"}}});
        node.api.request(Method::POST, "/api/v1/namespaces", &namespace).await?;
        apply(node, include_str!("../../manifests/shop.yaml")).await?;
        for name in ["server", "client"] {
            let path = format!("/apis/apps/v1/namespaces/shop/deployments/{name}");
            node.until("its Pods are ready", &path, |deployment| is(deployment, "Available")).await?;
        }
        story.say("two Deployments with sidecars are available");
        let pods = node
            .api
            .request(Method::GET, "/api/v1/namespaces/shop/pods?labelSelector=app%3Dclient", &Value::Null)
            .await?;
        let address = pods["items"][0]["status"]["podIP"].as_str().context("the client has no address")?;
        Ok(Self { node, client: format!("http://{address}:9000/") })
    }

    pub(super) async fn apply(&self, manifests: &str) -> Result<()> {
        apply(self.node, manifests).await
    }

    /// How the requests of the client went until now.
    pub(super) async fn tally(&self) -> Result<Tally> {
        Ok(reqwest::get(&self.client).await?.error_for_status()?.json().await?)
    }

    /// Waits until the tally is as wanted, and gives it.
    pub(super) async fn until(&self, what: &str, wanted: impl Fn(&Tally) -> bool) -> Result<Tally> {
        let deadline = tokio::time::Instant::now() + LIMIT;
        let mut looks = tokio::time::interval(Duration::from_millis(20));
        loop {
            looks.tick().await;
            let tally = self.tally().await?;
            if wanted(&tally) {
                return Ok(tally);
            }
            if tokio::time::Instant::now() > deadline {
                bail!("not in time: {what}; the client saw {tally:?}");
            }
        }
    }

    /// Waits until a new permission holds on all connections. One that Envoy drains gets one more answer by the old rules.
    pub(super) async fn until_permitted(&self) -> Result<Tally> {
        self.until("50 answers in a row", |tally| tally.in_a_row >= 50).await
    }

    /// Waits for `count` further answers, and says how many requests failed since `before`.
    pub(super) async fn failed_since(&self, before: &Tally, count: u64) -> Result<String> {
        let now = self.tally().await?;
        let now = self.until("more answers", |tally| tally.answered >= now.answered + count).await?;
        let (failed, answered) = (now.failed - before.failed, now.answered - before.answered);
        ensure!(failed == 0, "{failed} of {} requests failed: {}", failed + answered, now.last_failure);
        Ok(format!("0 of {answered} requests failed"))
    }
}

async fn apply(node: &Node, manifests: &str) -> Result<()> {
    node.kubectl(&["apply", "--filename=-"], manifests).await.map(drop)
}
