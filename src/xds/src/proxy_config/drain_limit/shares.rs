//! The changes that a proxy gets although others wait. Each owner has a share, so one who changes much delays mostly himself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message as _;

use super::{may_wait, service, size};
use crate::encode::listener_address;
use crate::envoy::core::address::Address;
use crate::envoy::listener::Listener as ListenerMessage;
use crate::names::{PASSTHROUGH_OUTBOUND, passthrough_outbound};
use crate::proxy_config::ResourceType::{self, Cluster, Endpoint, Listener};
use crate::proxy_config::{ProxyConfig, VersionedResource};
use crate::view::{Namespace, ViewSettings};

/// All owners together may use this part of the memory for each [`Purpose`]. It is less than what may always drain, so that the wait ends.
const TOTAL_PART: usize = 32;
/// The same for one owner: about 20 ports in a sidecar of 512 MiB.
const OWNER_PART: usize = 128;

/// Others can change all listeners of an owner. That must not use up his share for new ports, whose calls have no mTLS while they wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    NewPort,
    #[default]
    Other,
}

/// A namespace or zone; `None` for listeners that list the services of all, as that of a zone ingress does.
type Owner = Option<Namespace>;

/// The bytes that were used during one wait.
#[derive(Debug, Default)]
pub(super) struct SmallChanges {
    by_owner: BTreeMap<(Purpose, Owner), usize>,
    total: BTreeMap<Purpose, usize>,
}

/// The changed listeners and clusters of one service. They are sent together.
#[derive(Default)]
struct Change<'a> {
    purpose: Purpose,
    bytes: usize,
    resources: Vec<(ResourceType, &'a Arc<str>)>,
}

impl SmallChanges {
    /// The wanted resources that fit into the shares of a proxy with so many bytes of memory. They are counted.
    pub(super) fn take<'a>(
        &mut self,
        former: &ProxyConfig,
        wanted: &'a ProxyConfig,
        settings: &ViewSettings,
        memory: usize,
    ) -> BTreeSet<(ResourceType, &'a Arc<str>)> {
        let mut taken = BTreeSet::new();
        for (owner, Change { purpose, bytes, resources }) in changes(former, wanted, settings) {
            let (own, total) =
                (self.by_owner.entry((purpose, owner)).or_default(), self.total.entry(purpose).or_default());
            if *own + bytes <= memory / OWNER_PART && *total + bytes <= memory / TOTAL_PART {
                *own += bytes;
                *total += bytes;
                taken.extend(resources);
            }
        }
        taken
    }
}

/// The changes that may wait, the smallest first.
fn changes<'a>(former: &ProxyConfig, wanted: &'a ProxyConfig, settings: &ViewSettings) -> Vec<(Owner, Change<'a>)> {
    let (closed, mut by_service) = (closed_addresses(former), BTreeMap::<_, Change<'_>>::new());
    for ty in [Cluster, Listener] {
        for new in wanted.of(ty).differences(former.of(ty)).into_iter().filter_map(|name| wanted.get(ty, name)) {
            let name = &new.resource.name;
            // The passthrough closes the addresses that have no listener, so it changes only together with all of them.
            if !may_wait(ty, name) || name.starts_with(PASSTHROUGH_OUTBOUND) {
                continue;
            }
            let change = by_service.entry(service(name).map(|kri| kri.with_section("")).ok_or(name)).or_default();
            let (old, endpoints) = (former.get(ty, name), wanted.get(Endpoint, name).filter(|_| ty == Cluster));
            change.bytes += size(endpoints.into_iter().chain([new])).max(size(old));
            change.resources.push((ty, name));
            let is_new =
                || old.is_none_or(|old| listener_address(&old.resource.body) != listener_address(&new.resource.body));
            if ty == Listener
                && change.purpose == Purpose::Other
                && is_new()
                && ip_of(new).is_some_and(|ip| !closed.contains(&ip))
            {
                change.purpose = Purpose::NewPort;
            }
        }
    }
    let mut changes: Vec<_> =
        by_service.into_iter().map(|(kri, change)| (kri.ok().map(|kri| settings.owner_of(&kri)), change)).collect();
    changes.sort_by_key(|(_, change)| change.bytes);
    changes
}

fn ip_of(listener: &VersionedResource) -> Option<String> {
    let address = ListenerMessage::decode(listener_address(&listener.resource.body)).ok()?.address?.address?;
    if let Address::SocketAddress(socket) = address { Some(socket.address) } else { None }
}

/// The IP addresses whose calls the passthrough closes.
fn closed_addresses(config: &ProxyConfig) -> BTreeSet<String> {
    let passthrough =
        |version| ListenerMessage::decode(&*config.get(Listener, &passthrough_outbound(version))?.resource.body).ok();
    let chains = [4, 6].into_iter().filter_map(passthrough).flat_map(|listener| listener.filter_chains);
    let matches = chains.filter(|chain| chain.filters.is_empty()).filter_map(|chain| chain.filter_chain_match);
    matches.flat_map(|matched| matched.prefix_ranges).map(|range| range.address_prefix).collect()
}
