//! The diagnostics server: `/ready`, `/healthy` and `/metrics` for everybody, all else for administrators.
//!
//! Metrics name resources only for those who may read all Dataplanes. They send their token to the HTTPS port of the
//! API.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::ApiState;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Extension, Path, Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get};
use axum::{Router, middleware};
use metric_catalog::{MetricRegistry, MetricScrape};
use model::registry::DATAPLANE;
use rbac::{AccessDenied, AccessVerb, Permissions, Right};
use serde_json::{Value, json};
use server::http::Json;
use server::limits::BlockingPool;

use crate::log_levels::{LevelError, LogLevels};
use crate::plaintext_tokens::PlaintextGuard;
use crate::readiness::Readiness;

/// Maximum size of a request body, in bytes.
const BODY_LEN_MAX: usize = 4096;

/// The components whose state the server shows.
#[derive(Clone)]
pub(crate) struct Diagnostics {
    pub(crate) readiness: Arc<Readiness>,
    pub(crate) log_levels: Arc<LogLevels>,
}

/// Answers requests for metrics.
#[derive(Clone)]
pub(crate) struct MetricsService {
    registry: MetricRegistry,
    /// The label `zone` of all metrics.
    zone: Arc<str>,
    api: Arc<ApiState>,
    pool: BlockingPool,
}

impl MetricsService {
    pub(crate) fn new(registry: MetricRegistry, zone: &str, api: Arc<ApiState>) -> Self {
        Self { registry, zone: zone.into(), api, pool: BlockingPool::new("metrics") }
    }

    /// `permissions` are those of a client that may see names. Those of calls need a further right.
    fn scrape(&self, permissions: Option<&Permissions>) -> MetricScrape {
        let state = self.api.inspector.status.store.snapshot();
        self.registry
            .forget_deleted("mesh", |mesh| state.get(&model::Key::global(model::registry::MESH, mesh)).is_some());
        let mut scrape = self.registry.scrape();
        crate::metrics::state::add(&mut scrape, &self.api.inspector);
        if let Some(running) = &self.api.inspector.status.running {
            let sums = running.traffic().lock_counters().to_vec();
            let has_names = permissions.is_some_and(|it| it.check_mesh(&AccessVerb::ViewStats, "").is_ok());
            crate::metrics::calls::add(&mut scrape, &sums, has_names);
        }
        if permissions.is_none() {
            scrape.remove_names();
        }
        scrape
    }

    fn respond(&self, scrape: &MetricScrape) -> Response {
        let text = scrape.render(&[("zone", &*self.zone)]);
        ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response()
    }
}

/// The route of all metrics, for the HTTPS port of the API.
pub(crate) fn metrics_router(metrics: MetricsService) -> Router {
    Router::new()
        .route("/metrics", get(all_metrics))
        .route_layer(middleware::from_fn_with_state(metrics.pool.clone(), server::http::run_in_pool))
        .route_layer(middleware::from_fn_with_state(Arc::clone(&metrics.api), api::dataplane_readers_only))
        .with_state(metrics)
}

/// The routes. The API knows who is an administrator.
pub(crate) fn router(diagnostics: Diagnostics, metrics: MetricsService, plaintext: PlaintextGuard) -> Router {
    let guarded = Router::new()
        .route("/logging", get(levels).put(set_level).delete(reset_levels))
        .route("/logging/{component}", delete(reset_level))
        .route_layer(middleware::from_fn_with_state(Arc::clone(&metrics.api), api::administrators_only));
    Router::new()
        .route("/healthy", get(async || StatusCode::OK))
        .route("/ready", get(ready))
        .route(
            "/metrics",
            get(public_metrics)
                .layer(middleware::from_fn_with_state(metrics.pool.clone(), server::http::run_in_pool))
                .with_state(metrics),
        )
        .merge(plaintext.protect(guarded))
        .method_not_allowed_fallback(async || (StatusCode::METHOD_NOT_ALLOWED, "method not allowed\n"))
        .layer(DefaultBodyLimit::max(BODY_LEN_MAX))
        .with_state(diagnostics)
}

async fn ready(State(diagnostics): State<Diagnostics>) -> impl IntoResponse {
    if let Some(problem) = diagnostics.readiness.replica_problem() {
        return (StatusCode::SERVICE_UNAVAILABLE, format!("this replica is unhealthy: {problem}\n"));
    }
    let missing = diagnostics.readiness.missing();
    if missing.is_empty() {
        return (StatusCode::OK, String::new());
    }
    (StatusCode::SERVICE_UNAVAILABLE, format!("not serving: {}\n", missing.join(", ")))
}

fn check_may_see_names(permissions: &Permissions) -> Result<(), AccessDenied> {
    permissions.check(&Right::on(AccessVerb::Read, DATAPLANE, "", ""))
}

async fn all_metrics(
    State(metrics): State<MetricsService>,
    Extension(permissions): Extension<Permissions>,
) -> Response {
    match check_may_see_names(&permissions) {
        Ok(()) => metrics.respond(&metrics.scrape(Some(&permissions))),
        Err(denied) => (StatusCode::FORBIDDEN, format!("{denied}\n")).into_response(),
    }
}

/// Takes no token, so only the local administrator and `access.anonymous` get the names here.
async fn public_metrics(State(metrics): State<MetricsService>, mut request: Request) -> Response {
    request.headers_mut().remove(header::AUTHORIZATION);
    let permissions = api::find_permissions(&metrics.api, &request).filter(|it| check_may_see_names(it).is_ok());
    metrics.respond(&metrics.scrape(permissions.as_ref()))
}

fn components(levels: BTreeMap<String, String>) -> Response {
    Json(json!({"components": levels})).into_response()
}

async fn levels(State(diagnostics): State<Diagnostics>) -> Response {
    components(diagnostics.log_levels.all())
}

async fn set_level(State(diagnostics): State<Diagnostics>, body: Bytes) -> Response {
    let document: Value = serde_json::from_slice(&body).unwrap_or_default();
    let text = |field: &str| document.get(field).and_then(Value::as_str);
    let (Some(component), Some(level)) = (text("component"), text("level")) else {
        return (StatusCode::BAD_REQUEST, "invalid request body\n").into_response();
    };
    match diagnostics.log_levels.set(component, level) {
        Ok(()) => components(diagnostics.log_levels.all()),
        Err(error @ LevelError::TooMany) => (StatusCode::TOO_MANY_REQUESTS, format!("{error}\n")).into_response(),
        Err(error) => (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
    }
}

async fn reset_levels(State(diagnostics): State<Diagnostics>) -> Response {
    components(diagnostics.log_levels.reset(None))
}

async fn reset_level(State(diagnostics): State<Diagnostics>, Path(component): Path<String>) -> Response {
    components(diagnostics.log_levels.reset(Some(&component)))
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::http::{Method, Request};
    use store::MemoryStore;
    use tower::ServiceExt;
    use tracing_subscriber::filter::{LevelFilter, Targets};
    use tracing_subscriber::reload;

    use super::*;

    async fn status(peer: [u8; 4], method: Method, path: &str) -> StatusCode {
        let base = Targets::new().with_default(LevelFilter::INFO);
        let (_filter, handle) = reload::Layer::new(base.clone());
        let diagnostics = Diagnostics { readiness: Arc::default(), log_levels: Arc::new(LogLevels::new(handle, base)) };
        let api = Arc::new(ApiState::new(Arc::new(MemoryStore::new()), api::Settings::default()));
        let plaintext = PlaintextGuard::new(&api.store, settings::SettingsTree::defaults(), "diagnostics.tlsEnabled");
        let metrics = MetricsService::new(MetricRegistry::new(metric_catalog::MetricSource::ControlPlane), "east", api);
        let connection = api::Connection { peer: (peer, 40000).into(), tls: false, is_owner_trusted: true };
        let request =
            Request::builder().method(method).uri(path).header("host", "localhost:5680").extension(connection);
        let request = request.body(Body::from(r#"{"component": "raft", "level": "off"}"#)).unwrap();
        router(diagnostics, metrics, plaintext).oneshot(request).await.unwrap().status()
    }

    #[tokio::test]
    async fn log_levels_are_for_administrators() {
        for (method, path) in [
            (Method::GET, "/logging"),
            (Method::PUT, "/logging"),
            (Method::DELETE, "/logging"),
            (Method::DELETE, "/logging/raft"),
        ] {
            assert_eq!(status([10, 1, 2, 3], method.clone(), path).await, StatusCode::FORBIDDEN, "{method} {path}");
            assert_eq!(status([127, 0, 0, 1], method.clone(), path).await, StatusCode::OK, "{method} {path}");
        }
        for path in ["/ready", "/healthy", "/metrics"] {
            assert_eq!(status([10, 1, 2, 3], Method::GET, path).await, StatusCode::OK, "{path}");
        }
    }
}
