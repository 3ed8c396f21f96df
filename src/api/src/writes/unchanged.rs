//! Recognizes a write that would change nothing, although the control plane maintains some fields of specs.

use model::Spec;
use model::kinds::dataplane::Dataplane;
use model::kinds::mesh_service::MeshService;
use store::{Op, State, StatusChange};

pub(super) fn is_unchanged(state: &State, op: &Op) -> bool {
    let (Op::Put(put), Some(stored)) = (op, state.get(op.key())) else { return false };
    let keeps_status = match &put.status {
        StatusChange::Keep => true,
        StatusChange::Set(status) => stored.status.as_ref() == Some(status),
    };
    keeps_status && put.labels == stored.meta.labels && is_same_spec(&stored.spec, &put.spec)
}

fn is_same_spec(stored: &Spec, new: &Spec) -> bool {
    if let Some((stored, new)) = stored.get::<MeshService>().zip(new.get::<MeshService>()) {
        let identities = if new.identities.is_empty() { &stored.identities } else { &new.identities };
        return *stored == MeshService { state: stored.state.clone(), identities: identities.clone(), ..new.clone() };
    }
    if let Some((stored, mut new)) = stored.get::<Dataplane>().zip(new.get::<Dataplane>().cloned()) {
        let inbounds = new.networking.iter_mut().flat_map(|networking| &mut networking.inbound).zip(stored.inbounds());
        for (new, stored) in inbounds.filter(|(new, _)| new.service_probe.is_some() && new.is_ready()) {
            new.state.clone_from(&stored.state);
            new.health.clone_from(&stored.health);
        }
        return *stored == new;
    }
    stored == new
}
