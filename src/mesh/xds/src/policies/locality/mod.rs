//! Decides how a caller divides its calls among zones and instances. The result is one [`LocalityPlan`], from which the endpoints of
//! Envoy are generated, and which `explain` prints.
//!
//! The control plane computes the shares, because it alone knows the instances that are not ready, the size of other zones, and
//! the drains. Envoy's priorities remain for the failures that a proxy notices by itself.
//!
//! | module | what it contains |
//! |---|---|
//! | `rules` | what policies and routes say: the order of zones, the threshold, affinity and drains |
//! | `location` | the node and the availability zone of a caller |
//! | `plan` | the share and the priority of each endpoint |
//! | `zones` | the plan by zone, with the reason for each share |
//! | `assignment` | the plan as Envoy's load assignment |

mod assignment;
mod location;
mod plan;
mod rules;
#[cfg(test)]
mod tests;
mod zones;

pub(crate) use location::{CallerLocation, TopologyLevel};
pub(crate) use plan::LocalityPlan;
pub use plan::ZoneCapacities;
pub(crate) use rules::{LocalityRules, list_route_zones, name_route_variant, weighs_localities};
pub use zones::{PlannedZone, ZoneRole};
