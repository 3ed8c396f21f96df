//! Moves the [`Transition`] of each mesh toward the terms that its resources ask for.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::mesh_identity::{IdentityRequirement, has_condition};
use model::labels::Site;
use model::registry::{DATAPLANE, MESH, MESH_IDENTITY, MESH_SUSPENSION, MESH_TLS};
use model::transition::{IdentityTerms, ProxySet, Terms, TermsDifference, TlsTerms, Transition};
use model::{Key, Labels, Resource};
use store::State;

use super::mesh_ca;
use crate::pass::Pass;
use crate::settings::ControllerSettings;

/// Writes the records of the meshes in the work set. The services of a mesh follow its record in the same pass.
pub(crate) fn reconcile(pass: &mut Pass, settings: &ControllerSettings) {
    let zone = (!settings.global).then_some(&*settings.zone);
    for mesh in &pass.work_set().identities | &pass.work_set().transitions {
        let owner = Key::global(MESH, &mesh);
        let state = pass.state();
        if state.get(&owner).is_none() {
            continue;
        }
        let record = Transition::record(&mesh, settings.global);
        let stored = state.record(&record);
        let target = find_target(state, &mesh, zone, stored.as_ref().map(|stored| &stored.used));
        let needs_steps = |from: &Terms, to: &Terms| {
            state.in_mesh(DATAPLANE, &mesh).any(|proxy| from.needs_steps_to(to, &proxy.meta.labels))
        };
        let advanced = match (stored.clone(), pass.is_forecast()) {
            (Some(stored), false) => stored.advance(target, pass.system_time(), needs_steps),
            (None, false) => Transition::settle_on(target),
            // A forecast shows the end of the transition that its writes start, and leaves any other one as it is.
            (Some(stored), true) if *stored.next.as_ref().unwrap_or(&stored.used) != target => {
                Transition::settle_on(target)
            }
            (_, true) => continue,
        };
        if stored.as_ref() == Some(&advanced) {
            continue;
        }
        match record.encode(&advanced) {
            Ok(spec) => pass.put(record.key(), Labels::new(), spec, Some(owner)),
            Err(error) => pass.report_error(format!("{}: {error}", record.key())),
        }
    }
}

/// The parts of the terms of a mesh that are changing, including those that the controller has not seen yet.
pub fn find_unsettled(state: &State, mesh: &str, site: &Site) -> TermsDifference {
    let Some(stored) = state.record(&Transition::record(mesh, site.zone().is_none())) else {
        return TermsDifference::default();
    };
    let target = find_target(state, mesh, site.zone(), Some(&stored.used));
    let mut difference = target.compare(stored.list_terms());
    difference.identities |= site.zone().is_some() && state.in_mesh(MESH_IDENTITY, mesh).any(|it| it.status.is_none());
    difference
}

/// The TLS terms of the policies in effect that `is_wanted` selects.
pub fn read_tls_terms(state: &State, mesh: &str, is_wanted: impl Fn(&Resource) -> bool) -> TlsTerms {
    let held = state.list_held().map(|(key, _)| key).filter(|key| key.kind == MESH_TLS && *key.mesh == *mesh);
    let keys = state.in_mesh(MESH_TLS, mesh).map(|policy| &policy.key).chain(held);
    let policies = keys.filter_map(|key| state.get_in_effect(key)).filter(|policy| is_wanted(policy));
    TlsTerms::read(policies, &Vec::from_iter(state.in_mesh(MESH_SUSPENSION, mesh)))
}

/// The identities whose SPIFFE IDs services announce, and that issue certificates.
pub(crate) fn list_ready_identities(state: &State, mesh: &str, zone: &str) -> BTreeSet<IdentityTerms> {
    let is_ready = |identity: &&Arc<Resource>| has_condition(identity, "Ready") || mesh_ca::was_ready(state, identity);
    state.in_mesh(MESH_IDENTITY, mesh).filter(is_ready).filter_map(|it| IdentityTerms::read(it, zone)).collect()
}

/// The terms that the resources of a mesh ask for. `zone` is `None` on a global control plane, which orders only TLS versions and
/// ciphers: calls between zones are never in plaintext.
fn find_target(state: &State, mesh: &str, zone: Option<&str>, used: Option<&Terms>) -> Terms {
    let Some(zone) = zone else {
        return Terms { tls: read_tls_terms(state, mesh, |policy| !policy.is_local()), ..Terms::default() };
    };
    let identities = list_ready_identities(state, mesh, zone);
    let required = IdentityRequirement::read(mesh, |key| state.get(key)).list_selectors();
    let selected = state.in_mesh(MESH_IDENTITY, mesh).filter_map(|identity| IdentityTerms::read_selector(identity));
    let wanted = ProxySet::from_iter(selected.chain(required));
    // A proxy that runs in plaintext gets no change until its identity is ready, so its callers must not move on before that.
    let postponed = used.filter(|used| !used.encrypted.includes(&wanted)).and_then(|used| {
        let kept = used.encrypted.list_selectors().filter(|selector| wanted.contains(selector));
        let possible = ProxySet::from_iter(identities.iter().map(|it| &it.selector).chain(kept).cloned());
        let mut proxies = state.in_mesh(DATAPLANE, mesh).filter(|proxy| IdentityRequirement::All.applies_to(proxy));
        let waits =
            |labels: &Labels| wanted.contains(labels) && !possible.contains(labels) && !used.encrypted.contains(labels);
        proxies.any(|proxy| waits(&proxy.meta.labels)).then_some(possible)
    });
    Terms { encrypted: postponed.unwrap_or(wanted), identities, tls: read_tls_terms(state, mesh, |_| true) }
}
