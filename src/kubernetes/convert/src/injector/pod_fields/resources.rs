//! Fits the requests and limits of injected containers to the ResourceQuotas and LimitRanges of a namespace.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::objects::{LimitRangeItem, LimitRangeView, PodView, Quantities, Quantity, ResourceQuotaView};

/// The highest CPU limit that a sidecar gets only because it must have one, in thousandths. It counts towards the quota.
const DERIVED_CPU_LIMIT_MAX: u64 = 2000;

/// What a namespace demands of each container. The default demands nothing.
#[derive(Clone, Debug, Default)]
pub struct ResourceConstraints {
    requires_cpu_limit: bool,
    /// The items of LimitRanges with the type `Container`.
    ranges: Vec<LimitRangeItem>,
}

impl ResourceConstraints {
    /// Combines the ResourceQuotas and LimitRanges of a namespace.
    pub fn new(quotas: &[ResourceQuotaView], limit_ranges: &[LimitRangeView]) -> Self {
        let items = limit_ranges.iter().flat_map(|range| &range.spec.limits);
        let ranges: Vec<_> = items.filter(|item| item.kind == "Container").cloned().collect();
        let requires_cpu_limit = quotas.iter().any(|quota| quota.spec.hard.contains_key("limits.cpu"))
            || ranges.iter().any(|range| range.max_limit_request_ratio.contains_key("cpu"));
        Self { requires_cpu_limit, ranges }
    }

    /// The `resources` of an injected container, changed as little as the rules allow.
    pub(in crate::injector) fn fit(&self, mut resources: Value, pod: &PodView) -> Value {
        // Those of the Pod bound all containers together: more for one could break that bound.
        if pod.spec.has_pod_resources() {
            return json!({});
        }
        if resources["limits"]["cpu"].is_null()
            && let Some(limit) = self.choose_cpu_limit(&resources, pod)
        {
            resources["limits"]["cpu"] = format!("{limit}m").into();
        }
        for name in ["cpu", "memory", "ephemeral-storage"] {
            self.clamp(&mut resources, name);
        }
        resources
    }

    /// The highest limit that a container may have, in thousandths.
    pub(super) fn max(&self, name: &str) -> Option<u64> {
        self.amounts(|range| &range.max, name).min()
    }

    fn amounts(&self, field: fn(&LimitRangeItem) -> &Quantities, name: &str) -> impl Iterator<Item = u64> {
        self.ranges.iter().filter_map(move |range| field(range).get(name)?.millis())
    }

    /// The default that Kubernetes would add. Else, if a limit is required, the highest one of the application.
    fn choose_cpu_limit(&self, resources: &Value, pod: &PodView) -> Option<u64> {
        self.amounts(|range| &range.default, "cpu").next().or_else(|| {
            let limits = pod.spec.containers.iter().filter_map(|it| millis(&it.resources["limits"]["cpu"]));
            let limit = limits.max().filter(|_| self.requires_cpu_limit)?.min(DERIVED_CPU_LIMIT_MAX);
            Some(limit.max(millis(&resources["requests"]["cpu"]).unwrap_or_default()))
        })
    }

    /// Kubernetes adds defaults for amounts that are absent.
    fn clamp(&self, resources: &mut Value, name: &str) {
        let min = self.amounts(|range| &range.min, name).max().unwrap_or_default();
        let max = self.max(name).unwrap_or(u64::MAX);
        let ratio = self.amounts(|range| &range.max_limit_request_ratio, name).filter(|ratio| *ratio > 0).min();
        let limit = millis(&resources["limits"][name]).map(|limit| limit.max(min).min(max));
        let least = limit.zip(ratio).map_or(0, |(limit, ratio)| limit.saturating_mul(1000).div_ceil(ratio));
        let request = millis(&resources["requests"][name]).map(|it| it.max(min).max(least).min(limit.unwrap_or(max)));
        for (field, amount) in [("limits", limit), ("requests", request)] {
            if let Some(amount) = amount.filter(|amount| Some(*amount) != millis(&resources[field][name])) {
                let text = if name == "cpu" { format!("{amount}m") } else { amount.div_ceil(1000).to_string() };
                resources[field][name] = text.into();
            }
        }
    }
}

/// [`Quantity::millis`] of a field; `None` if it is absent.
pub(in crate::injector) fn millis(amount: &Value) -> Option<u64> {
    Quantity::deserialize(amount).ok()?.millis()
}
