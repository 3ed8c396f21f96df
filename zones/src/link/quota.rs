//! How much memory the resources of one zone may take, here and in all other zones.

use model::kinds::mesh_service::MeshService;
use model::{KdsFlags, Kind, Labels, Resource, Spec};

use crate::flow::ResourceCopy;

/// What a port of a service counts, in bytes. It is a listener and a cluster in each transparent proxy of each zone.
const PORT_BYTES: usize = 32 * 1024;

/// Estimated memory of resources of a zone, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ZoneSize {
    /// Of all, on the global control plane (`multizone.global.kds.maxZoneSize`).
    pub stored: usize,
    /// Of the kinds that other zones get, with the ports of services (`multizone.global.kds.maxSharedSize`).
    pub shared: usize,
}

impl ZoneSize {
    /// No limit.
    pub const MAX: Self = Self { stored: usize::MAX, shared: usize::MAX };

    fn of(kind: Kind, labels: &Labels, spec: &Spec, status: Option<&Spec>) -> Self {
        let stored = store::memory_of(labels, spec, status);
        if !kind.kds.has(KdsFlags::SYNCED_ACROSS_ZONES) {
            return Self { stored, shared: 0 };
        }
        let ports = spec.get::<MeshService>().map_or(0, |service| service.ports.len());
        Self { stored, shared: stored + ports * PORT_BYTES }
    }

    fn of_stored(resource: &Resource) -> Self {
        Self::of(resource.key.kind, &resource.meta.labels, &resource.spec, resource.status.as_ref())
    }

    fn plus(self, other: Self) -> Self {
        Self { stored: self.stored.saturating_add(other.stored), shared: self.shared.saturating_add(other.shared) }
    }

    fn minus(self, other: Self) -> Self {
        Self { stored: self.stored.saturating_sub(other.stored), shared: self.shared.saturating_sub(other.shared) }
    }
}

/// A resource does not fit. The number is the limit.
#[derive(Debug, thiserror::Error)]
pub(super) enum OverQuota {
    #[error(
        "the resources of the zone need more than {0} bytes of memory here, see multizone.global.kds.maxZoneSize of the \
         global control plane"
    )]
    Stored(usize),
    #[error(
        "the services and policies of the zone need more than {0} bytes of memory in other zones, see \
         multizone.global.kds.maxSharedSize of the global control plane"
    )]
    Shared(usize),
}

/// The limits of a zone, and what it uses.
#[derive(Debug)]
pub(super) struct Quota {
    max: ZoneSize,
    used: ZoneSize,
}

impl Quota {
    pub(super) fn new(max: ZoneSize) -> Self {
        Self { max, used: ZoneSize::default() }
    }

    /// Counts these resources, and no others.
    pub(super) fn count<'a>(&mut self, stored: impl Iterator<Item = &'a Resource>) {
        self.used = stored.map(ZoneSize::of_stored).fold(ZoneSize::default(), ZoneSize::plus);
    }

    /// A resource is deleted.
    pub(super) fn release(&mut self, stored: &Resource) {
        self.used = self.used.minus(ZoneSize::of_stored(stored));
    }

    /// Counts a copy in place of `stored`. A zone that is above a limit may make changes that do not add to that.
    pub(super) fn replace(&mut self, stored: Option<&Resource>, copy: &ResourceCopy) -> Result<(), OverQuota> {
        // A copy without a status keeps the stored one.
        let status = copy.status.as_ref().or_else(|| stored?.status.as_ref());
        let without = self.used.minus(stored.map(ZoneSize::of_stored).unwrap_or_default());
        let with = without.plus(ZoneSize::of(copy.key.kind, &copy.labels, &copy.spec, status));
        if with.stored > self.max.stored.max(self.used.stored) {
            return Err(OverQuota::Stored(self.max.stored));
        }
        if with.shared > self.max.shared.max(self.used.shared) {
            return Err(OverQuota::Shared(self.max.shared));
        }
        self.used = with;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use model::registry::{DATAPLANE, MESH_SERVICE};
    use model::{Key, Meta, Timestamp};
    use serde_json::{Value, json};

    use super::*;

    fn copy(kind: Kind, spec: Value) -> ResourceCopy {
        let spec = (kind.codec.decode)(spec).unwrap();
        ResourceCopy { key: Key::new(kind, "default", "web"), labels: Labels::new(), spec, status: None }
    }

    fn service(ports: u16) -> ResourceCopy {
        copy(MESH_SERVICE, json!({"ports": (1..=ports).map(|port| json!({"port": port})).collect::<Vec<_>>()}))
    }

    #[test]
    fn the_ports_that_a_zone_shares_are_limited() {
        let mut quota = Quota::new(ZoneSize { shared: 10 * PORT_BYTES, ..ZoneSize::MAX });
        quota.replace(None, &service(6)).unwrap();
        assert!(matches!(quota.replace(None, &service(6)), Err(OverQuota::Shared(_))));
        for _ in 0..1000 {
            quota.replace(None, &copy(DATAPLANE, json!({}))).expect("other zones get no Dataplanes");
        }
        quota.replace(None, &service(3)).unwrap();
    }

    #[test]
    fn a_zone_above_its_limit_may_only_shrink() {
        let ResourceCopy { key, spec, .. } = service(20);
        let stored = Resource { key, meta: Meta::new(Timestamp::UNIX_EPOCH), spec, status: None };
        let mut quota = Quota::new(ZoneSize { shared: 10 * PORT_BYTES, ..ZoneSize::MAX });
        quota.count([&stored].into_iter());
        assert!(quota.replace(Some(&stored), &service(21)).is_err());
        quota.replace(Some(&stored), &service(20)).unwrap();
        quota.release(&stored);
        quota.replace(None, &service(9)).unwrap();
    }
}
