//! Whether calls can leave a zone, and which calls still reach it. The drain itself is the write of a MeshDrain.

use analysis::failover::DrainChange;
use api_types::{DrainAssessment, RemainingCalls};
use model::kinds::mesh_drain::DrainConf;
use rbac::AccessVerb;

use crate::openapi::operation::RestOperation;
use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not examine the drain";

pub(crate) fn add(routes: &mut Routes) {
    add_selection(routes.get_forwarded(
        "/meshes/{mesh}/_drain-assessment",
        Needs::ViewMesh(AccessVerb::ViewStats),
        assess,
    ))
    .summary("Find out whether a zone, a service in it, or the instances with some labels can be lost")
    .description("Nothing is written. Each zone probes the ingresses that its callers would need.")
    .query::<u32>("percent", "The percentage of the calls that moves. Default: 100.")
    .query::<bool>("lost", "Declares that the zone is down, like the field of a MeshDrain.")
    .query::<bool>("undrain", "Examines the end of the stored drains of these instances instead.")
    .returns::<DrainAssessment>();
    add_selection(routes.get_forwarded(
        "/meshes/{mesh}/_drain-progress",
        Needs::ViewMesh(AccessVerb::ViewStats),
        count_remaining,
    ))
    .summary("Show the calls and connections that these instances still get")
    .returns::<RemainingCalls>();
}

fn add_selection(operation: &mut RestOperation) -> &mut RestOperation {
    operation
        .query::<String>("zone", "The zone of the instances. Set this or `label`.")
        .query::<String>("service", "Only the instances of this service, given as `name[.namespace]`.")
        .query::<Vec<String>>(
            "label",
            "Only the instances with this label, given as `key=value`. Repeat it for further labels.",
        )
}

async fn assess(call: Call) -> Answer {
    let state = super::routes::state_with_zones(&call).await?;
    call.mesh_or_hint(&state, TITLE)?;
    let change = DrainChange { drain: read_drain(&call)?, is_undrain: call.query.flag("undrain")? };
    let assessment = Box::pin(call.api.inspector.failover.assess_drain(&state, call.param("mesh"), change)).await;
    json::bounded_response(&assessment.map_err(|error| Problem::not_found_because(TITLE, error.to_string()))?)
}

async fn count_remaining(call: Call) -> Answer {
    let state = super::routes::state_with_zones(&call).await?;
    call.mesh_or_hint(&state, TITLE)?;
    json::bounded_response(
        &call.api.inspector.failover.collect_remaining_calls(&state, call.param("mesh"), read_drain(&call)?).await,
    )
}

fn read_drain(call: &Call) -> Result<DrainConf, Problem> {
    let pairs = call
        .query
        .all("label")
        .map(|label| label.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())));
    let labels = pairs.collect::<Option<_>>().ok_or_else(|| Problem::bad_request("label: expected key=value"))?;
    let [zone, service] = ["zone", "service"].map(|name| call.query.non_empty(name).map(str::to_owned));
    let percent = call.query.non_empty("percent").map(str::parse).transpose();
    let percent = percent.map_err(|_| Problem::bad_request("percent: expected a number from 1 to 100"))?;
    let drain = DrainConf { zone, labels, service, percent, lost: call.query.flag("lost")? };
    drain.check().into_result().map_err(|violations| Problem::invalid(TITLE, violations))?;
    Ok(drain)
}
