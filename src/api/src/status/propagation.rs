//! `GET /propagation`: whether a write is in effect.

use model::{Key, registry};
use status::{Awaited, WAIT_MAX};
use store::Revision;
use tokio::time::Instant;

use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not retrieve propagation";

/// The write that the client asks about: by `revision`, or by `type`, `mesh` and `name`.
async fn read_awaited(call: &Call) -> Result<Awaited, Problem> {
    let param = |name| call.query.non_empty(name);
    if let Some(text) = param("revision") {
        let invalid = |_| Problem::bad_request(format_args!("revision: expected a number, got {text:?}"));
        return Ok(Awaited::Revision(Revision(text.parse().map_err(invalid)?)));
    }
    let Some(kind) = param("type") else { return Ok(Awaited::Newest) };
    let kind = registry::by_name(kind).filter(|kind| crate::kinds::served().any(|served| served == *kind));
    let kind = kind.ok_or_else(|| Problem::bad_request("type: expected a type of resource, such as MeshTimeout"))?;
    let key = Key::new(kind, param("mesh").unwrap_or_default(), param("name").unwrap_or_default());
    call.check_read(&key)?;
    // Another replica, or `kubectl`, may have stored the write.
    let store = &call.api.store;
    let state = store.consistent_for(&key).await.map_err(|error| Problem::from_read(&error))?;
    if state.get(&key).is_none() && !store.ignored().iter().any(|ignored| ignored.key == key) {
        return Err(Problem::not_found_because(TITLE, format!("{key} does not exist")));
    }
    Ok(Awaited::last_change(&state, key))
}

/// `GET /propagation`. Without a revision or resource it reports on the newest configuration. With `wait` it answers as
/// soon as nothing is pending or a proxy has rejected something, and at the latest after that time.
pub(crate) async fn propagation(call: Call) -> Answer {
    let deadline = Instant::now() + call.query.duration("wait")?.unwrap_or_default().min(WAIT_MAX);
    let awaited = read_awaited(&call).await?;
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
