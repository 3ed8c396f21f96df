//! `_neighbors` of a service. A global control plane asks all zones twice: for their workloads, and for their decisions.

use std::collections::BTreeSet;
use std::time::Duration;

use answers::neighbors::{CallAccess, Neighbor, Neighbors, Participants, decide, participants};
use model::Kri;
use model::registry::{DATAPLANE, MESH_TRAFFIC_PERMISSION};
use schemars::JsonSchema;
use serde::Serialize;
use store::State;

use super::in_zone::NeighborQuestion;
use super::selection;
use crate::inspect::dataplane_view::mesh_view;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::silent::Silent;
use crate::response::{json, paging};
use crate::settings::ApiState;
use crate::zones::propagation::zones;
use crate::zones::zone_query::{ZoneQuery, ask_each};

const TITLE: &str = "Could not list the neighbors";

/// A zone generates nothing for this answer. After this time it is listed as unknown.
const ZONE_TIMEOUT: Duration = Duration::from_secs(4);

/// Who may call a service, and which services it may call, as the permissions are configured.
#[derive(Serialize, JsonSchema)]
pub(super) struct ServiceNeighbors {
    /// The workloads of the service, as `name[.namespace]@zone`.
    workloads: BTreeSet<String>,
    /// The workloads of the mesh, and other identities that a rule matches. Empty if the service has no ready proxy.
    callers: NeighborPage,
    /// The services in the scope of its proxies.
    callees: NeighborPage,
    /// Zones whose workloads and decisions are missing.
    unknown: Vec<Silent>,
}

/// Neighbors, ordered by `access` and name.
#[derive(Serialize, JsonSchema)]
struct NeighborPage {
    total: usize,
    /// How many of them are allowed on some port.
    allowed: usize,
    items: Vec<Neighbor>,
}

pub(super) async fn answer(call: Call) -> Answer {
    call.may_access(DATAPLANE)?;
    call.may_access(MESH_TRAFFIC_PERMISSION)?;
    let state = call.state().await?;
    let service = Kri::of(selection::find(&call, &state, call.param("name"))?);
    let (all, decisions, unknown) = match call.settings().zone() {
        Some(_) => of_this_zone(&call.api, &state, &service),
        None => of_all_zones(&call.api, &state, &service).await,
    };
    let Neighbors { callers, callees } = Neighbors::sum(decisions);
    let (callers, callees) = (page(&call, callers)?, page(&call, callees)?);
    json::bounded_response(&ServiceNeighbors { workloads: all.own_workloads(), callers, callees, unknown })
}

type Collected = (Participants, Vec<Neighbors>, Vec<Silent>);

fn of_this_zone(api: &ApiState, state: &State, service: &Kri) -> Collected {
    let view = mesh_view(api, state, &service.mesh);
    let all = participants(&view, service);
    let others: BTreeSet<_> = view.destinations().filter(|it| !it.is_local).map(|it| &*it.kri.zone).collect();
    let unknown = others.into_iter().filter(|zone| !zone.is_empty()).map(|zone| Silent::Zone {
        zone: zone.to_owned(),
        why: crate::explain::routes::ONLY_GLOBAL.to_owned(),
        unsupported: false,
    });
    let decisions = vec![decide(&view, service, &all)];
    (all, decisions, unknown.collect())
}

async fn of_all_zones(api: &ApiState, state: &State, service: &Kri) -> Collected {
    let query = |participants| ZoneQuery::Neighbors(NeighborQuestion { service: service.to_string(), participants });
    let (answers, mut unknown) = ask_each(api, zones(state), &query(None), ZONE_TIMEOUT).await;
    let (zones, mut all) = (answers.keys().cloned().collect(), Participants::default());
    answers.into_iter().for_each(|(zone, of_zone)| all.append(&zone, of_zone));
    let (decisions, silent) = ask_each(api, zones, &query(Some(all.clone())), ZONE_TIMEOUT).await;
    unknown.extend(silent);
    (all, decisions.into_iter().map(|(zone, it)| Neighbors::confined_to(it, &zone)).collect(), unknown)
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
