//! The paths under `/join`, which machines and zones call. Their credentials are in the body.

use std::sync::Arc;

use axum::Router;
use axum::response::Response;
use axum::routing::{MethodRouter, post};
use bytes::Bytes;
use http::StatusCode;
use join::JoinRefusal;
use join::messages::{CA_PATH, LEAVE_PATH, REDEEM_PATH, RENEW_PATH};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::admin::server_names::replica_hosts;
use crate::response::json;
use crate::state::ApiState;

/// Enough for a zone with a thousand meshes. A longer request is refused before it is parsed.
const REQUEST_BYTES_MAX: usize = 64 * 1024;

/// The routes. The caller adds the limits for anonymous clients.
pub fn router(api: &Arc<ApiState>) -> Router {
    Router::new()
        .route(CA_PATH, handler(api, |api, ()| async move { api.joining.introduce() }))
        .route(
            REDEEM_PATH,
            handler(api, |api, request| async move { api.joining.admit(request, || replica_hosts(&api)).await }),
        )
        .route(
            RENEW_PATH,
            handler(api, |api, proof| async move { api.joining.renew(proof, || replica_hosts(&api)).await }),
        )
        .route(LEAVE_PATH, handler(api, |api, proof| async move { api.joining.leave(proof).await }))
}

fn handler<R, A, F>(api: &Arc<ApiState>, answer: fn(Arc<ApiState>, R) -> F) -> MethodRouter
where
    R: DeserializeOwned + Send + 'static,
    A: Serialize + 'static,
    F: Future<Output = Result<A, JoinRefusal>> + Send + 'static,
{
    let api = Arc::clone(api);
    post(move |body: Bytes| async move {
        let request = Some(body).filter(|body| body.len() <= REQUEST_BYTES_MAX);
        let Some(request) = request.and_then(|body| serde_json::from_slice(&body).ok()) else {
            return refusal(&JoinRefusal::Invalid("the control plane cannot read the request".to_owned()));
        };
        answer(api, request).await.map_or_else(|why| refusal(&why), |answer| json::response(&answer))
    })
}

fn refusal(why: &JoinRefusal) -> Response {
    metrics::counter!("join_requests_refused_total").increment(1);
    let mut response = json::response(why);
    let is_unavailable = matches!(why, JoinRefusal::Unavailable(_));
    *response.status_mut() = if is_unavailable { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::FORBIDDEN };
    response
}
