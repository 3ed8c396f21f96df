//! Which SPIFFE IDs a Dataplane may have if only some of its labels are granted.

use super::{selects, spiffe_id};
use crate::kinds::dataplane::Registration;
use crate::meta::Labels;
use crate::resource::Resource;

/// The ID that peers accept for a stored Dataplane from a MeshIdentity that selects it. `None` if it depends on labels that the
/// proxy has only claimed: it may have registered before the identity existed.
pub fn accepted_id(identity: &Resource, dataplane: &Resource, labels: &Labels, zone: &str) -> Option<String> {
    let registration =
        dataplane.status::<Registration>().filter(|registration| !registration.claimed_labels.is_empty());
    let id = spiffe_id(identity, labels, zone).ok()?;
    registration
        .is_none_or(|registration| granted_id(identity, &registration.granted(labels), zone).as_ref() == Some(&id))
        .then_some(id)
}

/// The ID that the granted labels alone lead to, both in the selector of a MeshIdentity and in its template.
pub fn granted_id(identity: &Resource, granted: &Labels, zone: &str) -> Option<String> {
    selects(identity, granted).then(|| spiffe_id(identity, granted, zone).ok())?
}
