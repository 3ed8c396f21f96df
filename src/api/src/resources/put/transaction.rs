//! The transaction of a valid `PUT`.

use model::kinds::dataplane::{Dataplane, Presence, Registration};
use model::kinds::mesh_rollout::RolloutStatus;
use model::labels::Site;
use model::{Key, Resource, Spec, registry};
use store::{Put, StatusChange, Txn};

use super::content::Content;
use super::request::PutRequest;
use crate::resources::sources;
use crate::response::errors::Problem;

pub(super) fn build(request: &PutRequest<'_>, content: Content) -> Result<Txn, Problem> {
    let PutRequest { call, key, state, site, stored, .. } = *request;
    let Content { mut labels, spec, .. } = content;
    sources::restrict_authority(call, &key.mesh, &mut labels, &spec, stored);
    let status = match request.find_started(&spec).and(stored) {
        Some(_) => Spec::from_typed(RolloutStatus::default()).map(StatusChange::Set),
        None => status(stored, &spec, site),
    };
    let status = status.map_err(|e| Problem::internal(request.title(), e))?;
    let mut txn = Txn::new();
    if !key.mesh.is_empty() {
        txn = txn.require_present(Key::global(registry::MESH, &key.mesh));
    }
    let namesakes = sources::namesakes(key, &labels, &spec);
    txn = namesakes.into_iter().fold(txn, |txn, key| txn.require_as_in(state, key));
    // The Secret belongs to its writer now, and only a new resource gets an owner. On Kubernetes only the operator writes identities.
    if stored.is_some_and(|stored| replaces_generated(stored, &spec))
        && !matches!(site, Site::Zone { kubernetes: true, .. })
    {
        txn = txn.delete(key.clone());
    }
    Ok(txn.put_with(Put { key: key.clone(), labels, spec, status, owner: owner(key), times: None }))
}

/// A Dataplane that a user has written is not deleted any more when the token that registered it is revoked. A new one waits for
/// its proxy.
fn status(stored: Option<&Resource>, spec: &Spec, site: &Site) -> Result<StatusChange, serde_json::Error> {
    let is_universal = matches!(site, Site::Zone { kubernetes: false, .. });
    if is_universal && stored.is_none() && spec.get().is_some_and(Dataplane::is_callable) {
        return Spec::from_typed(Registration { presence: Presence::Pending, ..Registration::default() })
            .map(StatusChange::Set);
    }
    let Some(registration) = stored.and_then(Resource::status::<Registration>) else { return Ok(StatusChange::Keep) };
    Spec::from_typed(Registration { token_id: String::new(), agent_id: String::new(), ..registration.clone() })
        .map(StatusChange::Set)
}

/// The resource that owns this one and whose deletion deletes it. Dataplanes have none, because a mesh with
/// dataplanes cannot be deleted.
fn owner(key: &Key) -> Option<Key> {
    let owned = !key.mesh.is_empty() && key.kind != registry::DATAPLANE;
    owned.then(|| Key::global(registry::MESH, &key.mesh))
}

/// Whether a Secret that was generated for a MeshIdentity gets another value.
fn replaces_generated(stored: &Resource, spec: &Spec) -> bool {
    let is_owned_by_identity = stored.meta.owner.as_ref().is_some_and(|owner| owner.kind == registry::MESH_IDENTITY);
    stored.key.kind == registry::SECRET && is_owned_by_identity && stored.spec != *spec
}
