//! Assigns virtual addresses to destinations.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use imbl::OrdMap;
use ipnet::IpNet;
use model::kinds::config::Record;
use model::kinds::destination::Vip;
use model::kinds::mesh_external_service::MeshExternalServiceStatus;
use model::kinds::mesh_multi_zone_service::MeshMultiZoneServiceStatus;
use model::kinds::mesh_service::MeshServiceStatus;
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use model::{Kind, Labels, Resource};
use serde::{Deserialize, Serialize};
use store::ReconnectPeriod;

use crate::pass::Pass;
use crate::settings::ControllerSettings;
use crate::vips::{LAST_ASSIGNED_NAME, vips};

/// The position in the block of each kind, by the name of the kind.
const POSITIONS: Record<BTreeMap<String, LastAssigned>> = Record::fixed(LAST_ASSIGNED_NAME);

/// Assigns the next free address of the kind's block to each destination without one. Clients may still use the address of a
/// deleted service, so it is reused only when the end of the block is reached. The position in each block is committed with the
/// addresses, so that the next leader continues there.
pub(crate) fn reconcile(pass: &mut Pass, settings: &ControllerSettings) {
    let stored = pass.state().record(&POSITIONS).unwrap_or_default();
    let mut positions = stored.clone();
    for kind in [MESH_SERVICE, MESH_EXTERNAL_SERVICE, MESH_MULTI_ZONE_SERVICE] {
        let Some(block) = settings.cidr(kind) else { continue };
        let last = assign(pass, kind, block, stored.get(kind.name).copied());
        positions.extend(last.map(|last| (kind.name.to_owned(), last)));
    }
    if positions == stored || pass.is_forecast() {
        return;
    }
    match POSITIONS.encode(&positions) {
        Ok(spec) => pass.put(POSITIONS.key(), Labels::new(), spec, None),
        Err(error) => pass.report_error(format!("{}: {error}", POSITIONS.key())),
    }
}

/// Assigns the addresses of one kind, and returns the new position in its block.
fn assign(pass: &mut Pass, kind: Kind, block: IpNet, stored: Option<LastAssigned>) -> Option<LastAssigned> {
    let taken = pass.index().allocated().taken(kind);
    let mut last = LastAssigned::find(block, &taken, stored);
    if let Some(period) = pass.state().get(&ReconnectPeriod::key()) {
        last = Some(LastAssigned::skip_lost_addresses(last, block, period.meta.version));
    }
    if !pass.work_set().addresses {
        return last;
    }
    let mut free = free_addresses(block, taken, last.map(|last| last.address));
    for key in pass.index().allocated().without(kind) {
        let Some(resource) = pass.state().get(&key).cloned() else { continue };
        let ip = free.next();
        match ip {
            Some(address) => {
                let has_wrapped = last.is_some_and(|last| last.has_wrapped || address <= last.address);
                last = Some(LastAssigned { address, has_wrapped, skipped_at: last.and_then(|last| last.skipped_at) });
            }
            None => pass.report_error(format!("{key}: no free address is left in {block}")),
        }
        // An address in a former block does not stay either.
        if ip.is_some() || !vips(&resource).is_empty() {
            give(pass, &resource, ip);
        }
    }
    last
}

/// The position of the allocator in one block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct LastAssigned {
    address: IpAddr,
    /// Whether the allocator has reached the end of the block, and started again.
    has_wrapped: bool,
    /// The version of the last [`ReconnectPeriod`] for which addresses were skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    skipped_at: Option<u64>,
}

impl LastAssigned {
    /// The stored position, or the highest address in use if that is further. Kuma assigns addresses without a record.
    fn find(block: IpNet, taken: &OrdMap<IpAddr, usize>, stored: Option<Self>) -> Option<Self> {
        let stored = stored.filter(|stored| block.contains(&stored.address));
        if stored.is_some_and(|stored| stored.has_wrapped) {
            return stored;
        }
        let highest = taken.get_prev(&block.broadcast()).map(|(ip, _)| *ip).filter(|ip| block.contains(ip));
        let address = highest.max(stored.map(|stored| stored.address))?;
        Some(Self { address, has_wrapped: false, skipped_at: stored.and_then(|stored| stored.skipped_at) })
    }

    /// A store that was restored does not know the addresses that were assigned after its backup, but clients still use them. So
    /// each period moves the position once, by a sixteenth of the block or by `SKIPPED_MAX`.
    fn skip_lost_addresses(last: Option<Self>, block: IpNet, period_version: u64) -> Self {
        const SKIPPED_MAX: usize = 4096;
        let last = last.unwrap_or(Self { address: block.network(), has_wrapped: false, skipped_at: None });
        if last.skipped_at == Some(period_version) {
            return last;
        }
        let skipped = between(block.network(), block.broadcast()).take(16 * SKIPPED_MAX).count() / 16;
        let address = between(last.address, block.broadcast()).take(skipped + 1).last().unwrap_or(last.address);
        Self { address, skipped_at: Some(period_version), ..last }
    }
}

/// The free addresses of a block: those after `last`, then the others.
fn free_addresses(block: IpNet, taken: OrdMap<IpAddr, usize>, last: Option<IpAddr>) -> impl Iterator<Item = IpAddr> {
    let first = block.network();
    let end = block.broadcast();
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
    use model::{Key, Meta, Timestamp};
    use serde_json::json;
    use store::{Revision, State, Txn};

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
            reconcile(&mut pass, &settings);
            assert_eq!(pass.state().iter().flat_map(|service| vips(service)).collect::<Vec<_>>(), after);
        }
    }

    /// Applies a write, and then the first pass of a new leader.
    fn run_new_leader(state: &mut State, block: &str, txn: &Txn) {
        let mesh_service_cidr = block.parse().unwrap();
        let settings = ControllerSettings { mesh_service_cidr, ..ControllerSettings::default() };
        state.apply(txn, Timestamp::UNIX_EPOCH, 1).unwrap();
        let mut work_set = WorkSet::default();
        let index = Index::from_state(state, &settings, &mut work_set);
        let mut pass = Pass::new(Arc::new(state.clone()), index, work_set, Timestamp::UNIX_EPOCH);
        reconcile(&mut pass, &settings);
        state.apply(&pass.finish(1).0, Timestamp::UNIX_EPOCH, 1).unwrap();
    }

    fn service_key(name: &str) -> Key {
        Key::new(MESH_SERVICE, "m", name)
    }

    fn create(name: &str) -> Txn {
        Txn::new().put(service_key(name), Labels::new(), MESH_SERVICE.codec.admit(json!({"selector": {}})).unwrap())
    }

    #[test]
    fn a_new_leader_reuses_a_freed_address_last() {
        let mut state = State::new();
        for (deleted, created, expected) in
            [("", "a", 0), ("a", "b", 1), ("b", "c", 2), ("", "kept", 3), ("c", "d", 0), ("d", "e", 1)]
        {
            run_new_leader(&mut state, "241.0.0.0/30", &create(created).delete(service_key(deleted)));
            assert_eq!(vips(state.get(&service_key(created)).unwrap()), [format!("241.0.0.{expected}")], "{created}");
        }
    }

    #[test]
    fn an_address_that_was_assigned_without_a_record_is_not_reused() {
        let mut state = State::new();
        let status = (MESH_SERVICE.codec.decode_status)(json!({"vips": [{"ip": "241.0.0.1"}]})).unwrap();
        run_new_leader(&mut state, "241.0.0.0/30", &create("imported").put_status(service_key("imported"), status));
        run_new_leader(&mut state, "241.0.0.0/30", &create("new").delete(service_key("imported")));
        assert_eq!(vips(state.get(&service_key("new")).unwrap()), ["241.0.0.2"]);
    }

    #[test]
    fn a_restored_store_skips_the_addresses_that_it_may_have_assigned_after_its_backup() {
        let mut state = State::new();
        let period = ReconnectPeriod::RECORD.encode(&ReconnectPeriod::AfterRestore).unwrap();
        for (name, txn, expected) in [
            ("old", create("old"), "241.0.0.0"),
            ("first", create("first").put(ReconnectPeriod::key(), Labels::new(), period), "241.0.16.1"),
            ("second", create("second"), "241.0.16.2"),
        ] {
            run_new_leader(&mut state, "241.0.0.0/8", &txn);
            assert_eq!(vips(state.get(&service_key(name)).unwrap()), [expected]);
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
