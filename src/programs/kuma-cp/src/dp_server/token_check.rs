//! `POST /token-check?node=<mesh>.<name>`: `kuma-dp` presents a renewed token in the header `authorization`, or asks why its
//! token is refused.

use actors::{ControlPlane, ProxyId, TokenCheck};
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode};
use serde::Deserialize;

#[derive(Deserialize)]
pub(super) struct Checked {
    node: String,
}

pub(super) async fn answer(
    State(proxies): State<ControlPlane>,
    Query(Checked { node }): Query<Checked>,
    headers: HeaderMap,
) -> Result<StatusCode, (StatusCode, String)> {
    let id = ProxyId::parse(&node).map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()))?;
    match proxies.check_token(&headers, &id) {
        TokenCheck::Accepted => Ok(StatusCode::NO_CONTENT),
        TokenCheck::NotConnected => Ok(StatusCode::MISDIRECTED_REQUEST),
        TokenCheck::Refused(why) => Err((StatusCode::FORBIDDEN, server::limits::short_reason(&why))),
    }
}
