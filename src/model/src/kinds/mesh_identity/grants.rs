//! Which SPIFFE IDs a Dataplane may have if only some of its labels are granted.

use super::{default_path, selects, spiffe_id};
use crate::identifiers::spiffe;
use crate::kinds::dataplane::Registration;
use crate::meta::Labels;
use crate::resource::Resource;

/// The ID that peers accept for a stored Dataplane from a MeshIdentity that selects it. `None` if it depends on labels that the
/// proxy has only claimed: it may have registered before the identity existed.
pub fn accepted_id(identity: &Resource, dataplane: &Resource, labels: &Labels, zone: &str) -> Option<String> {
    let registration =
        dataplane.status::<Registration>().filter(|registration| !registration.claimed_labels.is_empty());
    let id = spiffe_id(identity, labels, zone).ok()?;
    registration.is_none_or(|registration| is_granted(&id, identity, &registration.granted(labels), zone)).then_some(id)
}

/// Whether the granted labels alone lead to an ID of a MeshIdentity. It may select by any label if it gives the default ID.
pub fn is_granted(id: &str, identity: &Resource, granted: &Labels, zone: &str) -> bool {
    selects(identity, granted) && spiffe_id(identity, granted, zone).is_ok_and(|own| own == id)
        || default_id(&identity.key.mesh, zone, granted).is_some_and(|own| own == id)
}

/// The ID that a MeshIdentity without templates gives to a dataplane with these labels.
pub fn default_id(mesh: &str, zone: &str, labels: &Labels) -> Option<String> {
    let domain = spiffe::trust_domain(None, mesh, &Labels::new(), zone).ok()?;
    spiffe::spiffe_id(&domain, default_path(labels), labels).ok().map(|id| id.to_string())
}
