//! The paths under `/join`, which machines and zones call. Their credentials are in the body.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::middleware::map_request;
use axum::response::Response;
use axum::routing::{MethodRouter, post};
use axum::{Extension, Router};
use bytes::Bytes;
use http::StatusCode;
use http::header::AUTHORIZATION;
use join_client::JoinRefusal;
use join_client::messages::{CA_PATH, LEAVE_PATH, MemberProof, REDEEM_PATH, RENEW_PATH};
use serde::Serialize;
use serde::de::DeserializeOwned;
use server::limits::Client;

use crate::admin::server_names::replica_hosts;
use crate::response::json;
use crate::state::ApiState;

/// Enough for a zone with a thousand meshes. A longer request is refused before it is parsed.
const REQUEST_BYTES_MAX: usize = 64 * 1024;
/// Half of the time for which `kuma-dp leave` waits for the answer.
const LEAVE_WAIT: Duration = Duration::from_secs(10);

/// The routes. The caller adds the limits for anonymous clients.
pub fn router(api: &Arc<ApiState>) -> Router {
    Router::new()
        .route(CA_PATH, handler(api, |api, (), _| async move { api.joining.introduce() }))
        .route(
            REDEEM_PATH,
            handler(
                api,
                |api, request, peer| async move { api.joining.admit(request, peer, || replica_hosts(&api)).await },
            ),
        )
        .route(
            RENEW_PATH,
            handler(api, |api, proof, _| async move { api.joining.renew(proof, || replica_hosts(&api)).await }),
        )
        .route(LEAVE_PATH, handler(api, |api, proof, _| async move { leave(&api, proof).await }))
}

/// Answers when callers no longer use mTLS for the machine, which then stops its proxy.
async fn leave(api: &ApiState, proof: MemberProof) -> Result<(), JoinRefusal> {
    if api.joining.leave(proof).await? && !api.status.propagation.settle(LEAVE_WAIT).await {
        tracing::warn!("a machine leaves before all proxies know that; see kumactl check");
    }
    Ok(())
}

/// Lets members that a restore has lost return with their first request to these routes, which then check the token as usual.
pub fn readmit_members(api: &ApiState, routes: Router) -> Router {
    let joining = Arc::clone(&api.joining);
    routes.layer(map_request(move |request: Request| {
        let joining = Arc::clone(&joining);
        let header = request.headers().get(AUTHORIZATION).cloned();
        async move {
            let token = header.as_ref().and_then(|value| value.to_str().ok()).unwrap_or_default();
            if let Err(error) = joining.readmit(token).await {
                tracing::warn!(%error, "a member could not return after a restore");
            }
            request
        }
    }))
}

fn handler<R, A, F>(api: &Arc<ApiState>, answer: fn(Arc<ApiState>, R, IpAddr) -> F) -> MethodRouter
where
    R: DeserializeOwned + Send + 'static,
    A: Serialize + 'static,
    F: Future<Output = Result<A, JoinRefusal>> + Send + 'static,
{
    let api = Arc::clone(api);
    post(move |client: Option<Extension<Client>>, body: Bytes| async move {
        let request = Some(body).filter(|body| body.len() <= REQUEST_BYTES_MAX);
        let Some(request) = request.and_then(|body| serde_json::from_slice(&body).ok()) else {
            return refusal(&JoinRefusal::Invalid("the control plane cannot read the request".to_owned()));
        };
        let peer = client.unwrap_or_default().peer();
        answer(api, request, peer).await.map_or_else(|why| refusal(&why), |answer| json::response(&answer))
    })
}

fn refusal(why: &JoinRefusal) -> Response {
    metrics::counter!("join_requests_refused_total").increment(1);
    let mut response = json::response(why);
    let is_unavailable = matches!(why, JoinRefusal::Unavailable(_));
    *response.status_mut() = if is_unavailable { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::FORBIDDEN };
    response
}
