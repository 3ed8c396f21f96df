//! `/healthy`, `/ready` and `/metrics`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use kubernetes_client::KubernetesApi;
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

/// A server of plain HTTP. It is ready once `is_serving` is set.
pub(crate) async fn bind(
    address: SocketAddr,
    metrics: PrometheusHandle,
    api: KubernetesApi,
    is_serving: Arc<AtomicBool>,
) -> Result<WebhookServer> {
    let ready = async move || {
        if is_serving.load(Ordering::Relaxed) {
            return (StatusCode::OK, String::new());
        }
        (StatusCode::SERVICE_UNAVAILABLE, format!("not serving: {}\n", api.waiting_message()))
    };
    let router = Router::new()
        .route("/healthy", get(async || ""))
        .route("/ready", get(ready))
        .route("/metrics", get(async move || metrics.render()));
    Ok(WebhookServer::bind_plain(address, router).await?)
}
