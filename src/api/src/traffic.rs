//! `_traffic`: the live traffic of services, in one zone or in all.

use answers::traffic::{TrafficFilter, TrafficSelection};
use api_types::TrafficReport;
use inspection::{TrafficQuestion, WINDOW_SECONDS_MAX};
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use status::Gathered;
use xds::MeshView;

use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::paging;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not measure traffic";
/// Envoy's flush interval, so that rates and latency cover the same length of time.
const WINDOW_SECONDS_DEFAULT: u8 = 5;

/// Adds the routes.
pub(crate) fn add(routes: &mut Routes) {
    const WINDOW: &str = "For how many seconds to measure, from 1 to 10. The response takes that long. Default: 5.";
    routes
        .get_forwarded("/meshes/{mesh}/_traffic", Needs::ViewAllStats, services)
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
        .get_forwarded("/meshes/{mesh}/_traffic/{service}", Needs::ViewAllStats, service)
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

/// A view with only the services. A global control plane keeps no view, and one with all Dataplanes would be expensive.
async fn view_of_services(call: &Call) -> Result<MeshView, Problem> {
    let (state, mesh) = (call.state().await?, call.param("mesh"));
    call.mesh_or_hint(&state, TITLE)?;
    let kinds = [MESH_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_EXTERNAL_SERVICE];
    Ok(MeshView::build(
        mesh,
        kinds.into_iter().flat_map(|kind| state.in_mesh(kind, mesh)),
        &call.api.inspector.view_settings,
    ))
}

async fn report(call: &Call, view: &MeshView, selection: TrafficSelection) -> Result<TrafficReport, Problem> {
    let window = call.query.get("window").map_or(Some(WINDOW_SECONDS_DEFAULT), |text| text.parse().ok());
    let window_seconds = window
        .filter(|seconds| (1..=WINDOW_SECONDS_MAX).contains(seconds))
        .ok_or_else(|| Problem::bad_request(format!("window: expected seconds from 1 to {WINDOW_SECONDS_MAX}")))?;
    let question = TrafficQuestion { mesh: call.param("mesh").to_owned(), selection, window_seconds };
    let Gathered { answers: measured, unreachable: unknown } = call.api.inspector.measure_traffic(&question).await;
    let mut summary =
        answers::traffic::summarize(view, &question.selection, &measured, call.settings().site.zone().is_none());
    for zone in &unknown {
        summary.add_gap(format!("The proxies of zone {} are missing: {}.", zone.zone(), zone.why()));
    }
    if call.settings().site.is_federated_zone() {
        summary
            .add_gap("Only the proxies of this zone were read. Ask the global control plane for all zones.".to_owned());
    }
    Ok(TrafficReport { window_seconds, total: summary.services.len(), summary, unknown })
}
