//! The handlers. A global control plane asks all zones to measure, and then asks the zones of servers about refused calls.

use std::collections::{BTreeMap, BTreeSet};

use answers::traffic::{RefusedCall, TrafficFilter, TrafficSelection, TrafficSummary, ZoneTraffic};
use futures::future::join_all;
use identity::Action;
use model::Key;
use model::labels::ZONE;
use model::registry::{DATAPLANE, MESH_EXTERNAL_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use schemars::JsonSchema;
use serde::Serialize;
use xds::MeshView;

use super::in_zone::{self, TrafficQuestion, WINDOW_SECONDS_MAX};
use crate::request::call::Call;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::silent::Silent;
use crate::response::{json, paging};
use crate::settings::ApiState;
use crate::zones::propagation::zones;
use crate::zones::zone_query::{self, ZoneQuery};

const TITLE: &str = "Could not measure traffic";
/// Envoy's flush interval, so that rates and latency cover the same length of time.
const WINDOW_SECONDS_DEFAULT: u8 = 5;

/// Live traffic of services.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct TrafficReport {
    /// The time between the two readings of each proxy.
    window_seconds: u8,
    /// The number of services on all pages.
    total: usize,
    #[serde(flatten)]
    summary: TrafficSummary,
    /// The zones that did not answer.
    unknown: Vec<Silent>,
}

/// Adds the routes.
pub(crate) fn add(routes: &mut Routes) {
    const WINDOW: &str = "For how many seconds to measure, from 1 to 10. The response takes that long. Default: 5.";
    routes
        .get("/meshes/{mesh}/_traffic", services)
        .summary("Measure the requests, errors, denials and latency of services")
        .query::<String>("name", "Only services whose name contains this text.")
        .query::<String>("namespace", "Only services of this namespace.")
        .query::<String>("zone", "Only services of this zone.")
        .query::<Vec<String>>("service", "Only the service with this identifier. Repeat it for further services.")
        .query::<u32>("size", "How many services to return, the worst first. Default: 100.")
        .query::<u32>("offset", "How many services to skip.")
        .query::<u8>("window", WINDOW)
        .returns::<TrafficReport>();
    routes
        .get("/meshes/{mesh}/_traffic/{service}", service)
        .summary("Measure the traffic of a service by caller, and its own calls")
        .description("`service` is `name[.namespace][@zone|@any|@external]`, a hostname or an identifier. All services that match are measured.")
        .query::<u8>("window", WINDOW)
        .returns::<TrafficReport>();
}

async fn services(call: Call) -> Answer {
    let view = view_of_services(&call).await?;
    let (size, offset) = (paging::size(&call, TITLE)?, paging::offset(&call, TITLE)?);
    let [name, namespace, zone] = ["name", "namespace", "zone"].map(|it| call.query.get(it).unwrap_or_default());
    let filter = TrafficFilter { name, namespace, zone, services: call.query.all("service").collect() };
    let mut report = report(&call, &view, TrafficSelection::matching(&view, &filter)).await?;
    report.summary.services = report.summary.services.into_iter().skip(offset).take(size).collect();
    json::bounded_response(&report)
}

async fn service(call: Call) -> Answer {
    let view = view_of_services(&call).await?;
    let selection = TrafficSelection::named(&view, call.param("service"));
    let selection = selection.map_err(|error| Problem::not_found_because(TITLE, error.to_string()))?;
    json::bounded_response(&report(&call, &view, selection).await?)
}

/// Checks the permissions. A global control plane keeps no view, and one with all Dataplanes would be expensive.
async fn view_of_services(call: &Call) -> Result<MeshView, Problem> {
    call.may(Action::ViewStats)?;
    let (state, mesh) = (call.state().await?, call.param("mesh"));
    call.mesh_or_hint(&state, TITLE)?;
    let kinds = [MESH_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_EXTERNAL_SERVICE];
    Ok(MeshView::build(mesh, kinds.into_iter().flat_map(|kind| state.in_mesh(kind, mesh)), &call.api.view_settings))
}

async fn report(call: &Call, view: &MeshView, selection: TrafficSelection) -> Result<TrafficReport, Problem> {
    let window = call.query.get("window").map_or(Some(WINDOW_SECONDS_DEFAULT), |text| text.parse().ok());
    let window_seconds = window
        .filter(|seconds| (1..=WINDOW_SECONDS_MAX).contains(seconds))
        .ok_or_else(|| Problem::bad_request(format!("window: expected seconds from 1 to {WINDOW_SECONDS_MAX}")))?;
    let (api, own_zone) = (&*call.api, call.settings().zone());
    let question = TrafficQuestion { mesh: call.param("mesh").to_owned(), selection, window_seconds };
    let (measured, unknown) = match own_zone {
        Some(zone) => (BTreeMap::from([(zone.to_owned(), of_this_zone(api, &question).await)]), Vec::new()),
        None => of_all_zones(api, &question).await,
    };
    let mut summary = TrafficSummary::new(view, &question.selection, &measured, own_zone.is_none());
    for Silent::Zone { zone, why, .. } | Silent::Replica { zone, why, .. } in &unknown {
        summary.add_gap(format!("The proxies of zone {zone} are missing: {why}."));
    }
    if call.settings().is_federated_zone() {
        summary
            .add_gap("Only the proxies of this zone were read. Ask the global control plane for all zones.".to_owned());
    }
    Ok(TrafficReport { window_seconds, total: summary.services.len(), summary, unknown })
}

async fn of_this_zone(api: &ApiState, question: &TrafficQuestion) -> ZoneTraffic {
    let mut traffic = in_zone::measure(api, question).await;
    let calls: Vec<_> = traffic.refused().collect();
    let decisions: BTreeMap<_, _> = calls.iter().zip(in_zone::are_allowed(api, &question.mesh, &calls)).collect();
    traffic.decide(|call| *decisions.get(call)?);
    traffic
}

async fn of_all_zones(api: &ApiState, question: &TrafficQuestion) -> (BTreeMap<String, ZoneTraffic>, Vec<Silent>) {
    let (state, query) = (api.store.snapshot(), ZoneQuery::Traffic(question.clone()));
    let (mut measured, unknown) =
        zone_query::ask_each::<ZoneTraffic>(api, zones(&state), &query, zone_query::TIMEOUT).await;
    for (zone, traffic) in &mut measured {
        // A zone cannot name the proxies of another.
        traffic.rename_dataplanes(|name| {
            let dataplane = state.get(&Key::new(DATAPLANE, &question.mesh, name))?;
            (dataplane.label(ZONE) == Some(zone.as_str())).then(|| name.to_owned())
        });
    }
    let decisions = join_all(measured.keys().map(|zone| decisions_of(api, &question.mesh, zone, &measured))).await;
    let decisions: BTreeMap<_, _> = measured.keys().cloned().zip(decisions).collect();
    for (from, traffic) in &mut measured {
        traffic.decide(|call| {
            // Calls stay in their zone if it has an instance.
            let own = decisions.get(from).and_then(|it| it.get(call));
            let others = decisions.iter().filter(|(zone, _)| call.can_reach(from, zone));
            own.or_else(|| others.filter_map(|(_, it)| it.get(call)).min()).copied()
        });
    }
    (measured, unknown)
}

/// Whether a zone allows the refused calls that it may have served. If it is silent, their denials stay unknown.
async fn decisions_of(
    api: &ApiState,
    mesh: &str,
    zone: &str,
    measured: &BTreeMap<String, ZoneTraffic>,
) -> BTreeMap<RefusedCall, bool> {
    let mut calls = BTreeSet::new();
    for (from, traffic) in measured {
        calls.extend(traffic.refused().filter(|call| call.can_reach(from, zone)));
    }
    if calls.is_empty() {
        return BTreeMap::new();
    }
    let query = ZoneQuery::RefusedCalls { mesh: mesh.to_owned(), calls: calls.iter().cloned().collect() };
    let answers: Vec<Option<bool>> = zone_query::ask(api, zone, &query).await.unwrap_or_default();
    calls.into_iter().zip(answers).filter_map(|(call, is_allowed)| Some((call, is_allowed?))).collect()
}
