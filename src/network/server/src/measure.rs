//! Metrics of HTTP and gRPC requests, and ways to record metrics that several servers share.

use std::sync::Arc;

use axum::Router;
use axum::body::HttpBody;
use axum::extract::{MatchedPath, Request};
use axum::middleware::{Next, from_fn, map_request};
use axum::response::Response;
use http::Method;
use metrics::Gauge;
use tokio::time::Instant;
use tracing::Instrument;
use tracing::field::Empty;

/// The time since `start`, for the histograms that Kuma serves in milliseconds.
pub fn elapsed_ms(start: Instant) -> f64 {
    start.elapsed().as_secs_f64() * 1000.0
}

/// Adds 1 to a gauge until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct GaugeGuard(Gauge);

impl GaugeGuard {
    /// Increments the gauge.
    pub fn new(gauge: Gauge) -> Self {
        gauge.increment(1.0);
        Self(gauge)
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.0.decrement(1.0);
    }
}

/// An extension of a response: the template of its route, for the label `handler`.
#[derive(Clone, Debug)]
pub struct RouteTemplate(pub Arc<str>);

/// The names of the metrics of one HTTP server.
#[derive(Clone, Copy, Debug)]
pub struct HttpMetrics {
    duration: &'static str,
    size: &'static str,
    inflight: &'static str,
}

impl HttpMetrics {
    /// The REST API.
    pub const API: Self = Self {
        duration: "api_server_http_request_duration_seconds",
        size: "api_server_http_response_size_bytes",
        inflight: "api_server_http_requests_inflight",
    };
    /// The server for proxies.
    pub const PROXIES: Self = Self {
        duration: "dp_server_http_request_duration_seconds",
        size: "dp_server_http_response_size_bytes",
        inflight: "dp_server_http_requests_inflight",
    };
    /// The service discovery for Prometheus.
    pub const MADS: Self = Self {
        duration: "mads_server_http_request_duration_seconds",
        size: "mads_server_http_response_size_bytes",
        inflight: "mads_server_http_requests_inflight",
    };

    /// Measures one request. `method` is from [`method_label`].
    pub async fn measure(self, method: &'static str, answer: impl Future<Output = Response>) -> Response {
        let started = Instant::now();
        let _inflight = GaugeGuard::new(metrics::gauge!(self.inflight));
        let response = answer.await;
        let handler = response.extensions().get::<RouteTemplate>().map(|route| route.0.to_string()).unwrap_or_default();
        let labels =
            [("handler", handler), ("method", method.to_owned()), ("code", response.status().as_str().to_owned())];
        metrics::histogram!(self.duration, &labels).record(started.elapsed());
        if let Some(bytes) = response.body().size_hint().exact() {
            metrics::histogram!(self.size, &labels).record(bytes as f64);
        }
        response
    }

    /// Measures all requests of a router, and runs each in the span `http`. A handler may record `mesh` and `dataplane`
    /// in that span.
    pub fn measure_all(self, router: Router) -> Router {
        router.layer(from_fn(move |request: Request, next: Next| {
            let method = method_label(request.method());
            let route = RouteTemplate(matched_path(&request).into());
            let span = tracing::info_span!("http", method, route = &*route.0, mesh = Empty, dataplane = Empty);
            let answer = async move {
                let mut response = next.run(request).await;
                tracing::debug!(status = response.status().as_u16(), "answered");
                response.extensions_mut().insert(route);
                response
            };
            self.measure(method, answer.instrument(span))
        }))
    }
}

/// Counts the calls of the gRPC services of a router. Their methods are no label, because clients can make them up.
pub fn count_grpc_calls(services: Router) -> Router {
    services.layer(map_request(|request: Request| async move {
        if let Some(service) = matched_path(&request).split('/').nth(1) {
            metrics::counter!("grpc_server_started_total", "grpc_service" => service.to_owned()).increment(1);
        }
        request
    }))
}

fn matched_path(request: &Request) -> &str {
    request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str)
}

/// The method as a label. Clients may send any word, so unknown ones share a label.
pub fn method_label(method: &Method) -> &'static str {
    let known = ["GET", "PUT", "POST", "DELETE", "HEAD", "OPTIONS", "PATCH"];
    known.into_iter().find(|name| *name == method.as_str()).unwrap_or("other")
}
