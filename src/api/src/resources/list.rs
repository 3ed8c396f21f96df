//! Lists of resources and of overviews.

use std::sync::Arc;

use model::{Key, Kind, Resource, document, registry};
use store::{Query, State};

use super::put::with_revision;
use super::sources;
use crate::request::call::Call;
use crate::request::filters::Filters;
use crate::request::paging;
use crate::request::routes::Answer;
use crate::response::errors::Problem;

/// A page ends early when it has so many bytes.
const PAGE_LEN_MAX: usize = 16 << 20;

const TITLE: &str = "Could not retrieve resources";

/// `GET /meshes/{mesh}/things` and `GET /things`.
pub(crate) async fn list(call: Call, kind: Kind) -> Answer {
    page(call, kind, |_, _, resource| Ok(document::render(resource))).await
}

/// A list of overviews. Filters and pages work as for the resources themselves.
pub(crate) async fn overviews(call: Call, kind: Kind) -> Answer {
    page(call, kind, render_overview).await
}

/// A resource with its insight.
pub(super) fn render_overview(call: &Call, state: &State, base: &Resource) -> Result<String, Problem> {
    let insight = insight_of(state, base).map(|insight| sources::redact_for_client(call, insight)).transpose()?;
    Ok(document::render_overview(base, insight.as_ref().map(|insight| &insight.spec)))
}

/// The insight that belongs to a resource.
pub(crate) fn insight_of<'a>(state: &'a State, base: &Resource) -> Option<&'a Arc<Resource>> {
    let kind = registry::by_name(base.key.kind.insight)?;
    state.get(&Key::new(kind, &base.key.mesh, &base.key.name))
}

async fn page(call: Call, kind: Kind, render: fn(&Call, &State, &Resource) -> Result<String, Problem>) -> Answer {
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
    let (mut items, mut len, mut next) = (Vec::new(), 0, page.next);
    for resource in &page.items {
        if len >= PAGE_LEN_MAX {
            next = Some(query.offset + items.len());
            break;
        }
        let item = render(&call, &state, &*sources::redact_for_client(&call, resource)?)?;
        len += item.len();
        items.push(item);
    }
    Ok(with_revision(paging::answer(&call, &items, page.total, next), state.revision()))
}
