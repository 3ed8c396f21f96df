//! Deletes the Dataplanes that proxies have registered with revoked tokens. Their callers would otherwise go on calling the address
//! that a thief has chosen: he can avoid the deregistration at the end of his stream.

use std::collections::BTreeSet;

use identity::token::{KeyRing, revoked_ids, secret_data};
use model::Key;
use model::kinds::dataplane::Registration;
use model::registry::{DATAPLANE, MESH};
use store::ResourceTimers;

use super::identities::lost_proxies;
use super::pass::Pass;
use super::settings::ControllerSettings;
use super::stale_insights::after;

/// Waits for the deregistration delay after a list has changed, so that proxies can register again with a new token.
pub(crate) fn deregister(pass: &mut Pass, settings: &ControllerSettings, timers: &mut ResourceTimers) {
    let meshes: Vec<_> = pass.state().list_kind(MESH).map(|mesh| mesh.key.name.clone()).collect();
    for mesh in meshes {
        for key in KeyRing::dataplane(&mesh).revocations() {
            let Some(list) = pass.state().get(&key).cloned() else { continue };
            let changed = timers.observe(&key, list.meta.modification_time, pass.now());
            let due = after(changed, settings.deregistration_delay);
            if due > pass.now() {
                pass.wake_at(due);
                continue;
            }
            let data = secret_data(&list).unwrap_or_default();
            let text = text_files::decode_lossy(&data);
            let revoked = BTreeSet::from_iter(revoked_ids(&text));
            for dataplane in registered_with(pass, &mesh, &revoked) {
                tracing::info!(%dataplane, "deleting a Dataplane that was registered with a revoked token");
                pass.delete(&dataplane);
            }
            lost_proxies::update(pass, &mesh, |lost| lost.0.retain(|_, it| !revoked.contains(it.token_id.as_str())));
        }
    }
}

fn registered_with(pass: &Pass, mesh: &str, revoked: &BTreeSet<&str>) -> Vec<Key> {
    let is_revoked = |registration: &Registration| revoked.contains(registration.token_id.as_str());
    let dataplanes = pass.state().in_mesh(DATAPLANE, mesh);
    dataplanes
        .filter(|dataplane| dataplane.status().is_some_and(is_revoked))
        .map(|dataplane| dataplane.key.clone())
        .collect()
}
