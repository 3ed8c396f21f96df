//! `/propagation`: whether a write is in effect.

use std::collections::BTreeSet;

use api_types::{NamedResource, PropagationRequest, PropagationTotal};
use http::Method;
use model::{Key, registry};
use status::{Awaited, WAIT_MAX};
use store::Revision;
use tokio::time::Instant;

use crate::openapi::operation::RestOperation;
use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

/// Adds the routes.
pub(crate) fn add(routes: &mut Routes) {
    let of_one = routes
        .long_poll(Method::GET, "/propagation", Needs::ReadSomeMesh, |call| report(call, read_query))
        .summary("Find out which proxies run a change")
        .description("Without a revision or a resource, it reports on the newest configuration.")
        .query::<u64>("revision", "The `Kuma-Revision` of a write.")
        .query::<String>("type", "Instead of a revision: the kind of a resource, such as `MeshTimeout`.")
        .query::<String>("mesh", "The mesh of that resource.")
        .query::<String>("name", "The name of that resource.");
    describe_report(of_one);
    let of_many = routes
        .long_poll(Method::POST, "/propagation", Needs::ReadSomeMesh, |call| report(call, read_body))
        .summary("Find out which proxies run the last changes of many resources")
        .description(
            "Writes nothing. The report has the newest of their revisions. If they have several, a global control plane reports on \
             the newest configuration of each zone.",
        )
        .body::<PropagationRequest>();
    describe_report(of_many);
}

fn describe_report(operation: &mut RestOperation) {
    operation
        .query::<String>("wait", "How long to wait for pending proxies, such as `10s`; at most 25 seconds.")
        .query::<bool>("proxies", "Also names the proxies that run the change.")
        .query::<String>("timeout", "Waits less than usual for each replica and zone, such as `500ms`.")
        .returns::<PropagationTotal>();
}

/// The change that a client asks about.
enum Subject {
    Write(Awaited),
    Resources(Vec<NamedResource>),
}

/// Reads `revision`, or `type`, `mesh` and `name`.
fn read_query(call: &Call) -> Result<Subject, Problem> {
    let param = |name| call.query.non_empty(name).map(str::to_owned);
    if let Some(text) = param("revision") {
        let invalid = |_| Problem::bad_request(format_args!("revision: expected a number, got {text:?}"));
        return Ok(Subject::Write(Awaited::Revision(Revision(text.parse().map_err(invalid)?))));
    }
    let Some(kind) = param("type") else { return Ok(Subject::Write(Awaited::Newest)) };
    let [mesh, name] = ["mesh", "name"].map(|field| param(field).unwrap_or_default());
    Ok(Subject::Resources(vec![NamedResource { kind, mesh, name }]))
}

fn read_body(call: &Call) -> Result<Subject, Problem> {
    let PropagationRequest { resources } = call.json_body()?;
    if resources.is_empty() {
        return Err(Problem::bad_request("resources: name at least one resource"));
    }
    Ok(Subject::Resources(resources))
}

async fn find_last_changes(call: &Call, resources: &[NamedResource]) -> Result<Awaited, Problem> {
    let mut keys = BTreeSet::new();
    for NamedResource { kind, mesh, name } in resources {
        let kind = registry::by_name(kind).filter(|kind| crate::kinds::served().any(|served| served == *kind));
        let kind =
            kind.ok_or_else(|| Problem::bad_request("type: expected a type of resource, such as MeshTimeout"))?;
        let key = Key::new(kind, mesh, name);
        call.check_read(&key)?;
        keys.insert(key);
    }
    // Another replica, or `kubectl`, may have stored the writes.
    let store = &call.api.store;
    let state = match keys.first().filter(|_| keys.len() == 1) {
        Some(key) => store.consistent_for(key).await,
        None => store.consistent().await,
    };
    let state = state.map_err(|error| Problem::from_read(&error))?;
    let ignored = store.ignored();
    if let Some(key) = keys.iter().find(|key| state.get(key).is_none() && ignored.iter().all(|it| it.key != **key)) {
        return Err(Problem::not_found_because("Not found", format!("{key} does not exist: apply it first")));
    }
    Ok(Awaited::last_changes(&state, keys))
}

/// With `wait` it answers as soon as nothing is pending or a proxy has rejected something, and at the latest after that time.
async fn report(call: Call, read: fn(&Call) -> Result<Subject, Problem>) -> Answer {
    let deadline = Instant::now() + call.query.duration("wait")?.unwrap_or_default().min(WAIT_MAX);
    let awaited = match read(&call)? {
        Subject::Write(awaited) => awaited,
        Subject::Resources(resources) => find_last_changes(&call, &resources).await?,
    };
    let timeout = call.query.duration("timeout")?;
    let meshes = call.readable_meshes();
    let mut total = call.api.status.propagation.await_propagation(awaited.clone(), &meshes, deadline, timeout).await?;
    if awaited.reaches_beyond(&call.api.store.snapshot(), &meshes) {
        return Err(call.permissions.deny("the right READ on all resources of the meshes of this write").into());
    }
    if call.query.get("proxies") != Some("true") {
        total.propagation.acknowledged_by.clear();
    }
    Ok(json::response(&total))
}
