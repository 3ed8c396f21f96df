//! `POST /stopping?node=<mesh>.<name>&agent=<id>`: a proxy is about to stop. Its token is in the header `authorization`.

use actors::{ControlPlane, ProxyId};
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode};
use serde::Deserialize;
use server::limits::LogLimit;

static REFUSALS: LogLimit = LogLimit::for_refusals();

#[derive(Deserialize)]
pub(super) struct Stopping {
    node: String,
    #[serde(default)]
    agent: String,
}

pub(super) async fn answer(
    State(proxies): State<ControlPlane>,
    Query(Stopping { node, agent }): Query<Stopping>,
    headers: HeaderMap,
) -> Result<StatusCode, (StatusCode, String)> {
    let id = ProxyId::parse(&node).map_err(|error| (StatusCode::BAD_REQUEST, format!("{error}\n")))?;
    match proxies.stops(&headers, &id, &agent).await {
        Ok(()) => Ok(StatusCode::NO_CONTENT),
        Err(error) => {
            if REFUSALS.allows() {
                tracing::info!(proxy = %id, %error, "rejected the notice of a proxy that it stops");
            }
            Err((StatusCode::FORBIDDEN, server::limits::short_reason(&error) + "\n"))
        }
    }
}
