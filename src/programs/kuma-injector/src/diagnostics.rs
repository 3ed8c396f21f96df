//! `/healthy`, `/ready` and `/metrics`.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use axum::routing::get;
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use webhooks::WebhookServer;

/// Starts counting.
pub(crate) fn install_metrics() -> Result<PrometheusHandle> {
    PrometheusBuilder::new().install_recorder().context("metrics were started twice")
}

/// Adds samples to their histograms, for ever. Otherwise they would use memory until somebody requests the metrics.
pub(crate) async fn keep_histograms(metrics: PrometheusHandle) {
    let mut tick = tokio::time::interval(Duration::from_secs(10));
    loop {
        tick.tick().await;
        metrics.run_upkeep();
    }
}

/// A server of plain HTTP. It is bound after the webhook, so whoever reaches it knows that both are there.
pub(crate) async fn bind(address: SocketAddr, metrics: PrometheusHandle) -> Result<WebhookServer> {
    let router = Router::new()
        .route("/healthy", get(async || ""))
        .route("/ready", get(async || ""))
        .route("/metrics", get(async move || metrics.render()));
    Ok(WebhookServer::bind_plain(address, router).await?)
}
