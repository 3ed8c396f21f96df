//! A resource by its identifier (KRI).

use std::sync::Arc;

use model::kri::Kri;
use model::{Key, Resource, Scope};
use rbac::{AccessVerb, Right};
use store::State;

use super::read;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;

/// `GET /_kri/{kri}`.
pub(crate) async fn by_kri(call: Call) -> Answer {
    let kri: Kri = call.param("kri").parse().map_err(Problem::bad_request)?;
    let state = call.state_for(kri.kind).await?;
    // The stored name of a copy from another zone is not the one in its identifier.
    call.permissions.check_some(&Right::on(AccessVerb::Read, kri.kind, &kri.mesh, ""))?;
    let resource = find(&call, &state, &kri).filter(|resource| call.permissions.may_read(resource));
    let resource = resource.ok_or_else(|| Problem::not_found(read::TITLE))?;
    let format = "Could not format a resource";
    read::answer(&call, &resource, format, Some(&kri.namespace))
}

/// Resources of this control plane are stored under their own name. Copies from other zones have a hashed name,
/// so they are found by the labels that the identifier is made of.
fn find(call: &Call, state: &State, kri: &Kri) -> Option<Arc<Resource>> {
    let here = kri.zone.is_empty() || call.settings().site.zone() == Some(&*kri.zone);
    let key = Key::new(kri.kind, &kri.mesh, &kri.name);
    let whole = kri.with_section("");
    let is_named = |resource: &Resource| Kri::from_resource(resource) == whole;
    let plain = state.get(&key).filter(|resource| here || is_named(resource));
    let mesh = if kri.kind.scope == Scope::Global { "" } else { &kri.mesh };
    let elsewhere = || state.in_mesh(kri.kind, mesh).find(|resource| is_named(resource));
    plain.or_else(elsewhere).cloned()
}
