//! Requests of a proxy that starts, stops or is drained. They have the query `node=<mesh>.<name>&agent=<id>`, and its token in the header
//! `authorization`.

use std::time::Duration;

use actors::{ControlPlane, InboundReachability, InstanceState, MachineDrainError, ProxyId};
use axum::extract::{Extension, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use controllers::services::drain::{DrainAction, DrainRefusal};
use serde::Deserialize;
use serde_json::json;
use server::limits::{Client, LogLimit};

static REFUSALS: LogLimit = LogLimit::for_refusals();

/// How long `wait=true` holds back the answer that an instance is not in service yet.
const HOLD_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Deserialize)]
pub(super) struct Agent {
    node: String,
    #[serde(default)]
    agent: String,
}

#[derive(Deserialize)]
pub(super) struct WaitQuery {
    #[serde(default)]
    wait: bool,
}

#[derive(Deserialize)]
pub(super) struct DrainQuery {
    node: String,
    #[serde(default)]
    reason: String,
    #[serde(default)]
    force: bool,
}

/// `POST /service-check`: 204 if the instance is in service. Else 202, with `[host, port]` of each TCP probe that has not passed,
/// or 409 with the reason why the instance is drained. With `wait=true` in the query, a 202 is held back in case that changes.
pub(super) async fn check_service(
    State(proxies): State<ControlPlane>,
    Query(WaitQuery { wait }): Query<WaitQuery>,
    Query(Agent { node, agent }): Query<Agent>,
    headers: HeaderMap,
) -> Result<Response, (StatusCode, String)> {
    let id = ProxyId::parse(&node).map_err(|error| (StatusCode::BAD_REQUEST, format!("{error}\n")))?;
    match proxies.instance_state(&headers, &id, &agent, if wait { HOLD_TIME_MAX } else { Duration::ZERO }).await {
        Ok(InstanceState::InService) => Ok(StatusCode::NO_CONTENT.into_response()),
        Ok(InstanceState::OutOfService(probes)) => {
            Ok((StatusCode::ACCEPTED, json!(probes).to_string()).into_response())
        }
        Ok(InstanceState::Drained(reason)) => Err((StatusCode::CONFLICT, reason)),
        Ok(InstanceState::Unknown) => Err((StatusCode::SERVICE_UNAVAILABLE, "its store is unavailable\n".to_owned())),
        Err(error) => Err((StatusCode::FORBIDDEN, server::limits::short_reason(&error) + "\n")),
    }
}

/// `POST /inbound-check`: 204 if the control plane can connect to all inbounds of the proxy. Else 202, with the reason.
pub(super) async fn check_inbounds(
    State(proxies): State<ControlPlane>,
    Query(Agent { node, .. }): Query<Agent>,
    Extension(client): Extension<Client>,
    headers: HeaderMap,
) -> Result<(StatusCode, String), (StatusCode, String)> {
    let id = ProxyId::parse(&node).map_err(|error| (StatusCode::BAD_REQUEST, format!("{error}\n")))?;
    let checked = proxies.check_inbounds(&headers, &id, client.peer()).await;
    let why = match checked.map_err(|error| (StatusCode::FORBIDDEN, server::limits::short_reason(&error) + "\n"))? {
        InboundReachability::Reachable => return Ok((StatusCode::NO_CONTENT, String::new())),
        InboundReachability::UnreachableFromCluster(socket, error) => format!(
            "Pods cannot connect to {socket} ({error}); check that the firewall lets them in. {}",
            join_client::NOT_ROUTED_REMEDY
        ),
        InboundReachability::Unreachable(socket, error) => {
            format!("the control plane cannot connect to {socket} ({error}); check that the firewall lets callers in")
        }
        InboundReachability::ServiceHasOtherPorts(ports) => format!(
            "its service has the ports {ports:?}, so this machine gets NO calls; give all instances of a workload the same \
             inbound port with --port"
        ),
        InboundReachability::NotChecked => "the control plane sees this machine at another address".to_owned(),
    };
    Ok((StatusCode::ACCEPTED, why))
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

/// `POST /drain`, with `reason` and `force` in the query: 204 if the instance is now drained. Else one line for the operator.
pub(super) async fn drain(
    State(proxies): State<ControlPlane>,
    Query(DrainQuery { node, reason, force }): Query<DrainQuery>,
    headers: HeaderMap,
) -> Result<StatusCode, (StatusCode, String)> {
    change_drain(&proxies, &headers, &node, DrainAction::Drain { reason: &reason, force }).await
}

/// `POST /undrain`: 204 if the instance is not drained any more. Else one line for the operator.
pub(super) async fn undrain(
    State(proxies): State<ControlPlane>,
    Query(Agent { node, .. }): Query<Agent>,
    headers: HeaderMap,
) -> Result<StatusCode, (StatusCode, String)> {
    change_drain(&proxies, &headers, &node, DrainAction::Undrain).await
}

async fn change_drain(
    proxies: &ControlPlane,
    headers: &HeaderMap,
    node: &str,
    action: DrainAction<'_>,
) -> Result<StatusCode, (StatusCode, String)> {
    let id = ProxyId::parse(node).map_err(|error| (StatusCode::BAD_REQUEST, format!("{error}\n")))?;
    let Err(error) = proxies.change_drain(headers, &id, action).await else { return Ok(StatusCode::NO_CONTENT) };
    let status = match &error {
        MachineDrainError::Token(_) => {
            return Err((StatusCode::FORBIDDEN, server::limits::short_reason(&error) + "\n"));
        }
        MachineDrainError::NotRegistered(_) => StatusCode::FORBIDDEN,
        MachineDrainError::Refused(DrainRefusal::InvalidReason) => StatusCode::BAD_REQUEST,
        MachineDrainError::Refused(_) => StatusCode::CONFLICT,
        MachineDrainError::Read(_) | MachineDrainError::Commit(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    Err((status, format!("{error}\n")))
}
