//! Requests of a proxy that starts or stops. They have the query `node=<mesh>.<name>&agent=<id>`, and its token in the header
//! `authorization`.

use actors::{ControlPlane, InstanceState, ProxyId};
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::json;
use server::limits::LogLimit;

static REFUSALS: LogLimit = LogLimit::for_refusals();

#[derive(Deserialize)]
pub(super) struct Agent {
    node: String,
    #[serde(default)]
    agent: String,
}

/// `POST /service-check`: 204 if the instance is in service. Else 202, with `[host, port]` of each probe that has not passed.
pub(super) async fn check_service(
    State(proxies): State<ControlPlane>,
    Query(Agent { node, agent }): Query<Agent>,
    headers: HeaderMap,
) -> Result<Response, (StatusCode, String)> {
    let id = ProxyId::parse(&node).map_err(|error| (StatusCode::BAD_REQUEST, format!("{error}\n")))?;
    match proxies.instance_state(&headers, &id, &agent).await {
        Ok(InstanceState::InService) => Ok(StatusCode::NO_CONTENT.into_response()),
        Ok(InstanceState::OutOfService(probes)) => {
            Ok((StatusCode::ACCEPTED, json!(probes).to_string()).into_response())
        }
        Ok(InstanceState::Unknown) => Err((StatusCode::SERVICE_UNAVAILABLE, "its store is unavailable\n".to_owned())),
        Err(error) => Err((StatusCode::FORBIDDEN, server::limits::short_reason(&error) + "\n")),
    }
}

/// `POST /stopping`: the proxy is about to stop.
pub(super) async fn take_stop_notice(
    State(proxies): State<ControlPlane>,
    Query(Agent { node, agent }): Query<Agent>,
    headers: HeaderMap,
) -> Result<StatusCode, (StatusCode, String)> {
    let id = ProxyId::parse(&node).map_err(|error| (StatusCode::BAD_REQUEST, format!("{error}\n")))?;
    match proxies.stops(&headers, &id, &agent).await {
        Ok(()) => Ok(StatusCode::NO_CONTENT),
        Err(error) => {
            if REFUSALS.allows() {
                tracing::info!(proxy = %id, %error, "rejected a proxy's shutdown notice");
            }
            Err((StatusCode::FORBIDDEN, server::limits::short_reason(&error) + "\n"))
        }
    }
}
