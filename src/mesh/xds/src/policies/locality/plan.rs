//! Computes the share and the priority of each endpoint.
//!
//! Zones form tiers in the order of failover. A tier takes all remaining calls while enough of its instances are ready, and fewer
//! below the threshold. Drained endpoints pass their calls to the others of their tier, or else to the next tier. Calls that no
//! tier takes stay where they are.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::kinds::mesh_service::ServiceCapacity;

use super::rules::LocalityRules;
use crate::generators::outbound::Endpoint;

/// Envoy's lowest priority.
const PRIORITY_MAX: u32 = 128;
/// The position after all drains.
const NOT_DRAINED: usize = usize::MAX;
/// A smaller share of the calls is a rounding error.
const SHARE_MIN: f64 = 1e-9;

/// The capacity of a MeshMultiZoneService in each zone in which it is available and known.
pub type ZoneCapacities = BTreeMap<Arc<str>, ServiceCapacity>;

/// An endpoint with its place in a plan.
#[derive(Clone, Debug)]
pub(super) struct PlannedEndpoint<'a> {
    pub(super) endpoint: &'a Endpoint,
    pub(super) zone: &'a str,
    /// See [`LocalityRules::find_tier`].
    pub(super) tier: Option<u32>,
    /// See [`LocalityRules::find_affinity`].
    pub(super) affinity: Option<(String, u32)>,
    pub(super) drained_percent: u32,
    /// The endpoint's weight within its tier, without drains.
    pub(super) weight: f64,
    /// The endpoint's share of all calls while no endpoint fails, from 0 to 1.
    pub(super) share: f64,
    /// `None` if the caller does not get it.
    pub(super) priority: Option<u32>,
}

/// How a caller divides its calls among the endpoints of a cluster.
pub(crate) struct LocalityPlan<'a> {
    pub(super) rules: &'a LocalityRules<'a>,
    pub(super) capacities: &'a ZoneCapacities,
    pub(super) endpoints: Vec<PlannedEndpoint<'a>>,
}

impl<'a> LocalityPlan<'a> {
    pub(crate) fn compute(
        rules: &'a LocalityRules<'a>,
        endpoints: impl IntoIterator<Item = &'a Endpoint>,
        capacities: &'a ZoneCapacities,
    ) -> Self {
        let place = |endpoint: &'a Endpoint| {
            let remote_zone = endpoint.remote_zone();
            let zone = remote_zone.unwrap_or(rules.zone);
            PlannedEndpoint {
                endpoint,
                zone,
                tier: rules.find_tier(zone),
                affinity: remote_zone.is_none().then(|| rules.find_affinity(endpoint)).flatten(),
                drained_percent: rules.find_drained_percent(zone, endpoint),
                weight: 1.0,
                share: 0.0,
                priority: None,
            }
        };
        let mut plan = Self { rules, capacities, endpoints: endpoints.into_iter().map(place).collect() };
        plan.remove_duplicates();
        let mut tiers = plan.list_tiers();
        for members in tiers.values() {
            plan.weigh(members);
        }
        plan.remove_drained(&mut tiers);
        plan.divide_calls(&tiers);
        plan.assign_priorities(&tiers);
        plan
    }

    /// Of endpoints with the same address Envoy keeps the first, whatever its priority. Zones choose their addresses, so one could
    /// name the instances of another. Each address therefore stays only in its best tier, and there in the caller's own zone.
    /// A drained zone must not take an address with it.
    fn remove_duplicates(&mut self) {
        if self.endpoints.iter().all(|it| it.zone == self.rules.zone) {
            return;
        }
        let own = self.rules.zone;
        self.endpoints.sort_by_key(|it| {
            let is_remote = it.zone != own;
            (it.tier.is_none(), is_remote && it.drained_percent > 0, it.endpoint.is_last_resort, it.tier, is_remote)
        });
        let mut seen = BTreeSet::new();
        // For Envoy, an IPv4 address that is written as IPv6 is another one, and it cannot connect to that.
        self.endpoints.retain(|it| {
            it.endpoint.address.parse::<IpAddr>().ok().is_none_or(|ip| seen.insert((ip, it.endpoint.port)))
        });
    }

    fn list_tiers(&self) -> Tiers {
        let mut tiers = Tiers::new();
        for (index, planned) in self.endpoints.iter().enumerate() {
            let Some(position) = planned.tier else { continue };
            tiers.entry(Tier { is_last_resort: planned.endpoint.is_last_resort, position }).or_default().push(index);
        }
        tiers
    }

    /// Gives each zone of a tier the weight of its ready instances. If a zone does not publish them, each address counts as one.
    fn weigh(&mut self, members: &[usize]) {
        let mut zones = BTreeMap::<_, Vec<_>>::new();
        members.iter().for_each(|&index| zones.entry(self.endpoints[index].zone).or_default().push(index));
        let own = zones.remove(self.rules.zone).unwrap_or_default();
        if zones.keys().all(|zone| self.capacities.contains_key(*zone)) {
            for (zone, ingresses) in zones {
                let ready = self.capacities.get(zone).map_or(1, |capacity| capacity.ready.max(1));
                ingresses
                    .iter()
                    .for_each(|&index| self.endpoints[index].weight = f64::from(ready) / ingresses.len() as f64);
            }
        }
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        own.iter().for_each(|&index| groups.entry(self.endpoints[index].affinity.clone()).or_default().push(index));
        let weight_of =
            |affinity: &Option<(String, u32)>| f64::from(affinity.as_ref().map_or(1, |(_, weight)| *weight));
        let total: f64 = groups.keys().map(weight_of).sum();
        for (affinity, group) in &groups {
            let weight = own.len() as f64 * weight_of(affinity) / total / group.len() as f64;
            group.iter().for_each(|&index| self.endpoints[index].weight = weight);
        }
    }

    /// Removes the endpoints that are drained completely. If their calls have nowhere else to go, those of the newest drain remain:
    /// they had the calls until then, and the others may have been switched off.
    fn remove_drained(&self, tiers: &mut Tiers) {
        // The best endpoints are in no lost zone, are believed to be available, and were drained last or not at all.
        let rank = |index: usize| {
            let PlannedEndpoint { endpoint, zone, .. } = self.endpoints[index];
            let drain = self.rules.find_complete_drain(zone, endpoint).unwrap_or(NOT_DRAINED);
            (!self.rules.is_lost(zone), !endpoint.is_last_resort, drain)
        };
        let best = tiers.values().flatten().map(|&index| rank(index)).max();
        for members in tiers.values_mut() {
            members.retain(|&index| self.endpoints[index].drained_percent < 100 || Some(rank(index)) == best);
        }
        tiers.retain(|_, members| !members.is_empty());
    }

    fn divide_calls(&mut self, tiers: &Tiers) {
        let Some((first, first_members)) = tiers.first_key_value() else { return };
        let mut remaining = 1.0;
        for (_, members) in tiers.iter().filter(|(tier, _)| tier.is_last_resort == first.is_last_resort) {
            if remaining > SHARE_MIN {
                remaining -= self.offer_calls(members, remaining * self.compute_health(members));
            }
        }
        let all = Vec::from_iter(0..self.endpoints.len());
        let undrained = self.list_undrained(&all);
        if remaining > SHARE_MIN
            && !self.add_shares(&undrained, remaining, |it| it.share)
            && !self.add_shares(&all, remaining, |it| it.share)
        {
            self.add_shares(first_members, remaining, |it| it.weight);
        }
    }

    /// Divides a share of the calls within a tier. Returns the part that the tier takes.
    fn offer_calls(&mut self, members: &[usize], offered: f64) -> f64 {
        self.add_shares(members, offered, |it| it.weight);
        let mut moved = 0.0;
        for &index in members {
            let planned = &mut self.endpoints[index];
            let part = planned.share * (f64::from(planned.drained_percent) / 100.0);
            planned.share -= part;
            moved += part;
        }
        let undrained = self.list_undrained(members);
        if self.add_shares(&undrained, moved, |it| it.weight) { offered } else { offered - moved }
    }

    fn list_undrained(&self, members: &[usize]) -> Vec<usize> {
        members.iter().copied().filter(|&index| self.endpoints[index].drained_percent == 0).collect()
    }

    /// Divides a share among some endpoints in proportion to a value. Returns `false` if all values are 0.
    fn add_shares(&mut self, members: &[usize], share: f64, value: fn(&PlannedEndpoint<'_>) -> f64) -> bool {
        let total: f64 = members.iter().map(|&index| value(&self.endpoints[index])).sum();
        for &index in members.iter().filter(|_| total > 0.0) {
            let planned = &mut self.endpoints[index];
            planned.share += share * (value(planned) / total);
        }
        total > 0.0
    }

    /// The part of the offered calls that a tier can take, above 0 and up to 1. Each zone counts by its ready instances, so the
    /// missing instances of one zone keep no calls from the others.
    fn compute_health(&self, members: &[usize]) -> f64 {
        let zones = BTreeSet::from_iter(members.iter().map(|&index| self.endpoints[index].zone));
        let mut healthy = 0.0;
        let mut total = 0.0;
        for zone in zones {
            let Some(capacity) = self.capacities.get(zone) else { return 1.0 };
            let ready = f64::from(capacity.ready.max(1));
            healthy += ready * (ready / f64::from(capacity.expected.max(1)) / self.rules.threshold()).min(1.0);
            total += ready;
        }
        healthy / total
    }

    /// All endpoints with a share get the best priority among them. The others keep the order of their tiers.
    fn assign_priorities(&mut self, tiers: &Tiers) {
        let available = tiers.keys().filter(|tier| !tier.is_last_resort);
        let after_available = available.map(|tier| tier.position + 1).max().unwrap_or_default();
        let mut active = None;
        for (tier, members) in tiers {
            let own = (tier.position + if tier.is_last_resort { after_available } else { 0 }).min(PRIORITY_MAX);
            for &index in members {
                let planned = &mut self.endpoints[index];
                planned.priority = Some(if planned.share > 0.0 { *active.get_or_insert(own) } else { own });
            }
        }
    }
}

/// Zones with the same rank. Those that are believed to be unavailable follow all others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Tier {
    is_last_resort: bool,
    position: u32,
}

/// The indexes of the endpoints of each tier.
type Tiers = BTreeMap<Tier, Vec<usize>>;
