//! MeshDrain: moves calls away from a zone, or from instances with certain labels. Kuma does not have this kind.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::registered::{SpecType, plain};
use super::target_ref::{self, TargetRef};
use crate::codec::Codec;
use crate::meta::Labels;
use crate::schema::derive_schema;
use crate::violation::Violations;
use crate::{Kri, Resource, labels, names};

/// Moves calls away from a zone, or from instances with certain labels. Calls that have nowhere else to go stay. All
/// MeshDrains that select a caller apply. Not in Kuma.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshDrain {
    /// The callers whose calls are moved; all by default.
    #[schemars(transform = super::target_ref::top_kinds)]
    pub target_ref: Option<TargetRef>,
    /// The instances to drain.
    pub default: DrainConf,
}

/// The instances to drain. They must match all fields that are set.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DrainConf {
    /// The zone of the instances. Set this or `labels`.
    pub zone: Option<String>,
    /// Labels of the instances, such as `topology.kubernetes.io/zone`.
    #[serde(skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// Drains only this service, given as `NAME` or `NAME.NAMESPACE`. Default: all services.
    pub service: Option<String>,
    /// The percentage of their calls that is moved. Default: `100`.
    #[schemars(range(min = 1, max = 100))]
    pub percent: Option<u32>,
    /// Declares that the zone is down. Its calls then also move to zones that are believed to be unavailable.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lost: bool,
}

impl DrainConf {
    /// The conf of a MeshDrain; `None` for any other resource.
    pub fn from_policy(policy: &Resource) -> Option<&Self> {
        policy.spec::<MeshDrain>().map(|spec| &spec.default)
    }

    /// The percentage of the calls that is moved, with its default.
    pub fn moved_percent(&self) -> u32 {
        self.percent.unwrap_or(100).min(100)
    }

    /// Whether the drain applies to a MeshService or MeshMultiZoneService.
    pub fn has_service(&self, service: &Kri) -> bool {
        self.service.as_deref().is_none_or(|wanted| {
            wanted == &*service.name || wanted.rsplit_once('.') == Some((&*service.name, &*service.namespace))
        })
    }

    /// Whether the drain applies to an instance in this zone, with these labels.
    pub fn has_instance(&self, zone: &str, labels: &Labels) -> bool {
        self.zone.as_deref().is_none_or(|wanted| wanted == zone)
            && self.labels.iter().all(|(key, value)| labels.get(key) == Some(value))
    }

    /// Whether two drains name the same instances.
    pub fn has_same_instances(&self, other: &Self) -> bool {
        (&self.zone, &self.labels, &self.service) == (&other.zone, &other.labels, &other.service)
    }

    /// The zone, if the drain applies to all instances of a service there.
    pub fn whole_zone(&self) -> Option<&str> {
        self.zone.as_deref().filter(|_| self.labels.is_empty())
    }

    /// The zone that a change between two versions of a drain moves more calls away from.
    pub fn find_drained_zone<'a>(before: Option<&Self>, after: Option<&'a Self>) -> Option<&'a str> {
        after.filter(|after| after.moved_percent() > before.map_or(0, Self::moved_percent))?.whole_zone()
    }

    /// The violations, with paths that begin at its fields.
    pub fn check(&self) -> Violations {
        let mut violations = labels::check_syntax(&self.labels);
        if self.zone.is_none() && self.labels.is_empty() {
            violations.add("zone", "must be set, unless `labels` selects the instances");
        }
        for (field, name) in [("zone", &self.zone), ("service", &self.service)] {
            if name.as_ref().is_some_and(|name| !names::check_name(name).is_empty()) {
                violations.add(field, format!("must be the name of a {field}, without a port or `@`"));
            }
        }
        if self.percent.is_some_and(|percent| !(1..=100).contains(&percent)) {
            violations.add("percent", "must be in the range [1, 100]: to end the drain, delete the policy");
        }
        if self.lost && (self.whole_zone().is_none() || self.moved_percent() < 100) {
            violations.add("lost", "applies only to all calls to a zone: remove `labels` and `percent`");
        }
        violations
    }
}

/// Names the instances, as in "service orders in zone west".
impl fmt::Display for DrainConf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels = Vec::from_iter(self.labels.iter().map(|(key, value)| format!("{key}={value}"))).join(",");
        let parts = [
            (!labels.is_empty()).then(|| format!("the instances with {labels}")),
            self.service.as_ref().map(|service| format!("service {service}")),
            self.zone.as_ref().map(|zone| format!("zone {zone}")),
        ];
        f.write_str(&Vec::from_iter(parts.into_iter().flatten()).join(" in "))
    }
}

impl SpecType for MeshDrain {
    derive_schema!(MeshDrain);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), false);
        violations.nest("spec.default", self.default.check());
    }
}

pub(crate) const CODEC: Codec = plain::<MeshDrain>();

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_drain_without_instances_or_effect_is_refused() {
        for (conf, field) in [
            (json!({"zone": "west", "service": "orders.shop", "percent": 10}), ""),
            (json!({"labels": {"rack": "a"}}), ""),
            (json!({"service": "orders"}), "zone"),
            (json!({"zone": "west", "service": "orders@any"}), "service"),
            (json!({"zone": "west", "percent": 0}), "percent"),
            (json!({"labels": {"rack": "a"}, "lost": true}), "lost"),
        ] {
            let violations = serde_json::from_value::<DrainConf>(conf.clone()).unwrap().check();
            assert_eq!(violations.to_string().split(':').next(), Some(field), "{conf}");
        }
    }
}
