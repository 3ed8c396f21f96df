//! The plan of a caller by zone, for people.

use std::collections::BTreeMap;

use model::kinds::mesh_service::ServiceCapacity;

use super::plan::{LocalityPlan, PlannedEndpoint};

/// Why a zone has its share of the calls of one caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZoneRole {
    /// No available zone comes before the zone.
    Preferred,
    /// The zone gets the calls that the zones before it do not take.
    Spillover,
    /// The zone gets calls only if the zones before it fail.
    Standby,
    /// The zone is believed to have no ready instance, so it comes after all others.
    Unavailable,
    /// This percentage of its calls is moved to other zones.
    Drained(u32),
    /// The zone is drained, but its calls have nowhere else to go.
    Irreplaceable,
    /// A policy or a route keeps calls away from it.
    Excluded,
}

/// One zone in the plan of a caller.
#[derive(Clone, Debug, PartialEq)]
pub struct PlannedZone {
    pub name: String,
    pub role: ZoneRole,
    /// The zone's share of the calls while no endpoint fails, from 0 to 1.
    pub share: f64,
    /// Whether its drained instances keep calls because no other instance takes any. A partial drain keeps some by design.
    pub has_stranded_calls: bool,
    /// The zone's best priority in Envoy; `None` if the caller has none of its endpoints.
    pub priority: Option<u32>,
    /// `None` if the zone does not publish it, or the service is no MeshMultiZoneService.
    pub capacity: Option<ServiceCapacity>,
}

impl LocalityPlan<'_> {
    /// The zones in the order of their priorities.
    pub(crate) fn list_zones(&self) -> Vec<PlannedZone> {
        let mut by_zone = BTreeMap::<_, Vec<_>>::new();
        self.endpoints.iter().for_each(|planned| by_zone.entry(planned.zone).or_default().push(planned));
        let mut zones = Vec::from_iter(by_zone.into_iter().map(|(name, members)| PlannedZone {
            name: name.to_owned(),
            role: self.find_role(&members),
            share: members.iter().fold(0.0, |sum, it| sum + it.share),
            has_stranded_calls: self.has_stranded_calls(&members),
            priority: members.iter().filter_map(|it| it.priority).min(),
            capacity: self.capacities.get(name).copied(),
        }));
        zones.sort_by_key(|zone| (zone.priority.is_none(), zone.priority, zone.role != ZoneRole::Preferred));
        zones
    }

    fn has_stranded_calls(&self, members: &[&PlannedEndpoint<'_>]) -> bool {
        let is_replaced = self.endpoints.iter().any(|it| it.share > 0.0 && it.drained_percent == 0);
        !is_replaced && members.iter().any(|it| it.share > 0.0)
    }

    fn find_role(&self, members: &[&PlannedEndpoint<'_>]) -> ZoneRole {
        let Some(tier) = members.iter().find_map(|it| it.tier) else { return ZoneRole::Excluded };
        let has_calls = members.iter().any(|it| it.share > 0.0);
        let mut available = self.endpoints.iter().filter(|it| !it.endpoint.is_last_resort);
        match members.iter().map(|it| it.drained_percent).min().unwrap_or_default() {
            1.. if self.has_stranded_calls(members) => ZoneRole::Irreplaceable,
            percent @ 1.. => ZoneRole::Drained(percent),
            0 if members.iter().all(|it| it.endpoint.is_last_resort) => ZoneRole::Unavailable,
            0 if !has_calls => ZoneRole::Standby,
            0 if available.any(|it| it.tier.is_some_and(|other| other < tier)) => ZoneRole::Spillover,
            0 => ZoneRole::Preferred,
        }
    }
}
