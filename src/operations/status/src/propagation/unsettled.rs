//! Finds the steps that a write has to wait for.

use std::collections::BTreeSet;
use std::sync::Arc;

use api_types::{PropagationTotal, UnappliedStatus};
use controllers::identities::transitions::find_unsettled;
use model::kinds::config::Record;
use model::kinds::mesh_service::ProtocolChange;
use model::labels::{Site, WORKLOAD};
use model::registry::{
    DATAPLANE, MESH, MESH_IDENTITY, MESH_SERVICE, MESH_SUSPENSION, MESH_TLS, MESH_TRAFFIC_PERMISSION,
};
use model::transition::{TermsDifference, Transition, TransitionStep};
use model::{Fault, FaultReason, Key, Kind, Resource};
use store::{Revision, State};

const ANY_CHANGE: TermsDifference = TermsDifference { encrypted: true, identities: true, tls: true };

/// Whether a resource of this kind is not fully in effect during these changes. Plaintext passes without a permission.
fn is_delayed(kind: Kind, changes: TermsDifference) -> bool {
    changes.encrypted && [MESH, MESH_IDENTITY, MESH_TLS, MESH_TRAFFIC_PERMISSION].contains(&kind)
        || changes.identities && [MESH, MESH_IDENTITY].contains(&kind)
        || changes.tls && [MESH, MESH_TLS, MESH_SUSPENSION].contains(&kind)
}

fn name_mesh(key: &Key) -> &str {
    if key.kind == MESH { &key.name } else { &key.mesh }
}

/// The MeshService whose protocols a write of this resource can change.
fn find_service<'a>(state: &'a State, key: &Key) -> Option<&'a Arc<Resource>> {
    match key.kind {
        kind if kind == DATAPLANE => state.get(&Key::new(MESH_SERVICE, &key.mesh, state.get(key)?.label(WORKLOAD)?)),
        kind => state.get(key).filter(|_| kind == MESH_SERVICE),
    }
}

/// The Meshes and MeshServices whose steps delay these resources.
pub(crate) fn list_subjects(state: &State, site: &Site, keys: &[Key]) -> BTreeSet<Key> {
    let written = keys.iter().filter(|key| is_delayed(key.kind, ANY_CHANGE)).map(|key| (name_mesh(key), key.kind));
    let meshes = BTreeSet::from_iter(written).into_iter();
    let meshes = meshes.filter(|(mesh, kind)| is_delayed(*kind, find_unsettled(state, mesh, site)));
    let services =
        keys.iter().filter_map(|key| find_service(state, key)).filter(|it| ProtocolChange::list(it).is_some());
    meshes.map(|(mesh, _)| Key::global(MESH, mesh)).chain(services.map(|service| service.key.clone())).collect()
}

/// The records and services whose steps have ended since a write of these resources, each with the revision of its last step.
pub(crate) fn list_last_steps(state: &State, keys: &[Key], written: Revision) -> BTreeSet<(Revision, Key)> {
    let meshes = keys.iter().filter(|key| is_delayed(key.kind, ANY_CHANGE)).map(name_mesh);
    let records = meshes.filter_map(|mesh| state.get(&Transition::record(mesh, false).key()));
    let subjects = records.chain(keys.iter().filter_map(|key| find_service(state, key)));
    let changed = crate::written::list_last_changes(state, subjects.map(|it| &it.key), state.revision()).into_iter();
    let had_steps = |subject: &Resource| {
        ProtocolChange::list(subject).is_some()
            || Record::<Transition>::parse(subject).is_some_and(|it| it.find_step().is_some())
    };
    let last_steps = changed.filter(|(at, change)| *at > written && change.before.as_deref().is_some_and(had_steps));
    last_steps.map(|(at, change)| (at, change.key)).collect()
}

/// Marks a report as unfinished for these subjects. Only the leader knows whom they wait for, and not at once.
pub(crate) fn add_to_report(total: &mut PropagationTotal, state: &State, subjects: &BTreeSet<Key>) {
    let is_about = |item: &UnappliedStatus, subject: &Key| {
        item.reason == FaultReason::WaitingForProxies && item.origins.iter().any(|it| it.is(subject))
    };
    let warnings = &mut total.impact.warnings;
    warnings.retain(|it| it.reason != FaultReason::WaitingForProxies || subjects.iter().any(|key| is_about(it, key)));
    for subject in subjects {
        if !warnings.iter().any(|item| is_about(item, subject)) {
            let started = state.record(&Transition::record(&subject.name, false)).filter(|it| it.find_step().is_some());
            let step = match started {
                _ if subject.kind == MESH_SERVICE => "the protocol of a port is changing",
                Some(started) => describe_step(&started),
                None => "the control plane has not begun the first step",
            };
            warnings.insert((&Fault::new(subject, FaultReason::WaitingForProxies, step)).into());
        }
    }
    total.propagation.folded &= subjects.is_empty();
    total.complete &= subjects.is_empty();
}

/// Names the step, and what holds until its end.
pub(crate) fn describe_step(transition: &Transition) -> &'static str {
    let is_first = transition.find_step() != Some(TransitionStep::Using);
    let changes = transition.find_difference();
    match (is_first, transition.delays_encryption(), changes.encrypted, changes.tls) {
        (true, true, ..) => "step 1 of 3: calls stay in plaintext until all proxies accept mTLS, at most for 5 minutes",
        (false, true, ..) => {
            "step 2 of 3: ports accept plaintext without permissions until all callers use mTLS, at most for 5 minutes"
        }
        (true, _, true, _) => {
            "step 1 of 3: calls keep mTLS, and new proxies wait, until all proxies accept plaintext, at most for 5 minutes"
        }
        (false, _, true, _) => "step 2 of 3: proxies keep their certificates until all callers use plaintext",
        (true, .., true) => "step 1 of 3: the old TLS versions and ciphers stay until all proxies accept the new ones",
        (false, .., true) => {
            "step 2 of 3: the old TLS versions and ciphers stay until all proxies can use the new ones"
        }
        (true, ..) => "step 1 of 3: proxies keep their identities until all callers accept the new ones",
        (false, ..) => "step 2 of 3: callers accept the old identities until all proxies use the new ones",
    }
}
