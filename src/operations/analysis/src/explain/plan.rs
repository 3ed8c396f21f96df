//! The locality plan of a caller in words.

use api_types::ZoneShare;
use xds::policies::locality::{PlannedZone, ZoneRole};

/// Empty for the usual plan, in which one zone gets all calls and there is no other.
pub(super) fn describe_plan(zones: &[PlannedZone]) -> Vec<ZoneShare> {
    if matches!(zones, [only] if matches!(only.role, ZoneRole::Preferred | ZoneRole::Unavailable)) {
        return Vec::new();
    }
    let describe = |zone: &PlannedZone| {
        let ready = zone.capacity.map(|it| format!("; {} of {} instances are ready", it.ready, it.expected));
        ZoneShare {
            zone: zone.name.clone(),
            percent: 100.0 * zone.share,
            priority: zone.priority,
            message: describe_role(zone.role) + &ready.unwrap_or_default(),
        }
    };
    zones.iter().map(describe).collect()
}

fn describe_role(role: ZoneRole) -> String {
    match role {
        ZoneRole::Preferred => "preferred",
        ZoneRole::Spillover => "gets the calls that the preferred zones do not take",
        ZoneRole::Standby => "standby",
        ZoneRole::Unavailable => "last resort, because it has no ready instance",
        ZoneRole::Drained(100) => "drained",
        ZoneRole::Drained(percent) => return format!("drained by {percent}%"),
        ZoneRole::Irreplaceable => "drained, but its calls have nowhere else to go",
        ZoneRole::Excluded => "excluded by a MeshLoadBalancingStrategy or a route",
    }
    .to_owned()
}
