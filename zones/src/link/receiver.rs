//! Who receives the changes of a store, which decides what is sent.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::references::{REFERRING_KINDS, secrets_read_for};
use model::kinds::zone::Zone;
use model::registry::ZONE;
use model::{Change, KdsFlags, Key, Resource, registry};
use store::{ChangeBatch, State};

use crate::flow::{ResourceCopy, SecretReferences, ZoneIdentity, ZonePeer, to_global, to_zone};

/// The control plane to which an outbox sends.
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

    /// Records the time since `started`, in which its part of a change was computed.
    pub(crate) fn record_generation(&self, started: std::time::Instant, is_changed: bool) {
        let zone = if let Self::Zone(zone) = self { zone.name.to_string() } else { "Global".to_owned() };
        let result = if is_changed { "changed" } else { "no_changes" };
        metrics::histogram!("kds_delta_generation", "reason" => "event", "result" => result, "zone_name" => zone)
            .record(server::measure::elapsed_ms(started));
    }

    /// `false` if it gets no copy. What waits for a zone must not keep that zone's own resources, which it can replace at will.
    pub(crate) fn may_get(&self, resource: &Resource) -> bool {
        if let Self::Zone(zone) = self { zone.admits(resource) } else { true }
    }

    /// Learns what a state says of the receiver: which zones are disabled, which Secrets it needs, and which names are taken.
    pub(crate) fn look_at(&mut self, state: &State) {
        let Self::Zone(peer) = self else { return };
        let disabled = state.list_kind(ZONE).filter(|zone| !is_enabled(Some(zone)));
        peer.disabled = disabled.map(|zone| Arc::clone(&zone.key.name)).collect();
        let referring =
            REFERRING_KINDS.into_iter().filter(|kind| peer.knows_kind(*kind)).flat_map(|kind| state.list_kind(kind));
        peer.secrets = SecretReferences::from_resources(referring.map(Arc::as_ref));
        let kinds = registry::KINDS.iter().copied().filter(|kind| kind.kds.has(KdsFlags::SYNCED_ACROSS_ZONES));
        let resources = kinds.flat_map(|kind| state.list_kind(kind));
        peer.names_of_global = resources.filter_map(|resource| peer.name_of_global(resource)).collect();
    }

    /// Learns the same from the batch that follows.
    pub(crate) fn follow(&mut self, batch: &ChangeBatch) {
        let Self::Zone(peer) = self else { return };
        for change in &batch.changes {
            if peer.knows_kind(change.key.kind) {
                peer.secrets.follow(change);
            }
            let [before, after] =
                [&change.before, &change.after].map(|resource| peer.name_of_global(resource.as_ref()?));
            if let Some(name) = before {
                peer.names_of_global.remove(&name);
            }
            peer.names_of_global.extend(after);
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
        for change in batches.flat_map(|batch| &batch.changes) {
            if peer.knows_kind(change.key.kind) {
                peer.secrets.undo(change);
            }
        }
    }

    /// Whether resources that did not change are sent alike to both, apart from Secrets.
    pub(crate) fn is_alike(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Zone(one), Self::Zone(other)) => {
                one.disabled == other.disabled && one.names_of_global == other.names_of_global
            }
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

    /// Whether the batch enables or disables a zone, or takes a name that a zone may have used. That changes what is sent of
    /// resources that did not change.
    pub(super) fn is_changed_by(&self, batch: &ChangeBatch) -> bool {
        let Self::Zone(peer) = self else { return false };
        batch.changes.iter().any(|Change { key, before, after }| {
            let [old, new] = [before, after].map(|resource| peer.name_of_global(resource.as_ref()?));
            old != new || key.kind == ZONE && is_enabled(before.as_ref()) != is_enabled(after.as_ref())
        })
    }
}

fn is_enabled(zone: Option<&Arc<Resource>>) -> bool {
    zone.and_then(|zone| zone.spec::<Zone>()).is_none_or(Zone::is_enabled)
}
