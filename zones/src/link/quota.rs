//! How much memory the resources of one zone may take, here and in all other zones.

use std::collections::BTreeMap;

use model::kinds::mesh_service::MeshService;
use model::labels::{NAMESPACE, POLICY_ROLE, namespace_of_http_route};
use model::registry::MESH_HTTP_ROUTE;
use model::{KdsFlags, Kind, Labels, Resource, Spec};

use crate::flow::ResourceCopy;

/// What a port of a service counts, in bytes. It is a listener and a cluster in each transparent proxy of each zone.
const PORT_BYTES: usize = 32 * 1024;

/// A namespace may use so many times what remains free. So it cannot take the room of the others, and many small ones can use nearly all.
/// Switches share their buffers among ports in this way ("dynamic threshold").
const NAMESPACE_FACTOR: usize = 3;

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

/// The namespace that a resource counts for. Those that are made of HTTPRoutes are stored in the namespace of the control plane.
fn author(kind: Kind, labels: &Labels) -> Option<&str> {
    let is_system_route = kind == MESH_HTTP_ROUTE && labels.get(POLICY_ROLE).is_none_or(|role| role == "system");
    namespace_of_http_route(labels).filter(|_| is_system_route).or_else(|| labels.get(NAMESPACE).map(String::as_str))
}

/// A resource does not fit. A number is the limit.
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
    #[error(
        "its namespace would leave too little of multizone.global.kds.{0} of the global control plane for the rest of the zone"
    )]
    Namespace(&'static str),
}

/// The limits of a zone, and what it uses.
#[derive(Debug)]
pub(super) struct Quota {
    max: ZoneSize,
    used: ZoneSize,
    by_namespace: BTreeMap<String, ZoneSize>,
    /// The smallest growth that was refused, with its namespace.
    refused: Option<(Option<String>, ZoneSize)>,
}

impl Quota {
    pub(super) fn new(max: ZoneSize) -> Self {
        Self { max, used: ZoneSize::default(), by_namespace: BTreeMap::new(), refused: None }
    }

    /// Counts these resources, and no others.
    pub(super) fn count<'a>(&mut self, stored: impl Iterator<Item = &'a Resource>) {
        (self.used, self.by_namespace) = Default::default();
        stored.for_each(|stored| {
            self.change(author(stored.key.kind, &stored.meta.labels), |used| used.plus(ZoneSize::of_stored(stored)))
        });
    }

    /// A resource is deleted.
    pub(super) fn release(&mut self, stored: &Resource) {
        self.change(author(stored.key.kind, &stored.meta.labels), |used| used.minus(ZoneSize::of_stored(stored)));
    }

    /// Counts a copy in place of `stored`. A zone that is above a limit may make changes that do not add to that.
    pub(super) fn replace(&mut self, stored: Option<&Resource>, copy: &ResourceCopy) -> Result<(), OverQuota> {
        // A copy without a status keeps the stored one.
        let status = copy.status.as_ref().or_else(|| stored?.status.as_ref());
        let size = ZoneSize::of(copy.key.kind, &copy.labels, &copy.spec, status);
        let growth = size.minus(stored.map(ZoneSize::of_stored).unwrap_or_default());
        let namespace = author(copy.key.kind, &copy.labels);
        if let Err(over) = self.check(namespace, growth) {
            let weight = |growth: &ZoneSize| growth.stored.max(growth.shared);
            if self.refused.as_ref().is_none_or(|(_, smallest)| weight(&growth) < weight(smallest)) {
                self.refused = Some((namespace.map(str::to_owned), growth));
            }
            return Err(over);
        }
        stored.into_iter().for_each(|stored| self.release(stored));
        self.change(namespace, |used| used.plus(size));
        Ok(())
    }

    /// Whether something that was refused would fit now.
    pub(super) fn has_room_again(&self) -> bool {
        self.refused.as_ref().is_some_and(|(namespace, growth)| self.check(namespace.as_deref(), *growth).is_ok())
    }

    fn check(&self, namespace: Option<&str>, growth: ZoneSize) -> Result<(), OverQuota> {
        let own = namespace.map(|namespace| self.by_namespace.get(namespace).copied().unwrap_or_default());
        let limits = [
            ((|size| size.stored) as fn(ZoneSize) -> usize, OverQuota::Stored(self.max.stored), "maxZoneSize"),
            (|size| size.shared, OverQuota::Shared(self.max.shared), "maxSharedSize"),
        ];
        for (part, over, setting) in limits.into_iter().filter(|(part, ..)| part(growth) > 0) {
            let free = part(self.max).checked_sub(part(self.used.plus(growth))).ok_or(over)?;
            if own.is_some_and(|own| part(own.plus(growth)) > free.saturating_mul(NAMESPACE_FACTOR)) {
                return Err(OverQuota::Namespace(setting));
            }
        }
        Ok(())
    }

    fn change(&mut self, namespace: Option<&str>, change: impl Fn(ZoneSize) -> ZoneSize) {
        self.used = change(self.used);
        let Some(namespace) = namespace else { return };
        let own = change(self.by_namespace.remove(namespace).unwrap_or_default());
        if own != ZoneSize::default() {
            self.by_namespace.insert(namespace.to_owned(), own);
        }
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

    #[test]
    fn a_namespace_leaves_room_for_the_others() {
        let of = |namespace: &str| ResourceCopy {
            labels: Labels::from([(NAMESPACE.into(), namespace.into())]),
            ..service(1)
        };
        let ZoneSize { stored, shared } = ZoneSize::of(MESH_SERVICE, &of("a").labels, &of("a").spec, None);
        for max in
            [ZoneSize { shared: 400 * shared, ..ZoneSize::MAX }, ZoneSize { stored: 400 * stored, ..ZoneSize::MAX }]
        {
            let mut quota = Quota::new(max);
            let taken =
                ["a", "b", "c"].map(|name| (0..1000).filter(|_| quota.replace(None, &of(name)).is_ok()).count());
            assert_eq!(taken, [300, 75, 18]);
            assert!(matches!(quota.replace(None, &of("a")), Err(OverQuota::Namespace(_))));
        }
    }

    #[test]
    fn a_route_counts_for_the_namespace_that_wrote_it() {
        for (kind, role, expected) in [
            (MESH_HTTP_ROUTE, "system", "author"),
            (MESH_HTTP_ROUTE, "producer", "stored"),
            (MESH_SERVICE, "system", "stored"),
        ] {
            let labels =
                [(NAMESPACE, "stored"), (POLICY_ROLE, role), (model::labels::HTTP_ROUTE_OWNER, "author_route-1")];
            let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
            assert_eq!(author(kind, &labels), Some(expected), "{kind} {role}");
        }
    }

    #[test]
    fn a_deletion_makes_room_for_what_was_refused() {
        let ResourceCopy { key, spec, .. } = service(4);
        let stored = Resource { key, meta: Meta::new(Timestamp::UNIX_EPOCH), spec, status: None };
        let mut quota = Quota::new(ZoneSize { shared: 10 * PORT_BYTES, ..ZoneSize::MAX });
        quota.count([&stored, &stored].into_iter());
        assert!(!quota.has_room_again());
        for ports in [20, 3, 20] {
            assert!(quota.replace(None, &service(ports)).is_err() && !quota.has_room_again());
        }
        quota.release(&stored);
        assert!(quota.has_room_again());
    }
}
