//! `_explain`: which policy set each value of a proxy, and what happens to a request.

use analysis::explain::{ExplainError, SampleRequest};
use api_types::{DataplaneExplanation, RequestExplanation};
use diagnostics::ExplainFailure;
use rbac::AccessVerb;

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
        .get_forwarded(
            "/meshes/{mesh}/dataplanes/{name}/_explain",
            Needs::ViewMesh(AccessVerb::ViewConfigDump),
            dataplane,
        )
        .summary("Explain which policy or default set each value of a proxy")
        .description(NAME)
        .query::<String>("to", TO)
        .returns::<DataplaneExplanation>();
    routes
        .get_forwarded("/meshes/{mesh}/dataplanes/{name}/_explain/request", Needs::ViewMesh(AccessVerb::ViewConfigDump), request)
        .summary("Explain what happens to a request of a proxy, without sending it")
        .description(NAME)
        .required_query::<String>("to", "A service, named as for `_explain`; `IP:port`; `pod.service:port`; or `https://`, `http://` or `tcp://` with a host. For a gateway, the URL that a client requests; the `name` `-` stands for the gateway that serves it.")
        .query::<String>("method", "The HTTP method. Default: `GET`.")
        .query::<String>("path", "The path, with its query. Default: `/`.")
        .query::<Vec<String>>("header", "A header, as `name: value`. Repeat it for further headers.")
        .returns::<RequestExplanation>();
}

async fn dataplane(call: Call) -> Answer {
    let to = call.query.get("to").map(str::to_owned);
    let state = call.state().await?;
    call.mesh_or_hint(&state, TITLE)?;
    let explanation =
        call.api.inspector.explainer.explain_dataplane(&state, call.param("mesh"), call.param("name"), to).await;
    json::bounded_response(&explanation.map_err(problem)?)
}

async fn request(call: Call) -> Answer {
    let query = &call.query;
    let to = query.get("to").ok_or_else(|| Problem::bad_request("to: expected the name of a service"))?.to_owned();
    let method = query.get("method").unwrap_or("GET");
    let path = query.get("path").unwrap_or("/");
    let request = SampleRequest::new(method, path, query.all("header")).map_err(problem)?;
    let state = call.state().await?;
    let mesh = call.param("mesh");
    let inspector = &call.api.inspector;
    call.mesh_or_hint(&state, TITLE)?;
    let mut explanation =
        inspector.explainer.explain_request(&state, mesh, call.param("name"), to, request).await.map_err(problem)?;
    if call.permissions.check_mesh(&AccessVerb::ViewStats, mesh).is_ok() {
        explanation.observed = inspector.traffic.observe_calls(&state, mesh, &explanation).await;
    }
    json::bounded_response(&explanation)
}

fn problem(error: impl Into<ExplainFailure>) -> Problem {
    match error.into() {
        ExplainFailure::Refused(error) => problem_titled(TITLE, error),
        error @ ExplainFailure::Unreachable { .. } => Problem::unavailable(error.to_string()),
    }
}

pub(crate) fn problem_titled(title: &str, error: ExplainError) -> Problem {
    match error {
        ExplainError::NotFound(why) => Problem::not_found_because(title, why),
        ExplainError::Invalid(why) => Problem::invalid_because(title, why),
    }
}
