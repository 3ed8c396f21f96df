//! `_explain`: which policy set each value of a proxy, and what happens to a request. A global control plane asks the zone of
//! the caller, and then those of the servers.

use answers::explain::{ArrivingCall, ExplainError, SampleRequest, ServerSide, find_dataplane};
use api_types::{DataplaneExplanation, RequestExplanation};
use futures::future::join_all;
use inspection::{ArrivalTopic, DataplaneTopic, ExplainQuestion, ExplainTopic, ONLY_GLOBAL, ProxyInZone, RequestTopic};
use model::registry::DATAPLANE;
use status::NoAnswer;

use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not explain";

/// Adds the routes.
pub(crate) fn add(routes: &mut Routes) {
    const NAME: &str =
        "`name` is a Dataplane or a workload, as `name[.namespace][@zone]`, or the identifier of a Dataplane.";
    const TO: &str = "The service, as `name[.namespace][@zone|@any|@external][:port]`, hostname or identifier.";
    // The answers show parts of Envoy's configuration.
    routes
        .get_forwarded("/meshes/{mesh}/dataplanes/{name}/_explain", Needs::ViewAllConfigDumps, dataplane)
        .summary("Explain which policy or default set each value of a proxy")
        .description(NAME)
        .query::<String>("to", TO)
        .returns::<DataplaneExplanation>();
    routes
        .get_forwarded("/meshes/{mesh}/dataplanes/{name}/_explain/request", Needs::ViewAllConfigDumps, request)
        .summary("Explain what happens to a request of a proxy, without sending it")
        .description(NAME)
        .required_query::<String>("to", "A service, named as for `_explain`; `IP:port`; `pod.service:port`; or `https://`, `http://` or `tcp://` with a host.")
        .query::<String>("method", "The HTTP method. Default: `GET`.")
        .query::<String>("path", "The path, with its query. Default: `/`.")
        .query::<Vec<String>>("header", "A header, as `name: value`. Repeat it for further headers.")
        .returns::<RequestExplanation>();
}

async fn dataplane(call: Call) -> Answer {
    let to = call.query.get("to").map(str::to_owned);
    let explanation = ask_zone_of_proxy(&call, |name| DataplaneTopic::Dataplane { name, to }).await?;
    json::bounded_response(&explanation)
}

async fn request(call: Call) -> Answer {
    let query = &call.query;
    let to = query.get("to").ok_or_else(|| Problem::bad_request("to: expected the name of a service"))?.to_owned();
    let (method, path) = (query.get("method").unwrap_or("GET"), query.get("path").unwrap_or("/"));
    let request = SampleRequest::new(method, path, query.all("header")).map_err(problem)?;
    let side = ask_zone_of_proxy(&call, |from| RequestTopic::Request { from, to, request }).await?;
    let mut asked = Vec::new();
    for (zone, arriving) in &side.questions {
        asked.push(explain_arrival(&call, zone, arriving.clone()));
    }
    let answers = join_all(asked).await;
    json::bounded_response(&side.complete(answers))
}

/// Finds the proxy in the path. `topic` gets its name in its zone.
async fn ask_zone_of_proxy<T: ExplainTopic>(
    call: &Call,
    topic: impl FnOnce(String) -> T,
) -> Result<T::Explanation, Problem> {
    let (state, mesh) = (call.state().await?, call.param("mesh"));
    call.mesh_or_hint(&state, TITLE)?;
    let all: Vec<_> = state.in_mesh(DATAPLANE, mesh).collect();
    let found = find_dataplane(&all, call.param("name"), |it| state.is_proxy_online(&it.key)).map_err(problem)?;
    let question = |name| ExplainQuestion { mesh: mesh.to_owned(), topic: topic(name) };
    if call.settings().site.zone().is_some() {
        return call.api.inspector.explain(question(found.key.name.to_string())).await.map_err(problem);
    }
    let ProxyInZone { zone, dataplane, .. } = ProxyInZone::find(&state, found);
    let answer = call.api.status.ask_zone(zone, &question(dataplane)).await;
    answer
        .map_err(|why| Problem::unavailable(format!("zone {zone} of the proxy could not be asked: {why}")))?
        .map_err(problem)
}

async fn explain_arrival(call: &Call, zone: &str, arriving: ArrivingCall) -> Result<ServerSide, NoAnswer> {
    if call.settings().site.zone().is_some() {
        return Err(NoAnswer::Offline(ONLY_GLOBAL.to_owned()));
    }
    let question = ExplainQuestion { mesh: call.param("mesh").to_owned(), topic: ArrivalTopic::Arrival(arriving) };
    call.api.status.ask_zone(zone, &question).await?.map_err(|error| NoAnswer::Failed(error.to_string()))
}

fn problem(error: ExplainError) -> Problem {
    problem_titled(TITLE, error)
}

pub(crate) fn problem_titled(title: &str, error: ExplainError) -> Problem {
    match error {
        ExplainError::NotFound(why) => Problem::not_found_because(title, why),
        ExplainError::Invalid(why) => Problem::invalid_because(title, why),
    }
}
