//! Validation of MeshLoadBalancingStrategy.

use super::{
    CrossZone, Failover, HashPolicy, HashPolicyType, LoadBalancer, LoadBalancingConf, LocalZone,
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

    fn check(&self, faults: &mut Violations) {
        target_ref::check_top(faults, self.target_ref.as_ref(), false);
        policy_parts::check_to(faults, &self.to, target_ref::ALL_TO, to_faults);
    }
}

fn to_faults(to: &To<LoadBalancingConf>) -> Violations {
    let mut faults = Violations::new();
    let LoadBalancingConf { locality_awareness, load_balancer, hash_policies } = &to.default;
    if to.target_ref.kind == RefKind::MeshHttpRoute {
        const NOT_FOR_ROUTES: &str =
            "field is not allowed when targetRef.kind is MeshHTTPRoute, only hashPolicies is supported";
        if load_balancer.is_some() {
            faults.add("loadBalancer", NOT_FOR_ROUTES);
        }
        if locality_awareness.is_some() {
            faults.add("localityAwareness", NOT_FOR_ROUTES);
        }
    }
    if let Some(locality) = locality_awareness {
        if let Some(local) = &locality.local_zone {
            faults.nest("localityAwareness.localZone", local.faults());
        }
        if let Some(cross) = &locality.cross_zone {
            if to.target_ref.kind != RefKind::MeshMultiZoneService {
                faults.add(
                    "localityAwareness.crossZone",
                    "must not be set: crossZone is only supported when targetRef.kind is MeshMultiZoneService",
                );
            }
            faults.nest("localityAwareness.crossZone", cross.faults());
        }
    }
    if let Some(balancer) = load_balancer {
        faults.nest("loadBalancer", balancer.size_faults());
    }
    let bias =
        load_balancer.as_ref().and_then(|balancer| balancer.least_request.as_ref()?.active_request_bias.as_ref());
    if let Some(bias) = bias {
        const PATH: &str = "loadBalancer.leastRequest.activeRequestBias";
        match bias.as_decimal() {
            None => faults.add(PATH, STRING_IS_NO_NUMBER),
            Some(bias) if bias < 0.0 => faults.add(PATH, "must be greater or equal then: 0"),
            Some(_) => {}
        }
    }
    for (n, policy) in hash_policies.iter().flatten().enumerate() {
        faults.nest(&format!("hashPolicies[{n}]"), policy.faults());
    }
    faults
}

impl LoadBalancer {
    /// The faults of the sizes of tables.
    fn size_faults(&self) -> Violations {
        let mut faults = Violations::new();
        if let Some((Some(min), Some(max))) =
            self.ring_hash.as_ref().map(|ring| (ring.min_ring_size, ring.max_ring_size))
            && min > max
        {
            faults.add("ringHash.minRingSize", format!("must not exceed maxRingSize, which is {max}"));
        }
        if let Some(size) =
            self.maglev.as_ref().and_then(|maglev| maglev.table_size).filter(|size| !is_table_size(*size))
        {
            let next = (size..TABLE_SIZE_MAX).find(|size| is_table_size(*size)).unwrap_or(TABLE_SIZE_MAX);
            faults.add("maglev.tableSize", format!("must be a prime number, for example {next}"));
        }
        faults
    }
}

/// Whether it is a prime number up to Envoy's maximum. Envoy accepts 1 as well, and then divides by zero.
fn is_table_size(size: u32) -> bool {
    (2..=TABLE_SIZE_MAX).contains(&size) && (2..=size.isqrt()).all(|divisor| !size.is_multiple_of(divisor))
}

impl LocalZone {
    fn faults(&self) -> Violations {
        let mut faults = Violations::new();
        let tags = self.affinity_tags.as_deref().unwrap_or_default();
        for (n, tag) in tags.iter().enumerate() {
            if tag.key.is_empty() {
                faults.add(format!("affinityTags[{n}].key"), MUST_NOT_BE_EMPTY);
            }
            if tag.weight == Some(0) {
                faults.add(format!("affinityTags[{n}].weight"), GREATER_THAN_0);
            }
        }
        rules::weights(&mut faults, "affinityTags", tags.iter().filter_map(|tag| tag.weight).chain([1]));
        let weighted = tags.iter().filter(|tag| tag.weight.is_some()).count();
        if weighted != 0 && weighted != tags.len() {
            faults.add("affinityTags", "all or none affinity tags should have weight");
        }
        faults
    }
}

impl CrossZone {
    fn faults(&self) -> Violations {
        let mut faults = Violations::new();
        /// Envoy's greatest priority.
        const FAILOVERS_MAX: usize = 128;
        if self.failover.as_ref().is_some_and(|failover| failover.len() > FAILOVERS_MAX) {
            faults.add("failover", format!("must have at most {FAILOVERS_MAX} items"));
        }
        for (n, failover) in self.failover.iter().flatten().enumerate() {
            faults.nest(&format!("failover[{n}]"), failover.faults());
        }
        if let Some(threshold) = &self.failover_threshold {
            const PATH: &str = "failoverThreshold.percentage";
            percentage(&mut faults, PATH, &threshold.percentage);
            if threshold.percentage.as_decimal() == Some(0.0) {
                faults.add(PATH, GREATER_THAN_0);
            }
        }
        faults
    }
}

impl Failover {
    fn faults(&self) -> Violations {
        let mut faults = Violations::new();
        if let Some(from) = &self.from {
            if from.zones.is_empty() {
                faults.add("from.zones", MUST_NOT_BE_EMPTY);
            }
            for (m, _) in from.zones.iter().enumerate().filter(|(_, zone)| zone.is_empty()) {
                faults.add(format!("from.zones[{m}]"), MUST_NOT_BE_EMPTY);
            }
        }
        let kind = &self.to.kind;
        let has_zones = self.to.zones.as_ref().is_some_and(|zones| !zones.is_empty());
        match kind {
            ToZoneType::Any | ToZoneType::None if has_zones => {
                faults.add("to.zones", format!("must be empty when type is {kind}"));
            }
            ToZoneType::Only | ToZoneType::AnyExcept if !has_zones => {
                faults.add("to.zones", format!("must not be empty when type is {kind}"));
            }
            ToZoneType::Unknown(_) => faults.add("to.type", "unrecognized type"),
            ToZoneType::Any | ToZoneType::None | ToZoneType::Only | ToZoneType::AnyExcept => {}
        }
        faults
    }
}

impl HashPolicy {
    fn faults(&self) -> Violations {
        let mut faults = Violations::new();
        let branch = match &self.kind {
            HashPolicyType::Header => ("header", self.header.is_some()),
            HashPolicyType::Cookie => ("cookie", self.cookie.is_some()),
            HashPolicyType::Connection => ("connection", self.connection.is_some()),
            HashPolicyType::QueryParameter => ("queryParameter", self.query_parameter.is_some()),
            HashPolicyType::FilterState => ("filterState", self.filter_state.is_some()),
            HashPolicyType::Unknown(_) => {
                faults.add("type", "unrecognized type");
                return faults;
            }
        };
        if let (path, false) = branch {
            faults.add(path, MUST_BE_DEFINED);
        }
        let ttl = self.cookie.as_ref().and_then(|cookie| cookie.ttl);
        rules::not_negative(&mut faults, "cookie.ttl", ttl);
        if let Some(cookie) = &self.cookie {
            rules::one_line(&mut faults, "cookie.name", &cookie.name);
            rules::one_line(&mut faults, "cookie.path", cookie.path.as_deref().unwrap_or_default());
        }
        if let Some(header) = &self.header {
            rules::one_line(&mut faults, "header.name", &header.name);
        }
        let path = self.cookie.as_ref().filter(|_| self.kind == HashPolicyType::Cookie).and_then(|c| c.path.as_ref());
        if path.is_some_and(|path| !path.starts_with('/')) {
            faults.add("cookie.path", "must be an absolute path");
        }
        faults
    }
}
