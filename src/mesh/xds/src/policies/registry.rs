//! The list of policies, in order of effect.

use std::collections::BTreeMap;

use model::Kind;
use policy::Rules;

use super::{Edit, Part, ProxyTraits, Reads, UnappliedPolicies};
use crate::resource_set::ResourceSet;

/// A policy that edits resources of a proxy.
#[derive(Clone, Copy, Debug)]
pub struct PolicyPlugin {
    /// Its kind. The kind defines the order of effect.
    pub kind: Kind,
    /// The parts of the configuration that it edits, each with what it reads for that.
    pub edits: &'static [(Part, &'static [Reads])],
    /// Edits the resources. It also runs without any policy of the kind.
    pub edit: fn(&mut Edit<'_>),
}

/// All policies, in order of effect. MeshProxyPatch follows them in every part.
pub const POLICIES: &[PolicyPlugin] = &[
    super::mesh_tls::POLICY,
    super::mesh_load_balancing_strategy::POLICY,
    super::mesh_passthrough::POLICY,
    super::mesh_access_log::POLICY,
    super::mesh_trace::POLICY,
    super::mesh_fault_injection::POLICY,
    super::mesh_rate_limit::POLICY,
    super::mesh_timeout::POLICY,
    super::mesh_request_authentication::POLICY,
    super::mesh_traffic_permission::POLICY,
    super::mesh_external_authorization::POLICY,
    super::mesh_health_check::POLICY,
    super::mesh_circuit_breaker::POLICY,
    super::mesh_retry::POLICY,
    super::mesh_metric::POLICY,
];

/// Applies all policies to a part of the configuration. `unapplied` lists what could not be applied; the
/// rest is in force.
pub fn apply(
    part: Part,
    rules: &BTreeMap<Kind, Rules>,
    proxy: &ProxyTraits<'_>,
    set: &mut ResourceSet,
    unapplied: &mut UnappliedPolicies,
) {
    for policy in POLICIES.iter().filter(|policy| policy.reads(part).is_some()) {
        let none = Rules::none(policy.kind);
        policy.apply(part, rules.get(&policy.kind).unwrap_or(&none), proxy, set, unapplied);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policies_stand_in_the_order_of_their_kinds() {
        let orders: Vec<_> = POLICIES.iter().map(|policy| policy.kind.order).collect();
        assert!(orders.is_sorted_by(|a, b| a < b), "{orders:?}");
    }
}
