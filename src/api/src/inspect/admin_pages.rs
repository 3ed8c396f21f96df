//! Serves `xds`, `stats` and `clusters` of a proxy, read from its Envoy's admin API.

use axum::response::Response;
use http::{HeaderValue, header};
use identity::Action;
use model::go::boolean;
use model::{Key, registry};
use store::State;
use xds::Redactor;

use super::redaction::redacted;
use crate::control_plane::{AdminRequest, EnvoyAdminError};
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::settings::ApiState;
use crate::zones::admin::page as of_zone;

const TITLE: &str = "Could not execute admin operation";

/// `GET /meshes/{mesh}/dataplanes/{name}/{type}`.
pub(crate) async fn ask(call: Call) -> Answer {
    let flag = |name: &str| call.query.get(name).and_then(boolean::parse);
    let json = call.query.get("format") == Some("json");
    let (request, action) = match call.param("type") {
        "xds" => {
            let include_eds = flag("include_eds").unwrap_or(false);
            (AdminRequest::ConfigDump { include_eds }, Action::ViewConfigDump)
        }
        "stats" => (AdminRequest::Stats { json, used_only: flag("usedonly").unwrap_or(true) }, Action::ViewStats),
        "clusters" => (AdminRequest::Clusters { json }, Action::ViewClusters),
        other => return Err(Problem::not_found_because(TITLE, format!("invalid admin type: {other}"))),
    };
    call.may(action)?;
    let state = call.state().await?;
    let key = Key::new(registry::DATAPLANE, call.param("mesh"), call.param("name"));
    if state.get(&key).is_none() {
        return Err(Problem::not_found("Could not get dataplane resource"));
    }
    let answer = page(&call.api, &state, &key, request).await.map_err(|error| match error {
        PageError::NotServed => Problem::unavailable(error.to_string()),
        PageError::Admin(EnvoyAdminError::Zone(why)) => Problem::malformed(why),
        error => Problem::internal(TITLE, error),
    })?;
    let is_json = json || matches!(request, AdminRequest::ConfigDump { .. });
    let mut response = Response::new(answer.into());
    let media = HeaderValue::from_static(if is_json { "application/json" } else { "text/plain" });
    response.headers_mut().insert(header::CONTENT_TYPE, media);
    Ok(response)
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum PageError {
    /// This control plane serves no proxies.
    #[error("this control plane serves no proxies")]
    NotServed,
    /// There is no such Dataplane.
    #[error("there is no {0}")]
    Unknown(Key),
    /// Envoy did not answer.
    #[error(transparent)]
    Admin(#[from] EnvoyAdminError),
    /// The response is not JSON, so secrets in it cannot be masked.
    #[error("could not read the configuration dump: {0}")]
    Unreadable(#[from] serde_json::Error),
    /// The thread that masks secrets panicked.
    #[error(transparent)]
    Ended(#[from] tokio::task::JoinError),
}

/// A page of a proxy's admin API, with secrets masked.
pub(crate) async fn page(
    api: &ApiState,
    state: &State,
    key: &Key,
    request: AdminRequest,
) -> Result<Vec<u8>, PageError> {
    let dataplane = state.get(key).ok_or_else(|| PageError::Unknown(key.clone()))?;
    let answer = match (&api.envoy_admin, &api.zones) {
        (Some(admin), _) => admin.ask(dataplane, request).await?,
        (None, Some(_)) => of_zone(api, state, dataplane, request).await?,
        (None, None) => return Err(PageError::NotServed),
    };
    if !matches!(request, AdminRequest::ConfigDump { .. }) {
        return Ok(answer);
    }
    // What is hidden confirms a guess. So a global control plane hides no values of its Secrets in what a zone has written.
    let services = state.in_mesh(registry::MESH_EXTERNAL_SERVICE, &key.mesh).filter(|_| api.envoy_admin.is_some());
    let secrets = Redactor::for_resources(services, |name| state.get(&Key::new(registry::SECRET, &key.mesh, name)));
    let masked = tokio::task::spawn_blocking(move || redacted(&answer, &secrets));
    Ok(masked.await??)
}
