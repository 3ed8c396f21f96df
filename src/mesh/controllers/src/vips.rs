//! Assigns virtual addresses to destinations.

use std::net::IpAddr;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use ipnet::IpNet;
use model::kinds::destination::Vip;
use model::kinds::mesh_external_service::MeshExternalServiceStatus;
use model::kinds::mesh_multi_zone_service::MeshMultiZoneServiceStatus;
use model::kinds::mesh_service::MeshServiceStatus;
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use model::{Change, Key, Kind, Resource};

use super::pass::Pass;
use super::settings::ControllerSettings;

/// Assigns the next free address of the kind's block to each destination without one. `high` is the last
/// assigned address of each block: during this term, addresses of deleted services are reused only when the end of
/// the block is reached, because clients may still use them.
pub fn reconcile(pass: &mut Pass, settings: &ControllerSettings, high: &mut LastAllocated) {
    if !pass.work_set().addresses {
        return;
    }
    for kind in [MESH_SERVICE, MESH_EXTERNAL_SERVICE, MESH_MULTI_ZONE_SERVICE] {
        let Some(block) = settings.cidr(kind) else { continue };
        let without = pass.index().allocated().without(kind);
        let taken = pass.index().allocated().taken.get(&kind).cloned().unwrap_or_default();
        let mut next = free_addresses(block, taken, *high.get_mut(kind));
        for key in without {
            let Some(resource) = pass.state().get(&key).cloned() else { continue };
            let ip = next.next();
            match ip {
                Some(ip) => *high.get_mut(kind) = Some(ip),
                None => pass.report_error(format!("{key}: no free address is left in {block}")),
            }
            // An address in a former block does not stay either.
            if ip.is_some() || !vips(&resource).is_empty() {
                give(pass, &resource, ip);
            }
        }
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
        let (settings, kind, own) = (&self.settings, destination.key.kind, vips(destination));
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

    /// Destinations of a kind without an address.
    pub(crate) fn without(&self, kind: Kind) -> OrdSet<Key> {
        self.without.get(&kind).cloned().unwrap_or_default()
    }
}

/// Last assigned address, by kind.
#[derive(Clone, Debug, Default)]
pub struct LastAllocated {
    service: Option<IpAddr>,
    external: Option<IpAddr>,
    multi_zone: Option<IpAddr>,
}

impl LastAllocated {
    fn get_mut(&mut self, kind: Kind) -> &mut Option<IpAddr> {
        if kind == MESH_SERVICE {
            &mut self.service
        } else if kind == MESH_EXTERNAL_SERVICE {
            &mut self.external
        } else {
            &mut self.multi_zone
        }
    }
}

/// The free addresses of a block: those after `last`, then the others.
fn free_addresses(block: IpNet, taken: OrdMap<IpAddr, usize>, last: Option<IpAddr>) -> impl Iterator<Item = IpAddr> {
    let (first, end) = (block.network(), block.broadcast());
    let last = last.filter(|last| block.contains(last)).unwrap_or(end);
    between(last, end).skip(1).chain(between(first, last)).filter(move |ip| !taken.contains_key(ip))
}

/// The addresses from `first` to `last`, both included.
fn between(first: IpAddr, last: IpAddr) -> impl Iterator<Item = IpAddr> {
    std::iter::successors(Some(first), move |ip| {
        (*ip < last).then(|| match ip {
            IpAddr::V4(ip) => IpAddr::V4((ip.to_bits() + 1).into()),
            IpAddr::V6(ip) => IpAddr::V6((ip.to_bits() + 1).into()),
        })
    })
}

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

fn give(pass: &mut Pass, resource: &Arc<Resource>, ip: Option<IpAddr>) {
    let vip = ip.map(|ip| Vip { ip: ip.to_string() });
    let key = &resource.key;
    if key.kind == MESH_SERVICE {
        let mut status = resource.status::<MeshServiceStatus>().cloned().unwrap_or_default();
        status.vips = vip.into_iter().collect();
        pass.put_status(key, status);
    } else if key.kind == MESH_MULTI_ZONE_SERVICE {
        let mut status = resource.status::<MeshMultiZoneServiceStatus>().cloned().unwrap_or_default();
        status.vips = vip.into_iter().collect();
        pass.put_status(key, status);
    } else {
        let mut status = resource.status::<MeshExternalServiceStatus>().cloned().unwrap_or_default();
        status.vip = vip.unwrap_or_default();
        pass.put_status(key, status);
    }
}

#[cfg(test)]
mod tests {
    use model::{Meta, Timestamp};
    use serde_json::json;
    use store::{Revision, State};

    use super::*;
    use crate::{Index, WorkSet};

    #[test]
    fn an_address_outside_of_its_block_is_replaced() {
        for (block, before, kubernetes, after) in [
            ("241.0.0.0/32", &["241.0.0.0"][..], false, &["241.0.0.0"][..]),
            ("241.0.0.0/32", &["240.0.0.7"], false, &["241.0.0.0"]),
            ("241.0.0.0/32", &["240.0.0.7", "240.0.0.8"], false, &["241.0.0.0"]),
            ("241.0.0.0/32", &["10.96.0.7"], true, &["10.96.0.7"]),
            ("241.0.0.0/32", &["fd00::7"], false, &["241.0.0.0"]),
            ("fd00::/64", &["241.0.0.0", "fd00::"], false, &["fd00::1", "fd00::"]),
        ] {
            let mesh_service_cidr = block.parse().unwrap();
            let settings = ControllerSettings { kubernetes, mesh_service_cidr, ..ControllerSettings::default() };
            let now = Timestamp::UNIX_EPOCH;
            let service = |ip: &&str| Resource {
                key: Key::new(MESH_SERVICE, "m", ip),
                meta: Meta::new(now),
                spec: MESH_SERVICE.codec.admit(json!({"selector": {}})).unwrap(),
                status: Some((MESH_SERVICE.codec.decode_status)(json!({"vips": [{"ip": ip}]})).unwrap()),
            };
            let state = State::restore(Revision::default(), before.iter().map(service));
            let mut work_set = WorkSet::default();
            let index = Index::from_state(&state, &settings, &mut work_set);
            let mut pass = Pass::new(Arc::new(state), index, work_set, now);
            reconcile(&mut pass, &settings, &mut LastAllocated::default());
            assert_eq!(pass.state().iter().flat_map(|service| vips(service)).collect::<Vec<_>>(), after);
        }
    }

    #[test]
    fn addresses_of_deleted_services_are_used_last() {
        let ip = |last| IpAddr::from([241, 0, 0, last]);
        for (last, expected) in [(None, [0, 1, 3]), (Some(1), [3, 0, 1]), (Some(3), [0, 1, 3])] {
            let free = free_addresses("241.0.0.0/30".parse().unwrap(), OrdMap::unit(ip(2), 1), last.map(ip));
            assert_eq!(free.collect::<Vec<_>>(), expected.map(ip));
        }
    }
}
