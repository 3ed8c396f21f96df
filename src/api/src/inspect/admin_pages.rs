//! Serves `xds`, `stats` and `clusters` of a proxy and its open connections, read from its Envoy's admin API.

use axum::response::Response;
use diagnostics::{AdminPageError, EnvoyAdminError};
use http::{HeaderValue, header};
use model::go::boolean;
use model::{Key, registry};
use status::AdminRequest;

use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not execute admin operation";

/// `GET /meshes/{mesh}/dataplanes/{name}/{type}`.
pub(crate) async fn ask(call: Call) -> Answer {
    let flag = |name: &str| call.query.get(name).and_then(boolean::parse);
    let json = call.query.get("format") == Some("json");
    let request = match call.param("type") {
        "xds" => AdminRequest::ConfigDump { include_eds: flag("include_eds").unwrap_or(false) },
        "stats" => AdminRequest::Stats { json, used_only: flag("usedonly").unwrap_or(true) },
        "clusters" => AdminRequest::Clusters { json },
        other => return Err(Problem::not_found_because(TITLE, format!("invalid admin type: {other}"))),
    };
    let state = call.state().await?;
    let key = Key::new(registry::DATAPLANE, call.param("mesh"), call.param("name"));
    let answer = call.api.inspector.admin_pages.read_admin_page(&state, &key, request).await.map_err(to_problem)?;
    let is_json = json || matches!(request, AdminRequest::ConfigDump { .. });
    let mut response = Response::new(answer.into());
    let media = HeaderValue::from_static(if is_json { "application/json" } else { "text/plain" });
    response.headers_mut().insert(header::CONTENT_TYPE, media);
    Ok(response)
}

/// `GET /meshes/{mesh}/dataplanes/{name}/_connections`.
pub(crate) async fn count_connections(call: Call) -> Answer {
    let state = call.state().await?;
    let key = Key::new(registry::DATAPLANE, call.param("mesh"), call.param("name"));
    Ok(json::response(&call.api.inspector.admin_pages.count_connections(&state, &key).await.map_err(to_problem)?))
}

fn to_problem(error: AdminPageError) -> Problem {
    match error {
        AdminPageError::Unknown(_) => Problem::not_found("Could not get dataplane resource"),
        AdminPageError::Admin(EnvoyAdminError::Zone(why)) => Problem::malformed(why),
        AdminPageError::NotServed
        | AdminPageError::Admin(EnvoyAdminError::Unreachable(_))
        | AdminPageError::NoListener(_)
        | AdminPageError::Unreadable(_) => Problem::unavailable(error.to_string()),
        AdminPageError::Ended(_) => Problem::internal(TITLE, error),
    }
}
