//! Deletes a resource and the resources that it owns.

use std::collections::BTreeMap;

use api_types::{Excerpt, NamedResource};
use controllers::mesh_defaults::list_user_contents;
use model::kinds::references::{explain_foreign_origin, is_generated_key, secrets_read_for};
use model::kinds::zone_insight::ZoneInsight;
use model::{Key, Kind, Resource, registry};
use store::{State, Txn};

use super::sources;
use super::write::{self, Checked};
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::write_result;
use crate::response::write_result::with_revision;

const TITLE: &str = "Could not delete a resource";

/// The query parameter with which a Mesh takes the resources of users along.
pub(crate) const CASCADE: &str = "cascade";

/// `DELETE` of a resource.
pub(crate) async fn delete(call: Call, kind: Kind) -> Answer {
    let key = Key::new(kind, call.param("mesh"), call.param("name"));
    let cascades = call.query.flag(CASCADE)?;
    let check = |state: &State| {
        let checked = checked(&call, &key, state)?;
        check_contents(state, &key, cascades).map(|()| checked)
    };
    // A replica that is behind may not know the newest policies of a mesh.
    if kind == registry::MESH && !cascades {
        call.acknowledged_state().await?;
    }
    let (checked, revision) = write::commit(&call, &key, |state| std::future::ready(check(&state))).await?;
    Ok(with_revision(write_result::done(&checked.warnings), revision))
}

/// Checks a deletion against a state, and makes its transaction.
pub(crate) fn checked(call: &Call, key: &Key, state: &State) -> Result<Checked, Problem> {
    call.check_write(state, key, None)?;
    if !call.param("mesh").is_empty() {
        call.mesh(state)?;
    }
    let stored = state.get(key).ok_or_else(|| Problem::not_found(TITLE))?;
    if let Some(reason) = explain_foreign_origin(stored, &call.settings().site) {
        return Err(Problem::invalid_field(TITLE, "[\"kuma.io/origin\"]", reason));
    }
    if !call.settings().unsafe_delete {
        check_unused(state, stored)?;
    }
    sources::check_key_holder(call, &key.mesh, &stored.meta.labels, &stored.spec)?;
    sources::check_revocations_stay(call, stored, None)?;
    if is_generated_key(stored) {
        sources::check_generated_key(call)?;
    }
    Ok(Checked {
        txn: Txn::new().delete(key.clone()),
        title: TITLE,
        warnings: list_warnings(call, state, stored),
        existed: true,
    })
}

/// Refuses to delete a Mesh with resources of users, unless the request asks for that.
pub(crate) fn check_contents(state: &State, key: &Key, cascades: bool) -> Result<(), Problem> {
    if key.kind != registry::MESH || cascades {
        return Ok(());
    }
    let mut counts = BTreeMap::<_, usize>::new();
    list_user_contents(state, &key.name).for_each(|it| *counts.entry(it.key.kind.name).or_default() += 1);
    if counts.is_empty() {
        return Ok(());
    }
    let counts = Vec::from_iter(counts.iter().map(|(kind, count)| format!("{count} {kind}"))).join(", ");
    let reason = format!(
        "has resources of users, which would be deleted with it: {counts}. Delete them first, or ask for that with \
         --cascade in kumactl, or with cascade=true in the API"
    );
    Err(Problem::invalid_field(TITLE, "mesh", reason))
}

/// The resources of users that are deleted with a Mesh; `None` if there are none, or for another kind.
pub(crate) fn list_contents(call: &Call, state: &State, key: &Key) -> Option<Excerpt<NamedResource>> {
    if key.kind != registry::MESH {
        return None;
    }
    let all = Vec::from_iter(list_user_contents(state, &key.name));
    let readable = all.iter().filter(|it| call.permissions.may_read(it)).map(|it| NamedResource::from(&it.key));
    (!all.is_empty()).then(|| Excerpt { total: all.len(), ..Excerpt::new(Vec::from_iter(readable)) })
}

/// The warnings name other resources, so only their readers get them.
pub(crate) fn list_warnings(call: &Call, state: &State, deleted: &Resource) -> Vec<String> {
    if !call.readable_meshes().contains(&deleted.key.mesh) {
        return Vec::new();
    }
    policy::warnings::for_delete(deleted, |kind| state.in_mesh(kind, &deleted.key.mesh))
}

/// Refuses to delete a mesh with dataplanes, a zone that is connected, or a Secret that a gateway uses.
fn check_unused(state: &State, resource: &Resource) -> Result<(), Problem> {
    let key = &resource.key;
    if key.kind == registry::MESH && state.in_mesh(registry::DATAPLANE, &key.name).next().is_some() {
        let reason = "unable to delete mesh, there are still some dataplanes attached";
        return Err(Problem::invalid_field(TITLE, "mesh", reason));
    }
    let kinds =
        [registry::MESH_GATEWAY, registry::MESH_HTTP_ROUTE].into_iter().filter(|_| key.kind == registry::SECRET);
    if let Some(user) =
        kinds.flat_map(|kind| state.in_mesh(kind, &key.mesh)).find(|it| secrets_read_for(it).contains(key))
    {
        let reason = format!("is used by the {} {:?}: remove it there first", user.key.kind, user.key.name);
        return Err(Problem::invalid_field(TITLE, "name", reason));
    }
    if key.kind == registry::ZONE {
        let insight: Option<&ZoneInsight> = state.spec(&ZoneInsight::key(&key.name));
        if insight.is_some_and(ZoneInsight::is_online) {
            let reason = "unable to delete Zone, Zone CP is still connected, please shut it down first";
            return Err(Problem::invalid_field(TITLE, "zone", reason));
        }
    }
    Ok(())
}
