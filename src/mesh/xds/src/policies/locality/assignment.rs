//! Converts a plan into Envoy's load assignment: shares become the weights of endpoints and localities.

use std::collections::BTreeMap;

use super::plan::{LocalityPlan, PlannedEndpoint};
use crate::envoy::UInt32Value;
use crate::envoy::core::Locality;
use crate::envoy::endpoint::{ClusterLoadAssignment, LocalityLbEndpoints, cluster_load_assignment::Policy};
use crate::generators::outbound::{EndpointLabels, lb_endpoint};

/// The smallest share gets this weight, unless a smaller number gives the same ratios. Rounding changes a share by up to 4%.
const RESOLUTION: f64 = 12.0;
/// Envoy refuses weights whose sum exceeds 32 bits.
const WEIGHT_MAX: f64 = 60_000.0;

/// The zone and the affinity of some endpoints. Envoy reconnects to an endpoint whose locality changes, so it has nothing else.
type LocalityKey<'a> = Option<(&'a str, &'a str)>;

impl LocalityPlan<'_> {
    /// The endpoints of the cluster `name`, with these of their labels.
    pub(crate) fn to_assignment(&self, name: &str, labels: &EndpointLabels) -> ClusterLoadAssignment {
        let mut levels = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
        for planned in &self.endpoints {
            let Some(priority) = planned.priority else { continue };
            levels.entry(priority).or_default().entry(self.find_locality(planned)).or_default().push(planned);
        }
        let mut groups = Vec::new();
        for (priority, mut level) in levels {
            for members in level.values_mut() {
                members.sort_by_key(|it| (&it.endpoint.address, it.endpoint.port, &it.endpoint.tags));
            }
            let weights = self.weigh_endpoints(&level).into_iter().zip(self.weigh_localities(&level));
            for ((locality, members), (weights, own_weight)) in level.into_iter().zip(weights) {
                let endpoints =
                    members.iter().zip(weights).map(|(it, weight)| lb_endpoint(it.endpoint, weight, labels));
                groups.push(LocalityLbEndpoints {
                    locality: locality.map(|(zone, sub_zone)| Locality {
                        zone: zone.to_owned(),
                        sub_zone: sub_zone.to_owned(),
                        ..Default::default()
                    }),
                    priority,
                    load_balancing_weight: own_weight.map(|value| UInt32Value { value }),
                    lb_endpoints: endpoints.collect(),
                    ..Default::default()
                });
            }
        }
        groups.sort_by_cached_key(|group| group.locality.as_ref().map(|it| (it.zone.clone(), it.sub_zone.clone())));
        // With this factor, the endpoints that Envoy ejects count against the same threshold.
        let factor = UInt32Value { value: (100.0 / self.rules.threshold()).round() as u32 };
        let policy = self
            .rules
            .has_preferences()
            .then(|| Policy { overprovisioning_factor: Some(factor), ..Default::default() });
        ClusterLoadAssignment { cluster_name: name.to_owned(), endpoints: groups, policy, ..Default::default() }
    }

    fn find_locality<'e>(&self, planned: &'e PlannedEndpoint<'_>) -> LocalityKey<'e> {
        if self.rules.has_preferences() || self.rules.weighs_localities() {
            return Some((planned.zone, planned.affinity.as_ref().map_or("", |(tag, _)| tag)));
        }
        planned.endpoint.locality.as_ref().map(|locality| (&*locality.zone, ""))
    }

    /// The weights of the endpoints of each locality of one priority.
    fn weigh_endpoints(&self, level: &Level<'_>) -> Vec<Vec<u32>> {
        let of_localities = level.values().map(|members| members.iter().map(|it| it.share_in_priority()));
        if self.rules.weighs_localities() {
            return of_localities.map(|shares| to_weights(shares.collect())).collect();
        }
        let mut all = to_weights(of_localities.flatten().collect()).into_iter();
        level.values().map(|members| all.by_ref().take(members.len()).collect()).collect()
    }

    /// The weights of the localities of one priority. Those of affinity tags stay as they are written, unless a drain or a
    /// spillover changes the shares.
    fn weigh_localities(&self, level: &Level<'_>) -> Vec<Option<u32>> {
        let is_plain = |it: &&PlannedEndpoint<'_>| it.zone == self.rules.zone && it.drained_percent == 0;
        if self.rules.has_preferences() && level.values().flatten().all(is_plain) {
            let written = level.values().map(|members| members.iter().find_map(|it| it.affinity.as_ref()));
            return written.map(|affinity| Some(affinity.map_or(1, |(_, weight)| *weight))).collect();
        }
        // Envoy's hashing load balancers use no endpoint of a locality without a weight, even if it is the only one.
        let needs_weights = self.rules.weighs_localities() && (level.len() > 1 || self.rules.uses_hashes());
        let shares = level.values().map(|members| members.iter().map(|it| it.share_in_priority()).sum());
        to_weights(shares.collect()).into_iter().map(|weight| needs_weights.then_some(weight)).collect()
    }
}

/// The endpoints of one priority, by locality.
type Level<'a> = BTreeMap<LocalityKey<'a>, Vec<&'a PlannedEndpoint<'a>>>;

impl PlannedEndpoint<'_> {
    /// The endpoint's relative share of the calls that its priority gets.
    fn share_in_priority(&self) -> f64 {
        if self.share > 0.0 { self.share } else { self.weight * f64::from((100 - self.drained_percent).max(1)) }
    }
}

/// The smallest whole numbers with about the ratios of these shares. Equal shares get the weight 1.
fn to_weights(shares: Vec<f64>) -> Vec<u32> {
    let smallest = shares.iter().copied().fold(f64::INFINITY, f64::min);
    let largest = shares.iter().copied().fold(0.0, f64::max);
    let scale = (RESOLUTION / smallest).min(WEIGHT_MAX / largest);
    let weights = Vec::from_iter(shares.iter().map(|share| ((share * scale).round() as u32).max(1)));
    let divisor = weights.iter().copied().fold(0, compute_gcd).max(1);
    weights.into_iter().map(|weight| weight / divisor).collect()
}

fn compute_gcd(a: u32, b: u32) -> u32 {
    if b == 0 { a } else { compute_gcd(b, a % b) }
}
