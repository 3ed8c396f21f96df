//! The server that Envoy hands scrapes to, on a Unix socket of the work directory.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Uri, header};
use machine::files;
use tokio_util::sync::CancellationToken;

use super::Scraper;
use super::shared_scrapes::SharedScrapes;

/// Prometheus' text format.
const MEDIA_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores";
/// The path that listeners of MeshMetric ask for.
const MESH_METRIC: &str = "/meshmetric";

/// Serves metrics until `stop`.
///
/// # Errors
/// When the socket cannot be made.
pub(crate) async fn serve(scraper: Arc<Scraper>, socket: &Path, stop: CancellationToken) -> Result<()> {
    let listener = files::listen(socket)?;
    let app = Router::new().fallback(answer).with_state((scraper, SharedScrapes::default()));
    axum::serve(listener, app).with_graceful_shutdown(stop.cancelled_owned()).await.context("the metrics server failed")
}

async fn answer(State((scraper, scrapes)): State<(Arc<Scraper>, SharedScrapes)>, uri: Uri) -> (HeaderMap, Body) {
    let body = if uri.path().starts_with(MESH_METRIC) {
        Body::from_stream(scrapes.get(async move { scraper.metrics().await }).await)
    } else {
        scraper.scrape_proxy(uri.query().unwrap_or_default()).await.into()
    };
    let headers = HeaderMap::from_iter([(header::CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE))]);
    (headers, body)
}
