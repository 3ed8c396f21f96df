//! The handlers. A global control plane asks the zone of the caller, and then those of the servers.

use answers::explain::{
    CallerSide, DataplaneExplanation, ExplainError, RequestExplanation, SampleRequest, find_dataplane,
};
use futures::future::join_all;
use identity::Action;
use model::registry::DATAPLANE;
use serde::de::DeserializeOwned;

use super::in_zone::{self, ExplainQuestion, is_online};
use crate::request::call::Call;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;
use crate::response::silent::Silent;
use crate::zones::admin::ProxyInZone;
use crate::zones::zone_query::{self, ZoneQuery};

const TITLE: &str = "Could not explain";

/// Why the answer of a zone lacks the other zones.
pub(crate) const ONLY_GLOBAL: &str = "only the global control plane can ask other zones; use it for the whole answer";

/// Adds the routes.
pub(crate) fn add(routes: &mut Routes) {
    const NAME: &str =
        "`name` is a Dataplane or a workload, as `name[.namespace][@zone]`, or the identifier of a Dataplane.";
    const TO: &str = "The service, as `name[.namespace][@zone|@any|@external][:port]`, hostname or identifier.";
    routes
        .get("/meshes/{mesh}/dataplanes/{name}/_explain", dataplane)
        .summary("Explain which policy or default set each value of a proxy")
        .description(NAME)
        .query::<String>("to", TO)
        .returns::<DataplaneExplanation>();
    routes
        .get("/meshes/{mesh}/dataplanes/{name}/_explain/request", request)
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
    let explanation: DataplaneExplanation =
        ask_zone_of_proxy(&call, |name| ExplainQuestion::Dataplane { name, to }).await?;
    json::bounded_response(&explanation)
}

async fn request(call: Call) -> Answer {
    let query = &call.query;
    let to = query.get("to").ok_or_else(|| Problem::bad_request("to: expected the name of a service"))?.to_owned();
    let (method, path) = (query.get("method").unwrap_or("GET"), query.get("path").unwrap_or("/"));
    let request = SampleRequest::new(method, path, query.all("header")).map_err(problem)?;
    let side: CallerSide = ask_zone_of_proxy(&call, |from| ExplainQuestion::Request { from, to, request }).await?;
    let mut asked = Vec::new();
    for (zone, arriving) in &side.questions {
        asked.push(ask(&call, zone, ExplainQuestion::Arrival(arriving.clone())));
    }
    let answers = join_all(asked).await.into_iter().map(|answer| answer?.map_err(|error| error.to_string()));
    json::bounded_response(&side.complete(answers))
}

/// Finds the proxy in the path. `question` gets its name in its zone.
async fn ask_zone_of_proxy<T: DeserializeOwned>(
    call: &Call,
    question: impl FnOnce(String) -> ExplainQuestion,
) -> Result<T, Problem> {
    // The answers show parts of Envoy's configuration.
    call.may(Action::ViewConfigDump)?;
    call.may_access(DATAPLANE)?;
    let (state, mesh) = (call.state().await?, call.param("mesh"));
    call.mesh_or_hint(&state, TITLE)?;
    let all: Vec<_> = state.in_mesh(DATAPLANE, mesh).collect();
    let found = find_dataplane(&all, call.param("name"), |it| is_online(&state, &it.key)).map_err(problem)?;
    if call.settings().zone().is_some() {
        let answer = in_zone::answer(&call.api, mesh, &question(found.key.name.to_string())).await.map_err(problem)?;
        return serde_json::from_value(answer).map_err(|error| Problem::internal(TITLE, error));
    }
    let ProxyInZone { zone, dataplane, .. } = ProxyInZone::of(&state, found);
    let answer = ask(call, zone, question(dataplane)).await;
    answer
        .map_err(|why| Problem::unavailable(format!("zone {zone} of the proxy could not be asked: {why}")))?
        .map_err(problem)
}

/// The outer error says why the zone did not answer.
async fn ask<T: DeserializeOwned>(
    call: &Call,
    zone: &str,
    question: ExplainQuestion,
) -> Result<Result<T, ExplainError>, String> {
    if call.settings().zone().is_some() {
        return Err(ONLY_GLOBAL.to_owned());
    }
    let query = ZoneQuery::Explain { mesh: call.param("mesh").to_owned(), question };
    zone_query::ask(&call.api, zone, &query)
        .await
        .map_err(|(Silent::Replica { why, .. } | Silent::Zone { why, .. })| why)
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
