//! `/healthy`, `/ready` and `/metrics`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;
use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use kubernetes_client::KubernetesApi;
use metric_catalog::MetricRegistry;
use webhooks::WebhookServer;

/// A server of plain HTTP. It is ready once `is_serving` is set.
pub(crate) async fn bind(
    address: SocketAddr,
    metrics: MetricRegistry,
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
        .route("/metrics", get(async move || metrics.scrape().render(&[])));
    Ok(WebhookServer::bind_plain(address, router).await?)
}
