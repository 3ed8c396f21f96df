//! `_traffic`: what happened to the calls of services, in one zone or in all, and the permissions that they need.

use analysis::traffic::TrafficFilter;
use api_types::{ObservedPermissions, TrafficReport};
use diagnostics::TrafficOptions;
use rbac::AccessVerb;

use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::paging;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not show traffic";
const WINDOW_DEFAULT_S: u64 = 30;

/// Adds the routes.
pub(crate) fn add(routes: &mut Routes) {
    const WINDOW: &str =
        "The time over which rates are averaged, in seconds or such as `5m`, up to `1h`. Default: `30s`.";
    const HISTORY: &str = "Adds the rates of each minute of the last hour.";
    const DAY: &str = "Makes `history` cover the last 24 hours, with the rates of each quarter of an hour.";
    routes
        .get_forwarded("/meshes/{mesh}/_traffic", Needs::ViewMesh(AccessVerb::ViewStats), services)
        .summary("Show the rates, failures and latency of services")
        .query::<String>("name", "Only services whose name contains this text.")
        .query::<String>("namespace", "Only services of this namespace.")
        .query::<String>("zone", "Only services of this zone.")
        .query::<Vec<String>>("service", "Only the service with this identifier. Repeat it for further services.")
        .query::<u32>("size", "How many services to return, the worst first. Default: 100.")
        .query::<u32>("offset", "How many services to skip.")
        .query::<bool>("edges", "Adds the callers of the services on all pages.")
        .query::<bool>("history", HISTORY)
        .query::<bool>("day", DAY)
        .query::<String>("window", WINDOW)
        .returns::<TrafficReport>();
    routes
        .get_forwarded("/meshes/{mesh}/_traffic/{service}", Needs::ViewMesh(AccessVerb::ViewStats), service)
        .summary("Show the problems, instances, callers and failed calls of a service")
        .description("`service` is `name[.namespace][@zone|@any|@external]`, a hostname or an identifier. All services that match are included.")
        .query::<bool>("history", HISTORY)
        .query::<bool>("day", DAY)
        .query::<String>("window", WINDOW)
        .returns::<TrafficReport>();
    routes
        .get_forwarded("/meshes/{mesh}/_observed-permissions", Needs::ViewMesh(AccessVerb::ViewStats), permissions)
        .summary("Generate permissions from the calls that were seen")
        .description("Nothing is written. Do not enforce the policies unless `gaps` is empty.")
        .returns::<ObservedPermissions>();
}

async fn permissions(call: Call) -> Answer {
    let state = call.state().await?;
    call.mesh_or_hint(&state, "Could not generate permissions")?;
    json::bounded_response(&call.api.inspector.callers.generate_permissions(&state, call.param("mesh")).await)
}

async fn services(call: Call) -> Answer {
    let state = call.state().await?;
    let options = read_options(&call)?;
    call.mesh_or_hint(&state, TITLE)?;
    let size = paging::size(&call, TITLE)?;
    let offset = paging::offset(&call, TITLE)?;
    let [name, namespace, zone] = ["name", "namespace", "zone"].map(|it| call.query.get(it).unwrap_or_default());
    let filter = TrafficFilter { name, namespace, zone, services: call.query.all("service").collect() };
    let page = offset..offset.saturating_add(size);
    json::bounded_response(
        &call.api.inspector.traffic.list_traffic(&state, call.param("mesh"), &filter, page, options).await,
    )
}

async fn service(call: Call) -> Answer {
    let state = call.state().await?;
    let options = read_options(&call)?;
    call.mesh_or_hint(&state, TITLE)?;
    let report =
        call.api.inspector.traffic.report_traffic(&state, call.param("mesh"), call.param("service"), options).await;
    json::bounded_response(&report.map_err(|error| Problem::not_found_because(TITLE, error.to_string()))?)
}

fn read_options(call: &Call) -> Result<TrafficOptions, Problem> {
    let seconds = call.query.get("window").map_or(Some(WINDOW_DEFAULT_S), |text| {
        text.parse().ok().or_else(|| Some(call.query.duration("window").ok()??.as_secs()))
    });
    let window_s =
        seconds.and_then(|it| u32::try_from(it).ok()).filter(|it| (1..=TrafficOptions::WINDOW_MAX_S).contains(it));
    let window_s = window_s.ok_or_else(|| Problem::bad_request("window: expected a time from 1s to 1h, such as 5m"))?;
    let history_s = if call.query.flag("day")? { TrafficOptions::HISTORY_MAX_S } else { TrafficOptions::WINDOW_MAX_S };
    let history_s = call.query.flag("history")?.then_some(history_s);
    Ok(TrafficOptions { window_s, history_s, with_edges: call.query.flag("edges")? })
}
