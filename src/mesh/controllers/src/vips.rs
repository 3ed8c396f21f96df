//! The virtual addresses that destinations have. `services::vip_allocator` assigns them.

use std::net::IpAddr;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::kinds::mesh_external_service::MeshExternalServiceStatus;
use model::kinds::mesh_multi_zone_service::MeshMultiZoneServiceStatus;
use model::kinds::mesh_service::MeshServiceStatus;
use model::registry::{CONFIG, MESH_SERVICE};
use model::{Change, Key, Kind, Resource};

use super::settings::ControllerSettings;

pub(crate) const LAST_ASSIGNED_NAME: &str = "kuma-last-virtual-addresses";

/// The key of the Config that records the last assigned address of each kind.
pub fn last_assigned_key() -> Key {
    Key::global(CONFIG, LAST_ASSIGNED_NAME)
}

/// The virtual addresses in the status of a destination.
pub fn vips(resource: &Resource) -> Vec<&str> {
    if let Some(status) = resource.status::<MeshServiceStatus>() {
        status.vips.iter().map(|v| v.ip.as_str()).collect()
    } else if let Some(status) = resource.status::<MeshMultiZoneServiceStatus>() {
        status.vips.iter().map(|v| v.ip.as_str()).collect()
    } else if let Some(status) = resource.status::<MeshExternalServiceStatus>() {
        Some(status.vip.ip.as_str()).filter(|ip| !ip.is_empty()).into_iter().collect()
    } else {
        Vec::new()
    }
}

/// Virtual addresses in use, and destinations without one in their block, by kind.
#[derive(Clone, Debug)]
pub struct AllocatedVips {
    settings: Arc<ControllerSettings>,
    /// Number of destinations with each address.
    taken: OrdMap<Kind, OrdMap<IpAddr, usize>>,
    without: OrdMap<Kind, OrdSet<Key>>,
}

impl AllocatedVips {
    pub(crate) fn new(settings: &ControllerSettings) -> Self {
        Self { settings: Arc::new(settings.clone()), taken: OrdMap::new(), without: OrdMap::new() }
    }

    /// An address in a former block is replaced, because proxies may name it as an endpoint now. Kubernetes gives its services theirs.
    fn needs_address(&self, destination: &Resource) -> bool {
        let settings = &self.settings;
        let kind = destination.key.kind;
        let own = vips(destination);
        let is_of_kubernetes = settings.kubernetes
            && kind == MESH_SERVICE
            && destination.is_local()
            && !model::labels::is_universal(&destination.meta.labels);
        let is_outside = |ip: &&str| {
            settings.cidr(kind).zip(ip.parse::<IpAddr>().ok()).is_some_and(|(block, ip)| !block.contains(&ip))
        };
        own.is_empty() || !is_of_kubernetes && own.iter().any(is_outside)
    }

    /// Applies a change of a destination.
    pub(crate) fn follow(&mut self, change: &Change) {
        let kind = change.key.kind;
        let addresses = |resource: &Option<Arc<Resource>>| -> Vec<IpAddr> {
            resource.iter().flat_map(|r| vips(r)).filter_map(|ip| ip.parse().ok()).collect()
        };
        let taken = self.taken.entry(kind).or_default();
        for ip in addresses(&change.before) {
            match taken.get_mut(&ip) {
                Some(count) if *count > 1 => *count -= 1,
                _ => {
                    taken.remove(&ip);
                }
            }
        }
        for ip in addresses(&change.after) {
            *taken.entry(ip).or_insert(0) += 1;
        }
        let needs_address = change.after.as_ref().is_some_and(|after| self.needs_address(after));
        let without = self.without.entry(kind).or_default();
        if needs_address {
            without.insert(change.key.clone());
        } else {
            without.remove(&change.key);
        }
    }

    /// The addresses of a kind, each with the number of destinations that have it.
    pub(crate) fn taken(&self, kind: Kind) -> OrdMap<IpAddr, usize> {
        self.taken.get(&kind).cloned().unwrap_or_default()
    }

    /// Destinations of a kind without an address.
    pub(crate) fn without(&self, kind: Kind) -> OrdSet<Key> {
        self.without.get(&kind).cloned().unwrap_or_default()
    }
}
