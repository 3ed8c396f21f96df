//! Who receives the changes of a store, which decides what is sent.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::references::{REFERRING_KINDS, secrets_read_for};
use model::kinds::zone::Zone;
use model::registry::ZONE;
use model::{Change, Key, Resource};
use store::{ChangeBatch, State};

use crate::flow::{ResourceCopy, SecretReferences, ZoneIdentity, ZonePeer, to_global, to_zone};

/// Who receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Receiver {
    /// A zone.
    Zone(ZonePeer),
    /// The global control plane of this zone.
    Global(ZoneIdentity),
}

impl Receiver {
    /// The copy of a resource that it gets; `None` when it gets none.
    pub(crate) fn copy(&self, resource: &Resource) -> Option<ResourceCopy> {
        match self {
            Self::Zone(zone) => to_zone(resource, zone),
            Self::Global(zone) => to_global(resource, zone),
        }
    }

    /// Learns what a state says of the receiver: which zones are disabled, and which Secrets it needs.
    pub(crate) fn look_at(&mut self, state: &State) {
        let Self::Zone(peer) = self else { return };
        let disabled = state.of_kind(ZONE).filter(|zone| !is_enabled(Some(zone)));
        peer.disabled = disabled.map(|zone| Arc::clone(&zone.key.name)).collect();
        let referring = REFERRING_KINDS.into_iter().flat_map(|kind| state.of_kind(kind));
        peer.secrets = SecretReferences::of(referring.map(Arc::as_ref));
    }

    /// Learns the same from the batch that follows.
    pub(crate) fn follow(&mut self, batch: &ChangeBatch) {
        let Self::Zone(peer) = self else { return };
        for change in &batch.changes {
            peer.secrets.follow(change);
            if change.key.kind == ZONE && is_enabled(change.after.as_ref()) {
                peer.disabled.remove(&change.key.name);
            } else if change.key.kind == ZONE {
                peer.disabled.insert(Arc::clone(&change.key.name));
            }
        }
    }

    /// Forgets what batches said of Secrets, so that they can follow again.
    pub(super) fn go_back<'a>(&mut self, batches: impl Iterator<Item = &'a Arc<ChangeBatch>>) {
        let Self::Zone(peer) = self else { return };
        batches.flat_map(|batch| &batch.changes).for_each(|change| peer.secrets.undo(change));
    }

    /// Whether resources that did not change are sent alike to both, apart from Secrets.
    pub(crate) fn is_alike(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Zone(one), Self::Zone(other)) => one.disabled == other.disabled,
            (one, other) => one == other,
        }
    }

    /// Whether a resource that is sent to the receiver refers to a Secret.
    pub(super) fn refers_to(&self, secret: &Key) -> bool {
        matches!(self, Self::Zone(peer) if peer.secrets.contains(secret))
    }

    /// The Secrets to which changed resources refer now or referred before. The receiver may need them now, or no longer.
    pub(crate) fn touched_secrets(&self, batch: &ChangeBatch) -> BTreeSet<Key> {
        let Self::Zone(_) = self else { return BTreeSet::new() };
        let resources = batch.changes.iter().flat_map(|change| [&change.before, &change.after]).flatten();
        resources.flat_map(|resource| secrets_read_for(resource)).collect()
    }

    /// Whether the batch enables or disables a zone. That changes what is sent of resources that did not change.
    pub(super) fn is_changed_by(&self, batch: &ChangeBatch) -> bool {
        let is_switched = |change: &Change| {
            change.key.kind == ZONE && is_enabled(change.before.as_ref()) != is_enabled(change.after.as_ref())
        };
        matches!(self, Self::Zone(_)) && batch.changes.iter().any(is_switched)
    }
}

fn is_enabled(zone: Option<&Arc<Resource>>) -> bool {
    zone.and_then(|zone| zone.spec::<Zone>()).is_none_or(Zone::is_enabled)
}
