//! Tables of plans, and properties that all plans have.

use std::sync::Arc;

use model::kinds::mesh_drain::DrainConf;
use model::kinds::mesh_service::ServiceCapacity;
use model::{Kri, Labels};
use proptest::prelude::*;
use serde_json::{Value, from_value, json};

use super::*;
use crate::generators::outbound::{Endpoint, EndpointLabels, Locality, OTHER_ZONE_PRIORITY};

/// A caller in the zone `east` and the rack `a`, and the endpoints of a MeshMultiZoneService.
#[derive(Default)]
struct Case {
    endpoints: Vec<Endpoint>,
    capacities: ZoneCapacities,
    awareness: Value,
    balancer: Value,
    drains: Vec<DrainConf>,
    cluster: &'static str,
}

impl Case {
    /// Each word is `ZONE:READY/EXPECTED`. The instances of `east` alternate between the racks `a` and `b`; other zones have one ingress.
    fn new(zones: &str) -> Self {
        let mut case = Self::default();
        for (network, word) in zones.split(' ').enumerate() {
            let (zone, counts) = word.split_once(':').unwrap();
            let (ready, expected) =
                counts.split_once('/').map(|(a, b)| (a.parse().unwrap(), b.parse().unwrap())).unwrap();
            case.capacities.extend((ready > 0).then(|| (zone.into(), ServiceCapacity { ready, expected })));
            for host in 0..if zone == "east" { ready.max(1) } else { 1 } {
                let priority = if zone == "east" { 0 } else { OTHER_ZONE_PRIORITY };
                let rack = (zone == "east").then(|| ("rack".to_owned(), ["a", "b"][host as usize % 2].to_owned()));
                case.endpoints.push(Endpoint {
                    address: format!("10.0.{network}.{host}"),
                    port: 80,
                    weight: 1,
                    tags: rack.into_iter().collect(),
                    locality: Some(Locality { zone: zone.to_owned(), priority, ..Locality::default() }),
                    is_last_resort: ready == 0,
                });
            }
        }
        case
    }

    fn with(self, awareness: Value, drains: Value) -> Self {
        Self { awareness, drains: from_value::<Option<_>>(drains).unwrap().unwrap_or_default(), ..self }
    }

    fn read<T>(&self, read: impl FnOnce(&LocalityPlan<'_>) -> T) -> T {
        let destination: Kri = "kri_mzsvc_m___web_80".parse().unwrap();
        let rules = LocalityRules {
            zone: "east",
            labels: &Labels::from([("rack".to_owned(), "a".to_owned())]),
            destination: &destination,
            conf: Some(Arc::new(
                from_value(json!({"localityAwareness": self.awareness, "loadBalancer": self.balancer})).unwrap(),
            )),
            drains: self.drains.iter().collect(),
            route_zones: list_route_zones(self.cluster),
        };
        read(&LocalityPlan::compute(&rules, &self.endpoints, &self.capacities))
    }

    /// `ZONE PRIORITY PERCENT ROLE` for each zone.
    fn describe(&self) -> String {
        let describe = |it: &PlannedZone| {
            let priority = it.priority.map_or("-".to_owned(), |it| it.to_string());
            format!("{} {priority} {:.0} {:?}", it.name, 100.0 * it.share, it.role)
        };
        self.read(|plan| Vec::from_iter(plan.list_zones().iter().map(describe)).join(", "))
    }

    /// `ZONE[/SUB_ZONE] PRIORITY LOCALITY_WEIGHT [WEIGHTS]` for each locality that Envoy gets.
    fn describe_assignment(&self) -> String {
        let assignment = self.read(|plan| plan.to_assignment("web", &EndpointLabels::default()));
        let groups = assignment.endpoints.iter().map(|group| {
            let locality = group.locality.clone().unwrap();
            let name = format!("{}/{}", locality.zone, locality.sub_zone);
            let weights = Vec::from_iter(group.lb_endpoints.iter().map(|it| it.load_balancing_weight.unwrap().value));
            let own = group.load_balancing_weight.map_or("-".to_owned(), |it| it.value.to_string());
            format!("{} {} {own} {weights:?}", name.trim_end_matches('/'), group.priority)
        });
        Vec::from_iter(groups).join(", ")
    }
}

fn failover(items: Value, threshold: u32) -> Value {
    json!({"crossZone": {"failover": items, "failoverThreshold": {"percentage": threshold}}})
}

#[test]
fn zones_get_calls_by_their_health_and_size() {
    let any = json!({"to": {"type": "Any"}});
    let only_west = json!({"to": {"type": "Only", "zones": ["west"]}});
    let stay = json!({"from": {"zones": ["east"]}, "to": {"type": "None"}});
    let elsewhere = json!({"from": {"zones": ["south"]}, "to": {"type": "None"}});
    for (zones, awareness, expected) in [
        ("east:2/4 west:3/3", json!(null), "east 0 100 Preferred, west 1 0 Standby"),
        ("east:1/4 west:3/3", json!(null), "east 0 50 Preferred, west 0 50 Spillover"),
        ("east:1/4 west:0/3", json!(null), "east 0 100 Preferred, west 2 0 Unavailable"),
        ("east:0/4 west:3/3 north:1/1", json!(null), "north 1 25 Preferred, west 1 75 Preferred, east 2 0 Unavailable"),
        ("east:0/1 west:0/1", json!(null), "east 0 100 Unavailable, west 1 0 Unavailable"),
        ("east:1/1 west:3/3", json!({"disabled": true}), "east 0 25 Preferred, west 0 75 Preferred"),
        (
            "east:1/3 west:3/3 north:1/1",
            failover(json!([any]), 70),
            "east 0 48 Preferred, north 0 13 Spillover, west 0 39 Spillover",
        ),
        ("west:1/4 north:1/1", failover(json!([only_west, any]), 50), "west 1 50 Preferred, north 1 50 Spillover"),
        (
            "east:1/4 west:1/4000000000 north:3/3",
            json!(null),
            "east 0 57 Preferred, north 0 32 Spillover, west 0 11 Spillover",
        ),
        ("east:1/4 west:1/4", json!(null), "east 0 67 Preferred, west 0 33 Spillover"),
        ("east:1/4 west:3/3", failover(json!([stay, any]), 50), "east 0 100 Preferred, west - 0 Excluded"),
        ("east:1/1 west:3/3", failover(json!([elsewhere, any]), 50), "east 0 100 Preferred, west 2 0 Standby"),
        ("east:0/1 west:3/3", json!({"localZone": {}}), "east 0 100 Unavailable, west - 0 Excluded"),
    ] {
        assert_eq!(Case::new(zones).with(awareness.clone(), json!([])).describe(), expected, "{zones} {awareness}");
    }
}

#[test]
fn drains_move_only_calls_that_have_another_place() {
    for (zones, drains, expected) in [
        ("east:2/2 west:1/1", json!([{"zone": "east", "percent": 10}]), "east 0 90 Drained(10), west 0 10 Spillover"),
        ("east:2/2 west:1/1", json!([{"zone": "east"}]), "west 1 100 Spillover, east - 0 Drained(100)"),
        ("west:1/1 north:1/1", json!([{"zone": "west", "percent": 50}]), "north 1 75 Preferred, west 1 25 Drained(50)"),
        ("east:2/2", json!([{"zone": "east"}]), "east 0 100 Irreplaceable"),
        (
            "east:2/2 west:1/1",
            json!([{"zone": "east"}, {"zone": "west"}]),
            "west 1 100 Irreplaceable, east - 0 Drained(100)",
        ),
        (
            "east:2/2 west:1/1",
            json!([{"zone": "west"}, {"zone": "east"}]),
            "east 0 100 Irreplaceable, west - 0 Drained(100)",
        ),
        (
            "east:2/2 west:1/1",
            json!([{"zone": "east"}, {"zone": "west", "lost": true}]),
            "east 0 100 Irreplaceable, west - 0 Drained(100)",
        ),
        ("west:1/1 north:0/1", json!([{"zone": "west"}]), "west 1 100 Irreplaceable, north 3 0 Unavailable"),
        (
            "west:1/1 north:0/1",
            json!([{"zone": "west", "lost": true}]),
            "north 1 100 Unavailable, west - 0 Drained(100)",
        ),
        ("west:1/1", json!([{"zone": "west", "lost": true}]), "west 1 100 Irreplaceable"),
        ("east:1/4 west:1/1", json!([{"zone": "west"}]), "east 0 100 Preferred, west - 0 Drained(100)"),
    ] {
        assert_eq!(Case::new(zones).with(json!(null), drains.clone()).describe(), expected, "{zones} {drains}");
    }
}

#[test]
fn the_share_of_a_weighted_route_fails_over_to_the_zones_of_the_other_shares() {
    for (zones, expected) in [
        ("east:1/1 west:1/1 north:1/1", "west 0 100 Preferred, north 1 0 Standby, east - 0 Excluded"),
        ("east:1/1 west:0/1 north:1/1", "north 1 100 Preferred, west 2 0 Unavailable, east - 0 Excluded"),
    ] {
        assert_eq!(Case { cluster: "kri_mzsvc_m___web_80/zones+west+north", ..Case::new(zones) }.describe(), expected);
    }
}

#[test]
fn shares_become_weights() {
    let rack =
        json!({"localZone": {"affinityTags": [{"key": "rack"}]}, "crossZone": {"failover": [{"to": {"type": "Any"}}]}});
    for (zones, awareness, drains, expected) in [
        ("east:2/2 west:7/7", json!(null), json!([]), "east 0 - [1, 1], west 1 - [1]"),
        ("east:2/2 west:3/3 north:1/1", json!(null), json!([]), "east 0 - [1, 1], north 1 - [1], west 1 - [3]"),
        ("east:2/8 west:3/3", json!(null), json!([]), "east 0 - [1, 1], west 0 - [2]"),
        ("east:2/2", json!(null), json!([{"labels": {"rack": "a"}, "percent": 50}]), "east 0 - [1, 3]"),
        ("east:3/3", json!(null), json!([{"labels": {"rack": "a"}}]), "east 0 - [1]"),
        ("east:3/3 west:1/1", rack.clone(), json!([]), "east 0 1 [1], east/rack=a 0 9 [1, 1], west 1 - [1]"),
        ("east:2/8 west:1/1", rack.clone(), json!([]), "east 0 1 [1], east/rack=a 0 9 [1], west 0 10 [1]"),
    ] {
        assert_eq!(
            Case::new(zones).with(awareness, drains.clone()).describe_assignment(),
            expected,
            "{zones} {drains}"
        );
    }
}

#[test]
fn a_zone_takes_no_address_out_of_a_better_priority() {
    for (claimed, is_kept) in [("10.0.1.0", false), ("::ffff:10.0.1.0", true), ("10.0.9.9", true)] {
        let mut case = Case::new("west:1/1 east:1/1");
        case.endpoints[0].address = claimed.to_owned();
        assert_eq!(case.describe_assignment(), if is_kept { "east 0 - [1], west 1 - [1]" } else { "east 0 - [1]" });
    }
}

#[test]
fn an_address_stays_in_the_best_tier_and_there_in_the_own_zone() {
    let ordered = failover(json!([{"to": {"type": "Only", "zones": ["north"]}}, {"to": {"type": "Any"}}]), 50);
    // The addresses of `west`, `north` and the own zone `east`.
    for (addresses, awareness, kept) in [
        (["10.0.0.3", "10.0.0.3", "10.0.0.3"], json!({"disabled": true}), "east"),
        (["10.0.0.2", "10.0.0.2", "10.0.0.3"], ordered, "east north"),
        (["fd00:0::3", "10.0.0.2", "fd00::3"], json!(null), "east north"),
    ] {
        let mut case = Case::new("west:1/1 north:1/1 east:1/1").with(awareness, json!([]));
        case.endpoints.iter_mut().zip(addresses).for_each(|(endpoint, address)| endpoint.address = address.to_owned());
        let zones = case.read(|plan| Vec::from_iter(plan.list_zones().into_iter().map(|zone| zone.name)));
        assert_eq!(zones.join(" "), kept, "{addresses:?}");
    }
}

#[test]
fn a_drained_zone_takes_no_address_of_another_with_it() {
    let mut case = Case::new("north:1/1 west:1/1").with(json!(null), json!([{"zone": "north"}]));
    case.endpoints.insert(0, Endpoint { address: "10.0.1.0".to_owned(), ..case.endpoints[0].clone() });
    assert_eq!(case.describe(), "west 1 100 Preferred, north - 0 Drained(100)");
}

#[test]
fn with_hashing_every_locality_has_a_weight() {
    let rack =
        json!({"localZone": {"affinityTags": [{"key": "rack"}]}, "crossZone": {"failover": [{"to": {"type": "Any"}}]}});
    let case = Case {
        balancer: json!({"type": "Maglev"}),
        ..Case::new("east:1/1 west:1/1").with(rack, json!([{"zone": "east"}]))
    };
    assert_eq!(case.describe_assignment(), "west 1 1 [1]");
}

proptest! {
    #[test]
    fn all_calls_go_to_zones_that_no_policy_excludes(
        counts in prop::collection::vec((0..4_u32, 0..9_u32), 3),
        percents in prop::collection::vec(prop::option::of(prop::sample::select(&[1, 50, 99, 100][..])), 3),
        threshold in 1..=100_u32,
    ) {
        let names = ["east", "west", "north"];
        let zones = names.iter().zip(&counts).map(|(zone, (ready, more))| format!("{zone}:{ready}/{}", ready + more));
        let drains = names.iter().zip(percents).filter_map(|(zone, percent)| Some(json!({"zone": zone, "percent": percent?})));
        let awareness = failover(json!([{"to": {"type": "AnyExcept", "zones": ["north"]}}]), threshold);
        let case = Case::new(&Vec::from_iter(zones).join(" ")).with(awareness, drains.collect());
        let zones = case.read(|plan| plan.list_zones());
        prop_assert!((zones.iter().map(|it| it.share).sum::<f64>() - 1.0).abs() < 1e-6, "{}", case.describe());
        prop_assert!(zones.iter().all(|it| it.share == 0.0 || it.priority == zones[0].priority), "{}", case.describe());
        prop_assert!(zones.iter().all(|it| it.name != "north" || it.priority.is_none() && it.share == 0.0));
    }
}
