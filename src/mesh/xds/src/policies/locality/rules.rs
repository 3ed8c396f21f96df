//! The preferences and drains that the policies and routes of a caller set for the endpoints of one cluster.

use std::sync::Arc;

use model::kinds::mesh_drain::DrainConf;
use model::kinds::mesh_load_balancing_strategy::{
    AffinityTag, LoadBalancerType, LoadBalancingConf, LocalityAwareness, ToZoneType,
};
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_MULTI_ZONE_SERVICE};
use model::{Kri, Labels};

use crate::generators::outbound::Endpoint;
use crate::names::variant_of_cluster;

/// Calls spill over to the next zones if less than this percentage of the instances is ready.
const DEFAULT_THRESHOLD: f64 = 50.0;
/// The variant of a cluster for one share of a weighted route: this word, its zone, and the zones of the other shares.
const ROUTE_VARIANT: &str = "zones";
const ZONE_SEPARATOR: char = '+';

/// The variant of the cluster of a MeshMultiZoneService that prefers the first of these zones, and fails over to the others.
pub(crate) fn name_route_variant<'a>(zones: impl IntoIterator<Item = &'a str>) -> String {
    zones.into_iter().fold(ROUTE_VARIANT.to_owned(), |name, zone| format!("{name}{ZONE_SEPARATOR}{zone}"))
}

/// The zones in the name of such a cluster; none for any other cluster.
pub(crate) fn list_route_zones(cluster: &str) -> Vec<&str> {
    let mut words = variant_of_cluster(cluster).unwrap_or_default().split(ZONE_SEPARATOR);
    if words.next() == Some(ROUTE_VARIANT) { words.collect() } else { Vec::new() }
}

/// Whether Envoy chooses a locality by its weight before it chooses an endpoint. Its random load balancer ignores the weights of
/// endpoints.
pub(crate) fn weighs_localities(conf: &LoadBalancingConf, destination: &Kri) -> bool {
    let is_random = conf.load_balancer.as_ref().is_some_and(|it| it.kind == LoadBalancerType::Random);
    conf.locality_awareness.as_ref().is_some_and(|awareness| !awareness.affinity_tags().is_empty())
        || is_random && destination.kind == MESH_MULTI_ZONE_SERVICE
}

/// The inputs of a plan, besides the endpoints.
pub(crate) struct LocalityRules<'a> {
    /// The zone of the caller.
    pub(crate) zone: &'a str,
    /// The labels of the caller, for affinity tags.
    pub(crate) labels: &'a Labels,
    pub(crate) destination: &'a Kri,
    /// The MeshLoadBalancingStrategy for the destination.
    pub(crate) conf: Option<Arc<LoadBalancingConf>>,
    /// Oldest first.
    pub(crate) drains: Vec<&'a DrainConf>,
    /// See [`list_route_zones`].
    pub(crate) route_zones: Vec<&'a str>,
}

impl LocalityRules<'_> {
    /// The endpoints of an external service are zone egresses, to which no preference applies.
    fn awareness(&self) -> Option<&LocalityAwareness> {
        self.conf.as_ref()?.locality_awareness.as_ref().filter(|_| self.destination.kind != MESH_EXTERNAL_SERVICE)
    }

    /// Whether a policy has preferences for localities.
    pub(super) fn has_preferences(&self) -> bool {
        self.awareness().is_some_and(LocalityAwareness::restricts_zones)
    }

    pub(super) fn weighs_localities(&self) -> bool {
        self.destination.kind != MESH_EXTERNAL_SERVICE
            && self.conf.as_ref().is_some_and(|conf| weighs_localities(conf, self.destination))
    }

    pub(super) fn uses_hashes(&self) -> bool {
        let balancer = self.conf.as_ref().and_then(|conf| conf.load_balancer.as_ref());
        balancer.is_some_and(|it| it.kind.uses_hashes())
    }

    /// The position of a zone in the order of failover, from 0; `None` if a policy or route excludes the zone.
    pub(super) fn find_tier(&self, zone: &str) -> Option<u32> {
        match self.route_zones.split_first() {
            None => self.find_failover_tier(zone),
            Some((first, _)) if *first == zone => Some(0),
            Some((_, others)) => self.find_failover_tier(zone).filter(|_| others.contains(&zone)).map(|_| 1),
        }
    }

    fn find_failover_tier(&self, zone: &str) -> Option<u32> {
        let awareness = self.awareness();
        if zone == self.zone || awareness.is_some_and(|it| it.disabled == Some(true)) {
            return Some(0);
        }
        // A caller that names the MeshService of another zone has chosen that zone itself.
        let Some(awareness) =
            awareness.filter(|it| it.restricts_zones() && self.destination.kind == MESH_MULTI_ZONE_SERVICE)
        else {
            return Some(1);
        };
        let items = (1..).zip(awareness.failover());
        let own =
            items.filter(|(_, it)| it.from.as_ref().is_none_or(|from| from.zones.iter().any(|it| it == self.zone)));
        own.take_while(|(_, item)| item.to.kind != ToZoneType::None).find_map(|(tier, item)| {
            let is_named = item.to.zones.iter().flatten().any(|name| name == zone);
            let is_accepted = match &item.to.kind {
                ToZoneType::None | ToZoneType::Unknown(_) => false,
                ToZoneType::Only => is_named,
                ToZoneType::Any => true,
                ToZoneType::AnyExcept => !is_named,
            };
            is_accepted.then_some(tier)
        })
    }

    /// The share of ready instances below which calls spill over, above 0 and up to 1.
    pub(super) fn threshold(&self) -> f64 {
        let cross_zone = self.awareness().and_then(|awareness| awareness.cross_zone.as_ref());
        let percent = cross_zone.and_then(|it| it.failover_threshold.as_ref()?.percentage.as_decimal());
        percent.filter(|percent| *percent > 0.0).unwrap_or(DEFAULT_THRESHOLD).min(100.0) / 100.0
    }

    /// For an endpoint of the caller's zone, the first affinity tag that it shares with the caller as `KEY=VALUE`, and its weight.
    pub(super) fn find_affinity(&self, endpoint: &Endpoint) -> Option<(String, u32)> {
        let tags = self.awareness().map(LocalityAwareness::affinity_tags).unwrap_or_default();
        tags.iter().enumerate().find_map(|(index, AffinityTag { key, weight })| {
            let own = self.labels.get(key).filter(|own| endpoint.tags.get(key) == Some(own))?;
            Some((format!("{key}={own}"), weight.unwrap_or_else(|| default_weight(tags.len(), index))))
        })
    }

    /// The percentage of its calls that drains take from an endpoint in this zone.
    pub(super) fn find_drained_percent(&self, zone: &str, endpoint: &Endpoint) -> u32 {
        let drains = self.drains.iter().filter(|drain| drain.has_instance(zone, &endpoint.tags));
        drains.map(|drain| drain.moved_percent()).max().unwrap_or_default()
    }

    /// The position in `drains` of the first one that takes all calls from an endpoint in this zone.
    pub(super) fn find_complete_drain(&self, zone: &str, endpoint: &Endpoint) -> Option<usize> {
        self.drains.iter().position(|drain| drain.moved_percent() == 100 && drain.has_instance(zone, &endpoint.tags))
    }

    /// Whether an operator has declared that the zone is down.
    pub(super) fn is_lost(&self, zone: &str) -> bool {
        self.drains.iter().any(|drain| drain.lost && drain.whole_zone() == Some(zone))
    }
}

/// Default weights are 9, 90, 900 and so on from the last tag to the first, so that each tag takes nine tenths of the rest.
fn default_weight(count: usize, index: usize) -> u32 {
    let exponent = u32::try_from(count - 1 - index).unwrap_or(u32::MAX);
    10_u32.saturating_pow(exponent).saturating_mul(9)
}
