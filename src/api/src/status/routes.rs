//! `/faults`, `_faults` of a resource, `/replicas`, `_identity` and `/zones/_vitals`.

use api_types::{IdentityReport, RedundancyReport, UnappliedList};
use model::registry::{DATAPLANE, MESH_IDENTITY, MESH_TRUST};
use model::{Key, Kind};
use rbac::AccessVerb;
use status::{StatusFilter, is_on_proxy, restrict_faults, restrict_zones};
use store::Snapshot;

use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

/// Adds the routes for these kinds.
pub(crate) fn add(routes: &mut Routes, kinds: impl Iterator<Item = Kind>) {
    routes
        .get_forwarded("/faults", Needs::ReadSomeMesh, |call| faults(call, None))
        .summary("List everything that is not in effect, and why")
        .returns::<UnappliedList>();
    routes
        .get_forwarded("/replicas", Needs::Verb(AccessVerb::ViewControlPlane), replicas)
        .summary("List the replicas, and say whether the control plane can lose a machine")
        .returns::<RedundancyReport>();
    routes
        .get_forwarded("/meshes/{mesh}/_identity", Needs::ReadMesh, identity)
        .summary("Get the expiry of certificates and tokens, and the trust domains of a mesh")
        .returns::<IdentityReport>();
    let others = [DATAPLANE, MESH_IDENTITY, MESH_TRUST];
    for kind in kinds.filter(|kind| kind.is_policy || kind.is_destination || others.contains(kind)) {
        let path = format!("/meshes/{{mesh}}/{}/{{name}}/_faults", kind.path);
        routes
            .get_forwarded(&path, Needs::ReadMesh, move |call| faults(call, Some(kind)))
            .summary("List the faults of a Dataplane, policy, service, MeshIdentity or MeshTrust")
            .returns::<UnappliedList>()
            .for_kind(kind);
    }
}

/// The state that says which zones are asked. Only a global control plane reads it consistently on request.
pub(super) async fn state_with_zones(call: &Call) -> Result<Snapshot, Problem> {
    if call.api.status.peers.zones.is_some() { call.state().await } else { Ok(call.api.store.snapshot()) }
}

/// The faults of all replicas, and of the zones that can know about `key`, as far as the user may see them.
pub(crate) async fn collect(call: &Call, key: Option<&Key>) -> Result<UnappliedList, Problem> {
    collect_filtered(call, key, None).await
}

/// The same, but it may lack what does not match the filter.
pub(crate) async fn collect_filtered(
    call: &Call,
    key: Option<&Key>,
    filter: Option<&StatusFilter>,
) -> Result<UnappliedList, Problem> {
    let state = state_with_zones(call).await?;
    let mut list = call.api.status.faults.collect_faults(&state, key, filter).await?;
    restrict_faults(&mut list, &call.readable_meshes());
    Ok(list)
}

async fn faults(call: Call, kind: Option<Kind>) -> Answer {
    let key = kind.map(|kind| Key::new(kind, call.param("mesh"), call.param("name")));
    let mut list = collect(&call, key.as_ref()).await?;
    list.replicas.clear();
    let state = call.api.store.snapshot();
    match &key {
        Some(key) if key.kind == DATAPLANE => list.retain(|item| is_on_proxy(&state, key, item)),
        Some(key) => list.retain(|item| item.origins.iter().any(|origin| origin.is(key))),
        None => {}
    }
    // A resource that the store ignores, or that zone sync refused, has items although it is not stored.
    if let Some(key) = key.filter(|key| state.get(key).is_none() && list.items.is_empty() && list.warnings.is_empty())
        && call.state().await?.get(&key).is_none()
    {
        return Err(Problem::not_found_because("Could not retrieve faults", format!("{key} does not exist")));
    }
    Ok(json::response(&list))
}

async fn replicas(call: Call) -> Answer {
    Ok(json::response(&status::report_redundancy(&call.api.status.faults, call.settings().store_type).await))
}

async fn identity(call: Call) -> Answer {
    call.mesh(&call.api.store.snapshot())?;
    let faults = collect(&call, None).await?;
    let is_global = call.api.status.peers.zones.is_some();
    Ok(json::response(&status::report_identity(&call.api.store.snapshot(), call.param("mesh"), is_global, faults)))
}

pub(crate) async fn zone_vitals(call: Call) -> Answer {
    let state = state_with_zones(&call).await?;
    let mut zones = call.api.status.peers.summarize_zones(&state).await?;
    restrict_zones(&mut zones, &call.readable_meshes());
    status::judge_zones(&mut zones);
    Ok(json::response(&zones))
}
