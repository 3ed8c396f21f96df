//! Lists of resources and of overviews.

use std::sync::Arc;

use api_types::UnreachablePeer;
use axum::http::{HeaderValue, header};
use axum::response::Response;
use model::{Key, Kind, Resource, document, registry};
use status::LiveInsights;
use store::{Query, State};

use super::sources;
use crate::request::call::Call;
use crate::request::filters::Filters;
use crate::request::paging;
use crate::request::routes::{Answer, ItemForm};
use crate::response::errors::Problem;
use crate::response::write_result::with_revision;

/// A page ends early when it has so many bytes.
const PAGE_LEN_MAX: usize = 16 << 20;

/// Tells the author of an export that it is no complete backup.
const KEYS_LEFT_OUT: HeaderValue = HeaderValue::from_static(
    r#"299 - "generated private keys are left out, because only administrators of the whole control plane may read them""#,
);

const TITLE: &str = "Could not retrieve resources";

/// `GET /meshes/{mesh}/things` and `GET /things`.
pub(crate) async fn list(call: Call, kind: Kind) -> Answer {
    page(call, kind, ItemForm::Resource).await
}

/// A list of overviews. Filters and pages work as for the resources themselves.
pub(crate) async fn overviews(call: Call, kind: Kind) -> Answer {
    page(call, kind, ItemForm::Overview).await
}

/// A resource with its insight.
pub(super) fn render_overview(
    call: &Call,
    base: &Resource,
    insight: Option<&Arc<Resource>>,
) -> Result<String, Problem> {
    let insight = insight.map(|insight| sources::redact_for_client(call, insight)).transpose()?;
    Ok(document::render_overview(base, insight.as_ref().map(|insight| &insight.spec)))
}

/// Adds a header `Warning` for each replica or zone that did not report on its proxies. Kuma's formats have no field for them.
pub(super) fn with_warnings(mut response: Response, live: &LiveInsights) -> Response {
    for peer in &live.unknown {
        let text = format!("connections and counts of proxies may be outdated: {:.300}", describe_unreachable(peer));
        let text = text.replace(|it: char| !matches!(it, ' '..='~') || matches!(it, '"' | '\\'), "'");
        if let Ok(value) = HeaderValue::try_from(format!("299 - \"{text}\"")) {
            response.headers_mut().append(header::WARNING, value);
        }
    }
    response
}

fn describe_unreachable(peer: &UnreachablePeer) -> String {
    match peer {
        UnreachablePeer::Replica { id, address, why, .. } => format!("replica {id} at {address} did not answer: {why}"),
        UnreachablePeer::Zone { zone, why, .. } => format!("zone {zone} did not answer: {why}"),
    }
}

/// The insight that belongs to a resource.
pub(crate) fn insight_of<'a>(state: &'a State, base: &Resource) -> Option<&'a Arc<Resource>> {
    let kind = registry::by_name(base.key.kind.insight)?;
    state.get(&Key::new(kind, &base.key.mesh, &base.key.name))
}

async fn page(call: Call, kind: Kind, form: ItemForm) -> Answer {
    let size = paging::size(&call, TITLE)?;
    let filters = Filters::parse(&call, kind, TITLE)?;
    let state = call.state_for(kind).await?;
    let mesh = match call.param("mesh") {
        "" => None,
        mesh => {
            call.mesh(&state)?;
            Some(mesh.to_owned())
        }
    };
    let mut query = Query { kind, mesh, offset: paging::offset(&call, TITLE)?, size };
    // An offset skips items when earlier ones are deleted between two pages.
    if let Some(last) = call.query.get("after").and_then(|last| last.split_once('/')) {
        let is_before =
            |resource: &Resource| (&*resource.key.mesh, &*resource.key.name) <= last && filters.admit(resource);
        query.offset = state.list(&Query { size: 0, ..query.clone() }, is_before).total;
    }
    let page = state.list(&query, |resource| filters.admit(resource));
    let insights = Vec::from_iter(page.items.iter().filter_map(|resource| match form {
        ItemForm::Resource => Some(resource),
        ItemForm::Overview => insight_of(&state, resource),
    }));
    let live = call.api.status.streams.collect_live_insights(&insights).await;
    let mut items = Vec::new();
    let mut len = 0;
    let mut next = page.next;
    for resource in &page.items {
        if len >= PAGE_LEN_MAX {
            next = Some(query.offset + items.len());
            break;
        }
        let shown = sources::redact_for_client(&call, live.complete(resource))?;
        let item = match form {
            ItemForm::Resource => document::render(&shown),
            ItemForm::Overview => {
                render_overview(&call, &shown, insight_of(&state, resource).map(|it| live.complete(it)))?
            }
        };
        len += item.len();
        items.push(item);
    }
    let mut response = with_revision(paging::answer(&call, &items, page.total, next), state.revision());
    if kind == registry::SECRET && !call.permissions.is_administrator() {
        response.headers_mut().append(header::WARNING, KEYS_LEFT_OUT);
    }
    Ok(with_warnings(response, &live))
}
