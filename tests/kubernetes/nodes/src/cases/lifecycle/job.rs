//! A Job whose Pod has a sidecar.

use anyhow::{Result, ensure};

use super::shop::Shop;
use crate::harness::has_condition;

/// It calls the server, and is complete when its own container is.
pub(super) async fn job(shop: &Shop<'_>) -> Result<()> {
    shop.apply(include_str!("../../../manifests/job.yaml")).await?;
    let path = "/apis/batch/v1/namespaces/shop/jobs/order";
    let job = shop
        .cluster
        .until("the Job is done", path, |job| has_condition(job, "Complete") || has_condition(job, "Failed"))
        .await?;
    let log = shop.cluster.kubectl(&["--namespace=shop", "logs", "job/order"], "").await?;
    ensure!(has_condition(&job, "Complete"), "the Job failed: {log}");
    shop.cluster.say(format!("a Job with a sidecar is complete; it got {:?}", log.trim()));
    let dataplanes = "/apis/kuma.io/v1alpha1/namespaces/shop/dataplanes";
    let is_gone = |list: &serde_json::Value| {
        let names = list["items"].as_array().into_iter().flatten().filter_map(|item| item["metadata"]["name"].as_str());
        list["items"].is_array() && !names.into_iter().any(|name| name.starts_with("order-"))
    };
    shop.cluster.until("its Dataplane is gone", dataplanes, is_gone).await.map(drop)
}
