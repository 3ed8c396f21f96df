//! Groups endpoints by locality: node, rack, zone.

use std::collections::BTreeMap;

use model::kinds::mesh_load_balancing_strategy::{AffinityTag, Failover, LocalityAwareness, ToZoneType};

use crate::envoy::core::Locality;
use crate::envoy::endpoint::{ClusterLoadAssignment, LbEndpoint, LocalityLbEndpoints, cluster_load_assignment::Policy};
use crate::envoy::{UInt32Value, address_of, value};
use crate::policies::ProxyTraits;
use crate::resource_set::EndpointsResource;

/// Metadata namespace of tags for load balancing.
const LB_METADATA: &str = "envoy.lb";
const ZONE_TAG: &str = "kuma.io/zone";
/// Overprovisioning factor in percent: other zones get traffic when fewer than half of the local
/// endpoints are healthy.
const DEFAULT_OVERPROVISIONING: u32 = 200;

pub(super) fn is_disabled(conf: &LocalityAwareness) -> bool {
    conf.disabled == Some(true)
}

/// Whether the conf groups endpoints. When it is disabled it does not, even when another policy adds
/// details.
pub(super) fn regroups(conf: &LocalityAwareness) -> bool {
    !is_disabled(conf) && (conf.local_zone.is_some() || conf.cross_zone.is_some())
}

/// Whether endpoints of the local zone have weights by affinity.
pub(super) fn has_affinity(conf: &LocalityAwareness) -> bool {
    !is_disabled(conf) && !affinity_tags(conf).is_empty()
}

fn affinity_tags(conf: &LocalityAwareness) -> &[AffinityTag] {
    conf.local_zone.as_ref().and_then(|local| local.affinity_tags.as_deref()).unwrap_or_default()
}

/// Gives other zones a lower priority than the local one, or all zones the same. Shared endpoints are
/// copied only if something changes.
pub(super) fn prefer_zone(endpoints: &mut EndpointsResource, zone: &str, prefer_local: bool) {
    let priority = |group: &LocalityLbEndpoints| match &group.locality {
        Some(locality) if locality.zone != zone => Some(u32::from(prefer_local)),
        Some(_) | None => None,
    };
    let wrong = |group: &LocalityLbEndpoints| priority(group).is_some_and(|wanted| wanted != group.priority);
    if endpoints.endpoints.endpoints.iter().any(wrong) {
        for group in &mut endpoints.edit().endpoints {
            group.priority = priority(group).unwrap_or(group.priority);
        }
    }
}

/// The group of an endpoint. Groups are sorted in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    zone: String,
    sub_zone: String,
    priority: u32,
    weight: Option<u32>,
}

/// Groups endpoints as configured. Endpoints in zones without a failover rule are left out.
pub(super) fn rebuild(
    endpoints: &ClusterLoadAssignment,
    conf: &LocalityAwareness,
    proxy: &ProxyTraits<'_>,
) -> ClusterLoadAssignment {
    let tags = affinity_tags(conf);
    let failover = conf.cross_zone.as_ref().and_then(|cross| cross.failover.as_deref()).unwrap_or_default();
    let mut places: BTreeMap<Place, Vec<LbEndpoint>> = BTreeMap::new();
    for endpoint in endpoints.endpoints.iter().flat_map(|group| &group.lb_endpoints) {
        let zone = tag_of(endpoint, ZONE_TAG).unwrap_or_default();
        let place = if zone == proxy.zone {
            Some(local_place(endpoint, zone, tags, proxy))
        } else {
            failover_priority(failover, proxy.zone, zone).map(|priority| Place {
                zone: zone.to_owned(),
                sub_zone: String::new(),
                priority,
                weight: None,
            })
        };
        if let Some(place) = place {
            places.entry(place).or_default().push(endpoint.clone());
        }
    }
    let group = |(place, mut members): (Place, Vec<LbEndpoint>)| {
        members.sort_by_cached_key(address_of);
        LocalityLbEndpoints {
            locality: Some(Locality { zone: place.zone, sub_zone: place.sub_zone, ..Default::default() }),
            priority: place.priority,
            load_balancing_weight: place.weight.map(|value| UInt32Value { value }),
            lb_endpoints: members,
            ..Default::default()
        }
    };
    let mut policy = endpoints.policy.clone().unwrap_or_default();
    policy.overprovisioning_factor = Some(UInt32Value { value: overprovisioning(conf) });
    ClusterLoadAssignment {
        cluster_name: endpoints.cluster_name.clone(),
        endpoints: places.into_iter().map(group).collect(),
        policy: Some::<Policy>(policy),
        ..Default::default()
    }
}

fn local_place(endpoint: &LbEndpoint, zone: &str, tags: &[AffinityTag], proxy: &ProxyTraits<'_>) -> Place {
    let near = tags.iter().enumerate().find_map(|(i, tag)| {
        let own = proxy.labels.get(&tag.key)?;
        let weight = tag.weight.unwrap_or_else(|| default_weight(tags.len(), i));
        (tag_of(endpoint, &tag.key) == Some(own)).then(|| (format!("{}={own}", tag.key), weight))
    });
    let (sub_zone, weight) = near.unwrap_or((String::new(), 1));
    Place { zone: zone.to_owned(), sub_zone, priority: 0, weight: Some(weight) }
}

/// Default weights: 9, 90, 900 … from the last tag to the first, so that each takes nine tenths of the
/// rest.
pub(super) fn default_weight(count: usize, index: usize) -> u32 {
    let exponent = u32::try_from(count - 1 - index).unwrap_or(u32::MAX);
    10_u32.saturating_pow(exponent).saturating_mul(9)
}

/// The priority of another zone: the index of the first failover rule that accepts it.
fn failover_priority(failover: &[Failover], own: &str, zone: &str) -> Option<u32> {
    (1..).zip(failover).find_map(|(priority, entry)| {
        let applies = entry.from.as_ref().is_none_or(|from| from.zones.iter().any(|name| name == own));
        let named = entry.to.zones.iter().flatten().any(|name| name == zone);
        let accepts = match &entry.to.kind {
            ToZoneType::None | ToZoneType::Unknown(_) => false,
            ToZoneType::Only => named,
            ToZoneType::Any => true,
            ToZoneType::AnyExcept => !named,
        };
        (applies && accepts).then_some(priority)
    })
}

/// Envoy's overprovisioning factor in percent, from the share of healthy endpoints below which other
/// zones get traffic.
fn overprovisioning(conf: &LocalityAwareness) -> u32 {
    let threshold = conf.cross_zone.as_ref().and_then(|cross| cross.failover_threshold.as_ref());
    let percentage = threshold.and_then(|threshold| threshold.percentage.as_decimal());
    match percentage {
        // The casts truncate before the conversion to percent, as in Kuma.
        Some(percentage) if percentage > 0.0 => ((100.0 / percentage) as u32).saturating_mul(100),
        Some(_) | None => DEFAULT_OVERPROVISIONING,
    }
}

fn tag_of<'a>(endpoint: &'a LbEndpoint, key: &str) -> Option<&'a str> {
    let tags = endpoint.metadata.as_ref()?.filter_metadata.get(LB_METADATA)?;
    match &tags.fields.get(key)?.kind {
        Some(value::Kind::StringValue(text)) => Some(text),
        _ => None,
    }
}
