//! The server for proxies: one TLS port for `POST /bootstrap`, `POST /stopping` and gRPC.

mod bootstrap;
pub(crate) mod ca_update;
mod lifecycle;
mod server_name;
mod token_check;

use std::sync::Arc;

use actors::ControlPlane;
use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, post};
use server::limits::{BlockingPool, Client};

pub(crate) use bootstrap::BootstrapService;
pub(crate) use server_name::ServerNames;

/// A method that no proxy uses. Its service would decode the request and keep it, before any token is checked.
const FETCH_HEALTH_CHECK: &str = "/envoy.service.health.v3.HealthDiscoveryService/FetchHealthCheck";

/// The routes: bootstrap, and those of connected proxies.
pub(crate) fn router(bootstrap: Arc<BootstrapService>, proxies: Router) -> Router {
    let answer = any(bootstrap::answer)
        .layer(middleware::from_fn_with_state(BlockingPool::new("bootstrap"), server::http::run_in_pool))
        .layer(middleware::from_fn(read_limited));
    Router::new()
        .route("/bootstrap", answer)
        .route(FETCH_HEALTH_CHECK, any(not_found))
        .with_state(bootstrap)
        .merge(proxies)
        .fallback(not_found)
}

/// The routes of connected proxies: their gRPC services, and the requests of those that start or stop.
pub(crate) fn connected_routes(proxies: ControlPlane, grpc: Router) -> Router {
    Router::new()
        .route("/service-check", post(lifecycle::check_service))
        .route("/inbound-check", post(lifecycle::check_inbounds))
        .route("/stopping", post(lifecycle::take_stop_notice))
        .route("/drain", post(lifecycle::drain))
        .route("/undrain", post(lifecycle::undrain))
        .route("/token-check", post(token_check::answer))
        .with_state(proxies)
        .merge(grpc)
}

/// Reads the body of a request from a client that has not authenticated. The message counts until it is answered.
pub(crate) async fn read_limited(request: Request, next: Next) -> Response {
    let client = request.extensions().get::<Client>().cloned().unwrap_or_default();
    let (parts, body) = request.into_parts();
    // The body contains the Dataplane as a string, where quotes and line breaks take twice the space.
    let limit = client.message_bytes().saturating_mul(2);
    let answer = async {
        match server::http::read_body(body, limit).await {
            Ok(body) => next.run(Request::from_parts(parts, Body::from(body))).await,
            Err(error) => {
                if matches!(error, server::http::ReadBodyError::TooLong(_)) {
                    client.count_too_long();
                }
                let text = format!("could not read the request (the limit is {limit} bytes): {error}\n");
                (StatusCode::PAYLOAD_TOO_LARGE, text).into_response()
            }
        }
    };
    let answer = client.first_message(answer).await;
    answer.unwrap_or_else(|why| (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")).into_response())
}

/// Unknown gRPC methods get a gRPC status, everything else a 404.
async fn not_found(headers: HeaderMap) -> Response {
    let is_grpc = |value: &HeaderValue| value.as_bytes().starts_with(b"application/grpc");
    if headers.get(header::CONTENT_TYPE).is_some_and(is_grpc) {
        return tonic::Status::unimplemented("").into_http::<axum::body::Body>().into_response();
    }
    (StatusCode::NOT_FOUND, "404 page not found\n").into_response()
}
