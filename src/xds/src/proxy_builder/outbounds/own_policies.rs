//! Limits what the policies of a namespace add to the outbounds of one of its proxies, before anything is generated.
//!
//! The result grows with the ports and routes of the called services, which others decide. So the owner of services who has most of
//! it loses ports. No policy is left out: a call has all its routes and logs, or it fails.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use model::labels::NAMESPACE;
use policy::OwnNamespace;

use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::PolicyFault;
use crate::proxy_config::digest::digest;
use crate::view::Outbounds;

/// For all outbounds together, by the estimate of [`OwnNamespace::added_bytes`].
const ADDED_BYTES_MAX: usize = 16 << 20;

impl ProxyContext<'_> {
    /// Takes the ports out of its outbounds for which these policies have no room.
    pub(in crate::proxy_builder) fn limit_own_policies(&mut self) {
        let settings = self.view.settings();
        let Some(name) = settings.ports_of_namespace_max.and(self.entry.resource.label(NAMESPACE)) else { return };
        let own = OwnNamespace { zone: &settings.zone, name };
        let key = digest((own, self.reachable.hash, self.addresses_of_rules()));
        self.outbounds = Outbounds::clone(&self.view.cache.limited_outbounds(key, || self.within_limit(own)));
    }

    fn within_limit(&self, own: OwnNamespace<'_>) -> Outbounds {
        let added = own.added_bytes(&self.rules, self.reachable.list.iter().map(|outbound| &outbound.destination));
        let mut by_owner: BTreeMap<_, (usize, BinaryHeap<_>)> = BTreeMap::new();
        for (port, bytes) in added {
            let (of_owner, ports) = by_owner.entry(self.view.settings().owner_of(port)).or_default();
            *of_owner += bytes;
            ports.push((bytes, port));
        }
        let (mut total, mut left_out) = (by_owner.values().map(|(bytes, _)| bytes).sum::<usize>(), BTreeSet::new());
        while total > ADDED_BYTES_MAX
            && let Some((of_owner, ports)) = by_owner.values_mut().max_by_key(|(bytes, _)| *bytes)
            && let Some((bytes, port)) = ports.pop()
        {
            *of_owner -= bytes;
            total -= bytes;
            left_out.insert(port);
        }
        let Some(first) = left_out.iter().find_map(|port| self.view.destination(port)) else {
            return self.reachable.clone();
        };
        let message = format!(
            "{} {} and maybe others are left out, because the policies of the namespace {} would add more than {} MiB to the \
             outbounds of this proxy. Routes count for each port, and retries and load balancing for each route: name the services \
             in these policies, or use fewer matches",
            first.key.kind,
            first.key.name,
            own.name,
            ADDED_BYTES_MAX >> 20
        );
        self.reachable.without_ports(&left_out, PolicyFault { key: first.key.clone(), message })
    }
}
