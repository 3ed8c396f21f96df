//! Reads one resource or one overview.

use std::sync::Arc;

use axum::response::Response;
use model::{Key, Kind, Resource, document};
use store::{Revision, State};

use super::list::{insight_of, render_overview, with_warnings};
use super::sources;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;
use crate::response::write_result::with_revision;

pub(crate) const TITLE: &str = "Could not retrieve a resource";

/// `GET /meshes/{mesh}/things/{name}` and `GET /things/{name}`.
pub(crate) async fn read(call: Call, kind: Kind) -> Answer {
    let state = call.state_for(kind).await?;
    let resource = find(&call, &state, kind)?;
    let live = call.api.status.streams.collect_live_insights(&[&resource]).await;
    let response = answer(&call, live.complete(&resource), TITLE, call.query.get("namespace"))?;
    Ok(with_warnings(with_revision(response, Revision(resource.meta.version)), &live))
}

/// The overview of one resource.
pub(crate) async fn overview(call: Call, kind: Kind) -> Answer {
    let state = call.state_for(kind).await?;
    let base = find(&call, &state, kind)?;
    let insight = insight_of(&state, &base);
    let live = call.api.status.streams.collect_live_insights(insight.as_slice()).await;
    let overview = render_overview(&call, &base, insight.map(|it| live.complete(it)))?;
    Ok(with_warnings(json::document(&overview), &live))
}

/// The resource in the path.
fn find(call: &Call, state: &State, kind: Kind) -> Result<Arc<Resource>, Problem> {
    if !call.param("mesh").is_empty() {
        call.mesh(state)?;
    }
    let key = Key::new(kind, call.param("mesh"), call.param("name"));
    state.get(&key).cloned().ok_or_else(|| Problem::not_found(TITLE))
}

/// The resource in the requested `format`.
pub(crate) fn answer(
    call: &Call,
    resource: &Resource,
    title: &str,
    namespace: Option<&str>,
) -> Result<Response, Problem> {
    let resource = &*sources::redact_for_client(call, resource)?;
    match call.query.get("format").unwrap_or_default() {
        "" | "universal" => Ok(json::document(&document::render(resource))),
        "k8s" | "kubernetes" => {
            let namespace = namespace.filter(|n| !n.is_empty()).unwrap_or(&call.settings().system_namespace);
            Ok(json::response(&document::render_kubernetes(resource, namespace)))
        }
        _ => Err(Problem::invalid_field(title, "", r#""format" must be one of ["k8s", "kubernetes", "universal"]"#)),
    }
}
