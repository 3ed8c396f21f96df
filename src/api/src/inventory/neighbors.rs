//! `_neighbors` of a service.

use std::collections::BTreeSet;

use api_types::{CallAccess, Neighbor, NeighborPage, ServiceNeighbors};
use diagnostics::CollectedNeighbors;
use model::Kri;

use super::selection;
use crate::request::call::Call;
use crate::request::paging;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not list the neighbors";

pub(super) async fn answer(call: Call) -> Answer {
    let state = call.state().await?;
    let service = Kri::from_resource(selection::find(&call, &state, call.param("name"))?);
    let CollectedNeighbors { participants, neighbors, unknown } =
        call.api.inspector.neighbors.collect_neighbors(&state, &service).await;
    let callers = page(&call, neighbors.callers)?;
    let callees = page(&call, neighbors.callees)?;
    json::bounded_response(&ServiceNeighbors { workloads: participants.own_workloads(), callers, callees, unknown })
}

fn page(call: &Call, mut all: Vec<Neighbor>) -> Result<NeighborPage, Problem> {
    let first: BTreeSet<_> = call.query.all("first").collect();
    all.retain(|it| call.query.non_empty("neighbor").is_none_or(|name| it.party.name.contains(name)));
    all.sort_by_cached_key(|Neighbor { party, access, .. }| {
        let id = party.spiffe_id.as_deref().or(party.service.as_deref()).unwrap_or_default();
        (!first.contains(id) && !first.contains(&*format!("{}@{}", party.name, party.zone)), *access)
    });
    Ok(NeighborPage {
        total: all.len(),
        allowed: all.iter().filter(|it| it.access <= CallAccess::Mixed).count(),
        items: all.into_iter().skip(paging::offset(call, TITLE)?).take(paging::size(call, TITLE)?).collect(),
    })
}
