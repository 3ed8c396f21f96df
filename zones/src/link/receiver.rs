//! The control plane that receives a store's changes. The receiver's role and capabilities decide which copies are sent.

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
    /// Builds the receiver's copy of a resource; `None` if the resource is not sent to this receiver.
    pub(crate) fn copy(&self, resource: &Resource) -> Option<ResourceCopy> {
        match self {
            Self::Zone(zone) => to_zone(resource, zone),
            Self::Global(zone) => to_global(resource, zone),
        }
    }

    /// Records in a metric how long it took to compute the copies for one batch of changes, measured from `started`.
    pub(crate) fn record_generation(&self, started: tokio::time::Instant, is_changed: bool) {
        let zone = if let Self::Zone(zone) = self { zone.name.to_string() } else { "Global".to_owned() };
        let result = if is_changed { "changed" } else { "no_changes" };
        metrics::histogram!("kds_delta_generation", "reason" => "event", "result" => result, "zone_name" => zone)
            .record(server::measure::elapsed_ms(started));
    }

    /// A cheap pre-filter: returns false if the resource is certainly not sent to the receiver.
    ///
    /// A full sync keeps the resources that pass this filter in memory until they are sent, so the filter must exclude the zone's
    /// own resources. Otherwise a zone could read slowly while it keeps replacing its resources, and their old versions would
    /// fill the memory.
    pub(crate) fn may_get(&self, resource: &Resource) -> bool {
        if let Self::Zone(zone) = self { zone.admits(resource) } else { true }
    }

    /// Reads the parts of `state` that decide which copies the receiver gets: the disabled zones, the referenced Secrets, and the
    /// reserved names. A name is reserved if the copy of a global resource uses it and a copy from another zone could collide
    /// with it.
    pub(crate) fn read_state(&mut self, state: &State) {
        let Self::Zone(peer) = self else { return };
        let disabled = state.list_kind(ZONE).filter(|zone| !is_enabled(Some(zone)));
        peer.disabled = disabled.map(|zone| Arc::clone(&zone.key.name)).collect();
        let referring = REFERRING_KINDS
            .into_iter()
            .filter(|kind| peer.schema.knows_kind(*kind))
            .flat_map(|kind| state.list_kind(kind));
        peer.secrets = SecretReferences::from_resources(referring.map(Arc::as_ref));
        let kinds = registry::KINDS.iter().copied().filter(|kind| kind.kds.has(KdsFlags::SYNCED_ACROSS_ZONES));
        let resources = kinds.flat_map(|kind| state.list_kind(kind));
        peer.names_of_global = resources.filter_map(|resource| peer.name_of_global(resource)).collect();
    }

    /// Updates the information from [`Self::read_state`] with the next batch of changes.
    pub(crate) fn follow(&mut self, batch: &ChangeBatch) {
        let Self::Zone(peer) = self else { return };
        for change in &batch.changes {
            if peer.schema.knows_kind(change.key.kind) {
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

    /// Undoes the changes that these batches made to the set of referenced Secrets, so that [`Self::follow`] can replay the
    /// batches.
    pub(super) fn rewind<'a>(&mut self, batches: impl Iterator<Item = &'a Arc<ChangeBatch>>) {
        let Self::Zone(peer) = self else { return };
        for change in batches.flat_map(|batch| &batch.changes) {
            if peer.schema.knows_kind(change.key.kind) {
                peer.secrets.undo(change);
            }
        }
    }

    /// Whether both receivers get the same copies of unchanged resources, apart from Secrets.
    pub(crate) fn gets_same_copies(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Zone(one), Self::Zone(other)) => {
                one.disabled == other.disabled && one.names_of_global == other.names_of_global
            }
            (one, other) => one == other,
        }
    }

    /// Whether `secret` is referenced by any resource that the receiver gets.
    pub(super) fn refers_to(&self, secret: &Key) -> bool {
        matches!(self, Self::Zone(peer) if peer.secrets.contains(secret))
    }

    /// The Secrets that are referenced by the old or new version of any resource in the batch. The receiver may start or stop
    /// needing these Secrets.
    pub(crate) fn touched_secrets(&self, batch: &ChangeBatch) -> BTreeSet<Key> {
        let Self::Zone(_) = self else { return BTreeSet::new() };
        let resources = batch.changes.iter().flat_map(|change| [&change.before, &change.after]).flatten();
        resources.flat_map(|resource| secrets_read_for(resource)).collect()
    }

    /// Whether the batch enables or disables a zone, or changes the names that are reserved for resources of the global control
    /// plane. Both kinds of change also affect the copies of resources that are not in the batch.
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
