//! Drains and undrains an instance.

use api_types::{DrainOutcome, DrainRequest};
use controllers::services::drain::{DrainAction, DrainAuthor, DrainRefusal, plan_drain};
use http::StatusCode;
use model::Key;
use model::registry::DATAPLANE;
use rbac::AccessVerb;
use store::{ConflictRetries, ReadMode, State, Txn};

use crate::request::audit::with_detail;
use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::resources::writable::{elsewhere, is_read_only};
use crate::resources::write::ATTEMPTS_MAX;
use crate::response::errors::Problem;
use crate::response::json;
use crate::response::write_result::with_revision;

/// The request has no fields, but every `POST` must be JSON.
#[derive(schemars::JsonSchema)]
struct UndrainRequest {}

/// Adds the routes.
pub(crate) fn add(routes: &mut Routes) {
    const UPDATE: Needs = Needs::Write(&[AccessVerb::Update], DATAPLANE);
    routes
        .post("/meshes/{mesh}/dataplanes/{name}/_drain", UPDATE, drain)
        .summary("Take an instance out of service for maintenance")
        .description("Without `force`, the last ready instance of a service is refused with the status 422.")
        .body::<DrainRequest>()
        .returns::<DrainOutcome>();
    routes
        .post("/meshes/{mesh}/dataplanes/{name}/_undrain", UPDATE, undrain)
        .summary("Return a drained instance to service")
        .body::<UndrainRequest>()
        .returns::<DrainOutcome>();
}

async fn drain(call: Call) -> Answer {
    let DrainRequest { reason, force } = call.json_body()?;
    let response = commit(&call, DrainAction::Drain { reason: &reason, force }, "Could not drain the instance").await?;
    Ok(with_detail(response, format!("force: {force}, reason: {reason}")))
}

async fn undrain(call: Call) -> Answer {
    commit(&call, DrainAction::Undrain, "Could not undrain the instance").await
}

async fn commit(call: &Call, action: DrainAction<'_>, title: &str) -> Answer {
    let key = Key::new(DATAPLANE, call.param("mesh"), call.param("name"));
    let site = &call.settings().site;
    let plan = |state: &State| -> Result<((), Txn), Problem> {
        if let Some(stored) = state.get(&key) {
            call.check_write(state, &key, Some(&stored.spec))?;
        }
        let planned = plan_drain(state, site, &key, action, DrainAuthor::User(&call.user.name), clock::now());
        let Some(txn) = planned.map_err(|refusal| to_problem(title, &refusal))? else {
            return Ok(((), Txn::new()));
        };
        // The API of a cluster is read-only because kubectl writes its resources, but not those of machines.
        if is_read_only(DATAPLANE, call.settings()) && call.api.store.namespace_of_copies().is_none() {
            return Err(Problem::read_only(elsewhere(site)));
        }
        Ok(((), txn))
    };
    // A replica that is behind could refuse the action, or take it for done.
    let updated = call.update(title, ReadMode::CaughtUp, ConflictRetries::attempts(ATTEMPTS_MAX), plan).await?;
    let response = json::response(&DrainOutcome { revision: updated.revision.map(|revision| revision.0) });
    Ok(match updated.revision {
        Some(revision) => with_revision(response, revision),
        None => response,
    })
}

fn to_problem(title: &str, refusal: &DrainRefusal) -> Problem {
    let status = match refusal {
        DrainRefusal::Encoding(error) => return Problem::internal(title, error),
        DrainRefusal::Unknown(_) => StatusCode::NOT_FOUND,
        DrainRefusal::LastInstance { .. } => StatusCode::UNPROCESSABLE_ENTITY,
        DrainRefusal::DrainedByUser { .. } => StatusCode::CONFLICT,
        DrainRefusal::Pod(_)
        | DrainRefusal::OtherZone { .. }
        | DrainRefusal::NoInbounds(_)
        | DrainRefusal::InvalidReason => StatusCode::BAD_REQUEST,
    };
    Problem { status: status.as_u16(), ..Problem::invalid_because(title, refusal.to_string()) }
}
