//! `/control-plane-ca`: proxies fetch the update of their CA file, and acknowledge it.

use std::sync::Arc;

use actors::{ControlPlane, ProxyId};
use axum::Router;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use identity::x509::{CaStage, ServerCa};
use serde::Deserialize;
use server::http::Json;
use server::limits::short_reason;
use status::control_plane_ca::{self, CaAcknowledgement};
use store::Store;

type Parts = State<(Arc<dyn Store>, ControlPlane)>;
type Refusal = (StatusCode, String);

/// The query of an acknowledgement. The token of the proxy is in the header `authorization`.
#[derive(Deserialize)]
struct Acknowledged {
    /// `<mesh>.<name>`.
    node: String,
    version: u64,
    error: Option<String>,
}

pub(crate) fn router(store: Arc<dyn Store>, proxies: ControlPlane) -> Router {
    Router::new()
        .route("/control-plane-ca", post(update))
        .route("/control-plane-ca/acknowledge", post(acknowledge))
        .with_state((store, proxies))
}

/// It holds only public certificates, so it needs no token.
async fn update(State((store, _)): Parts) -> Result<Json, Refusal> {
    Ok(Json(serde_json::json!(stored(&*store)?.update())))
}

async fn acknowledge(
    State((store, proxies)): Parts,
    Query(Acknowledged { node, version, error }): Query<Acknowledged>,
    headers: HeaderMap,
) -> Result<StatusCode, Refusal> {
    let id = ProxyId::parse(&node).map_err(|error| (StatusCode::BAD_REQUEST, short_reason(&error)))?;
    proxies.authenticate(&headers, &id).map_err(|error| (StatusCode::FORBIDDEN, short_reason(&error)))?;
    let ca = stored(&*store)?;
    let unavailable = |why: String| (StatusCode::SERVICE_UNAVAILABLE, why);
    if version > ca.update().version {
        return Err(unavailable("this replica is behind its group".to_owned()));
    }
    if version == ca.update().version && ca.step.stage != CaStage::Done {
        // The operator's terminal shows it.
        let error = error.map(|error| short_reason(&model::printable(&error)));
        let txn = CaAcknowledgement { version, error }.txn(&id.dataplane()).map_err(|e| unavailable(e.to_string()))?;
        store.commit(txn).await.map_err(|error| unavailable(error.to_string()))?;
    }
    Ok(StatusCode::NO_CONTENT)
}

fn stored(store: &dyn Store) -> Result<ServerCa, Refusal> {
    let ca = control_plane_ca::read(&store.snapshot()).ok().flatten();
    ca.ok_or_else(|| (StatusCode::NOT_FOUND, "this control plane has no CA of its own".to_owned()))
}
