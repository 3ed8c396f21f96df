//! Estimates what the policies of a namespace add to the outbounds of its own proxies.
//!
//! Each kind has limits for one service, but kinds multiply: a route is copied for each port that it selects, and retries and
//! load balancing are copied into each route. The control plane keeps the result, however much memory a proxy claims to have.
//!
//! What ordinary policies add does not count. The figures are bytes of encoded resources.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::target_ref::RefKind;
use model::labels::short_namespace;
use model::producer::Footprint;
use model::{Kind, Kri, registry};

use super::ResourceRule;
use crate::inbound::RuleOrigin;
use crate::mesh_rules::Rules;
use crate::policy::Policy;

/// One match with one backend, and with ordinary retries and timeouts.
const ROUTE_BYTES: usize = 2 << 10;
/// A match can become so many routes: for a prefix and for the paths below it, each for safe and for unsafe methods.
const ROUTE_COPIES: usize = 4;
/// What does not count of each port, and of what is copied into each route.
const FREE_PORT_BYTES: usize = 8 << 10;
const FREE_BYTES_IN_ROUTE: usize = 1 << 10;
/// What does not count of the policies for the clients of its services. Other namespaces get about as much of them.
const FREE_PRODUCER_BYTES: usize = 32 << 20;

/// The namespace of a proxy.
#[derive(Clone, Copy, Debug, Hash)]
pub struct OwnNamespace<'a> {
    /// The zone of the control plane.
    pub zone: &'a str,
    pub name: &'a str,
}

/// What the items of the namespace add to one port, in bytes.
#[derive(Clone, Copy, Default)]
struct Added {
    as_consumer: usize,
    as_producer: usize,
    in_route: usize,
    /// What is added to a route if that has items of its own.
    merged: usize,
}

impl OwnNamespace<'_> {
    /// The bytes that its policies add to each of these ports, in a proxy with these rules. Ports without any are left out.
    pub fn added_bytes<'a>(
        self,
        all: &BTreeMap<Kind, Rules>,
        ports: impl Iterator<Item = &'a Kri>,
    ) -> Vec<(&'a Kri, usize)> {
        let own = all.values().filter(|rules| rules.policies.iter().any(|policy| self.has_items_in(policy)));
        let own: Vec<_> = own.map(|rules| (rules, self.largest_for_a_route(rules))).collect();
        let (mut known, mut free_as_producer) = (BTreeMap::new(), FREE_PRODUCER_BYTES);
        let of_port = |port: &'a Kri| {
            let mut sum = Added::default();
            for (rules, of_route) in &own {
                // A rule that sets nothing gives way to that of the mesh, except for routes.
                let found = [rules.to.for_destination(port), rules.to.compute(port)].into_iter().flatten();
                let found = found.map(|rule| *known.entry(Arc::as_ptr(rule)).or_insert_with(|| self.added(rule)));
                let added = found.max_by_key(|added| added.as_consumer + added.as_producer).unwrap_or_default();
                sum.as_consumer += added.as_consumer;
                sum.as_producer += added.as_producer;
                sum.in_route += of_route.map_or(added.in_route, |of_route| of_route + added.merged);
            }
            let as_producer = sum.as_producer.saturating_sub(free_as_producer);
            free_as_producer = free_as_producer.saturating_sub(sum.as_producer);
            let in_route = sum.in_route.checked_sub(FREE_BYTES_IN_ROUTE);
            let in_routes = in_route.map_or(0, |bytes| bytes * ROUTE_COPIES * routes(all, port));
            (port, sum.as_consumer.saturating_sub(FREE_PORT_BYTES) + as_producer + in_routes)
        };
        ports.take_while(|_| !own.is_empty()).map(of_port).filter(|(_, bytes)| *bytes > 0).collect()
    }

    /// Whether the namespace has written this policy, which selects the proxy, and it has items for destinations.
    fn has_items_in(self, policy: &Policy) -> bool {
        let has_name = |name: &str| name == self.name || name.contains('.') && name == short_namespace(self.name);
        let is_own = |(zone, name): (&str, &str)| has_name(name) && (zone.is_empty() || zone == self.zone);
        !policy.spec.to.is_empty() && policy.author().is_some_and(is_own)
    }

    /// The most that its items of one kind add to one route; `None` if none of them names a route.
    fn largest_for_a_route(self, rules: &Rules) -> Option<usize> {
        let names_route = |RuleOrigin { policy, rule_index }: &RuleOrigin| {
            self.has_items_in(policy) && policy.spec.to[*rule_index].target_ref.kind == RefKind::MeshHttpRoute
        };
        let of_routes = rules.to.iter().filter(|(target, _)| target.kind == registry::MESH_HTTP_ROUTE);
        of_routes.filter(|(_, rule)| rule.origin.iter().any(names_route)).map(|(_, rule)| self.added(rule).merged).max()
    }

    fn added(self, rule: &ResourceRule) -> Added {
        let mut added = Added::default();
        for item in rule.origin.iter().filter(|item| self.has_items_in(&item.policy)) {
            let footprint = item.policy.footprints.get(item.rule_index).copied().unwrap_or_default();
            let of_role = if item.policy.is_of_producer() { &mut added.as_producer } else { &mut added.as_consumer };
            // Each copy of a route has its matches and filters.
            let copies = if footprint.routes > 0 { ROUTE_COPIES } else { 1 };
            *of_role += footprint.bytes * copies + footprint.routes * ROUTE_BYTES;
            added.in_route += footprint.bytes_in_route;
            added.merged += footprint.bytes_merged;
        }
        added
    }
}

/// The routes of all authors to a port, and the one for all other requests.
fn routes(all: &BTreeMap<Kind, Rules>, port: &Kri) -> usize {
    let rule = all.get(&registry::MESH_HTTP_ROUTE).and_then(|rules| rules.to.compute(port));
    1 + rule.map_or(0, |rule| Footprint::routes_of(rule.conf.value()))
}
