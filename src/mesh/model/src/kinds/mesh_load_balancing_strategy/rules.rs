//! Validation of MeshLoadBalancingStrategy.

use super::{
    CrossZone, Failover, HashPolicy, HashPolicyType, LoadBalancer, LoadBalancerType, LoadBalancingConf, LocalZone,
    MeshLoadBalancingStrategy, ToZoneType,
};
use crate::kinds::policy_parts::{self, To};
use crate::kinds::registered::SpecType;
use crate::kinds::rules::{self, GREATER_THAN_0, MUST_BE_DEFINED, MUST_NOT_BE_EMPTY, STRING_IS_NO_NUMBER, percentage};
use crate::kinds::target_ref::{self, RefKind};
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Envoy's largest table for Maglev.
const TABLE_SIZE_MAX: u32 = 5_000_011;

impl SpecType for MeshLoadBalancingStrategy {
    derive_schema!(MeshLoadBalancingStrategy);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), false);
        policy_parts::check_to(violations, &self.to, target_ref::ALL_TO, to_violations);
    }
}

fn to_violations(to: &To<LoadBalancingConf>) -> Violations {
    let mut violations = Violations::new();
    let LoadBalancingConf { locality_awareness, load_balancer, hash_policies, warm_up } = &to.default;
    if to.target_ref.kind == RefKind::MeshHttpRoute {
        const NOT_FOR_ROUTES: &str =
            "field is not allowed when targetRef.kind is MeshHTTPRoute, only hashPolicies is supported";
        if load_balancer.is_some() {
            violations.add("loadBalancer", NOT_FOR_ROUTES);
        }
        if locality_awareness.is_some() {
            violations.add("localityAwareness", NOT_FOR_ROUTES);
        }
        if warm_up.is_some() {
            violations.add("warmUp", NOT_FOR_ROUTES);
        }
    }
    rules::positive(&mut violations, "warmUp", *warm_up);
    let can_warm_up =
        |it: &LoadBalancer| matches!(it.kind, LoadBalancerType::RoundRobin | LoadBalancerType::LeastRequest);
    if warm_up.is_some() && !load_balancer.as_ref().is_none_or(can_warm_up) {
        violations.add("warmUp", "needs the loadBalancer RoundRobin or LeastRequest");
    }
    if let Some(locality) = locality_awareness {
        if let Some(local) = &locality.local_zone {
            violations.nest("localityAwareness.localZone", local.violations());
        }
        if let Some(cross) = &locality.cross_zone {
            if to.target_ref.kind != RefKind::MeshMultiZoneService {
                violations.add(
                    "localityAwareness.crossZone",
                    "must not be set: crossZone is only supported when targetRef.kind is MeshMultiZoneService",
                );
            }
            violations.nest("localityAwareness.crossZone", cross.violations());
        }
    }
    if let Some(balancer) = load_balancer {
        violations.nest("loadBalancer", balancer.size_violations());
    }
    let bias =
        load_balancer.as_ref().and_then(|balancer| balancer.least_request.as_ref()?.active_request_bias.as_ref());
    if let Some(bias) = bias {
        const PATH: &str = "loadBalancer.leastRequest.activeRequestBias";
        match bias.as_decimal() {
            None => violations.add(PATH, STRING_IS_NO_NUMBER),
            Some(bias) if bias < 0.0 => violations.add(PATH, "must be greater or equal then: 0"),
            Some(_) => {}
        }
    }
    for (n, policy) in hash_policies.iter().flatten().enumerate() {
        violations.nest(&format!("hashPolicies[{n}]"), policy.violations());
    }
    violations
}

impl LoadBalancer {
    /// The violations of the sizes of tables.
    fn size_violations(&self) -> Violations {
        let mut violations = Violations::new();
        if let Some((Some(min), Some(max))) =
            self.ring_hash.as_ref().map(|ring| (ring.min_ring_size, ring.max_ring_size))
            && min > max
        {
            violations.add("ringHash.minRingSize", format!("must not exceed maxRingSize, which is {max}"));
        }
        if let Some(size) =
            self.maglev.as_ref().and_then(|maglev| maglev.table_size).filter(|size| !is_table_size(*size))
        {
            let next = (size..TABLE_SIZE_MAX).find(|size| is_table_size(*size)).unwrap_or(TABLE_SIZE_MAX);
            violations.add("maglev.tableSize", format!("must be a prime number, for example {next}"));
        }
        violations
    }
}

/// Whether it is a prime number up to Envoy's maximum. Envoy accepts 1 as well, and then divides by zero.
fn is_table_size(size: u32) -> bool {
    (2..=TABLE_SIZE_MAX).contains(&size) && (2..=size.isqrt()).all(|divisor| !size.is_multiple_of(divisor))
}

impl LocalZone {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        let tags = self.affinity_tags.as_deref().unwrap_or_default();
        for (n, tag) in tags.iter().enumerate() {
            if tag.key.is_empty() {
                violations.add(format!("affinityTags[{n}].key"), MUST_NOT_BE_EMPTY);
            }
            if tag.weight == Some(0) {
                violations.add(format!("affinityTags[{n}].weight"), GREATER_THAN_0);
            }
        }
        rules::weights(&mut violations, "affinityTags", tags.iter().filter_map(|tag| tag.weight).chain([1]));
        let weighted = tags.iter().filter(|tag| tag.weight.is_some()).count();
        if weighted != 0 && weighted != tags.len() {
            violations.add("affinityTags", "all or none affinity tags should have weight");
        }
        violations
    }
}

impl CrossZone {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        /// Envoy's greatest priority.
        const FAILOVERS_MAX: usize = 128;
        if self.failover.as_ref().is_some_and(|failover| failover.len() > FAILOVERS_MAX) {
            violations.add("failover", format!("must have at most {FAILOVERS_MAX} items"));
        }
        for (n, failover) in self.failover.iter().flatten().enumerate() {
            violations.nest(&format!("failover[{n}]"), failover.violations());
        }
        if let Some(threshold) = &self.failover_threshold {
            const PATH: &str = "failoverThreshold.percentage";
            percentage(&mut violations, PATH, &threshold.percentage);
            if threshold.percentage.as_decimal() == Some(0.0) {
                violations.add(PATH, GREATER_THAN_0);
            }
        }
        violations
    }
}

impl Failover {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if let Some(from) = &self.from {
            if from.zones.is_empty() {
                violations.add("from.zones", MUST_NOT_BE_EMPTY);
            }
            for (m, _) in from.zones.iter().enumerate().filter(|(_, zone)| zone.is_empty()) {
                violations.add(format!("from.zones[{m}]"), MUST_NOT_BE_EMPTY);
            }
        }
        let kind = &self.to.kind;
        let has_zones = self.to.zones.as_ref().is_some_and(|zones| !zones.is_empty());
        match kind {
            ToZoneType::Any | ToZoneType::None if has_zones => {
                violations.add("to.zones", format!("must be empty when type is {kind}"));
            }
            ToZoneType::Only | ToZoneType::AnyExcept if !has_zones => {
                violations.add("to.zones", format!("must not be empty when type is {kind}"));
            }
            ToZoneType::Unknown(_) => violations.add("to.type", "unrecognized type"),
            ToZoneType::Any | ToZoneType::None | ToZoneType::Only | ToZoneType::AnyExcept => {}
        }
        violations
    }
}

impl HashPolicy {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        let branch = match &self.kind {
            HashPolicyType::Header => ("header", self.header.is_some()),
            HashPolicyType::Cookie => ("cookie", self.cookie.is_some()),
            HashPolicyType::Connection => ("connection", self.connection.is_some()),
            HashPolicyType::QueryParameter => ("queryParameter", self.query_parameter.is_some()),
            HashPolicyType::FilterState => ("filterState", self.filter_state.is_some()),
            HashPolicyType::Unknown(_) => {
                violations.add("type", "unrecognized type");
                return violations;
            }
        };
        if let (path, false) = branch {
            violations.add(path, MUST_BE_DEFINED);
        }
        let ttl = self.cookie.as_ref().and_then(|cookie| cookie.ttl);
        rules::not_negative(&mut violations, "cookie.ttl", ttl);
        if let Some(cookie) = &self.cookie {
            rules::one_line(&mut violations, "cookie.name", &cookie.name);
            rules::one_line(&mut violations, "cookie.path", cookie.path.as_deref().unwrap_or_default());
        }
        if let Some(header) = &self.header {
            rules::one_line(&mut violations, "header.name", &header.name);
        }
        let path = self.cookie.as_ref().filter(|_| self.kind == HashPolicyType::Cookie).and_then(|c| c.path.as_ref());
        if path.is_some_and(|path| !path.starts_with('/')) {
            violations.add("cookie.path", "must be an absolute path");
        }
        violations
    }
}
