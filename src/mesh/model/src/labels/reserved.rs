//! Which labels under `kuma.io/`, `k8s.kuma.io/` and `trust.kuma.io/` users may write. Stored and synced resources are not checked.

use super::topology::{INTERNAL_TRAFFIC_POLICY, NODE_NAME, SESSION_AFFINITY};
use super::{
    CAPACITY, DELETION_GRACE_PERIOD_STARTED_AT, DISPLAY_NAME, EFFECT, ENABLED, ENV, GENERATED_AUTHORITY_ONLY,
    IS_HEADLESS_SERVICE, IS_STATEFUL_SET_MEMBER, KDS_SYNC, LISTENER_ZONE_EGRESS, LISTENER_ZONE_INGRESS, MANAGED_BY,
    MESH, NAMESPACE, ORIGIN, POLICY_ROLE, PROPAGATED_KEY_PREFIX, SERVICE_ACCOUNT, SERVICE_NAME, WORKLOAD, ZONE, field,
    is_reserved,
};
use crate::kinds::mesh_rollout::check_staging_labels;
use crate::kinds::mesh_trust::rollout::{TRUST_PREFIX, TRUST_ZONES, TRUSTED_ZONE, is_rollout_label};
use crate::meta::Labels;
use crate::violation::Violations;

/// Labels that the control plane computes on every write.
pub const COMPUTED: [&str; 9] =
    [ORIGIN, ZONE, ENV, MESH, DISPLAY_NAME, POLICY_ROLE, NAMESPACE, LISTENER_ZONE_INGRESS, LISTENER_ZONE_EGRESS];

/// Labels that users set, with their allowed values. An empty list allows any.
const SET_BY_USERS: &[(&str, &[&str])] = &[
    (EFFECT, &["shadow"]),
    (GENERATED_AUTHORITY_ONLY, &[]),
    (KDS_SYNC, &[ENABLED, "disabled"]),
    (WORKLOAD, &[]),
    (TRUST_ZONES, &[ENABLED, "disabled"]),
];

/// Whether only controllers set this label, on the resources that they generate.
pub fn is_set_by_controller(key: &str) -> bool {
    [MANAGED_BY, DELETION_GRACE_PERIOD_STARTED_AT, SERVICE_NAME, IS_HEADLESS_SERVICE, SERVICE_ACCOUNT].contains(&key)
        || [SESSION_AFFINITY, INTERNAL_TRAFFIC_POLICY, NODE_NAME, CAPACITY, IS_STATEFUL_SET_MEMBER].contains(&key)
        || key.starts_with(PROPAGATED_KEY_PREFIX)
}

/// Refuses unknown reserved labels, and unknown values of the labels that users set.
pub fn check_known(given: &Labels) -> Violations {
    let mut violations = check_staging_labels(given);
    let is_owned = |key: &str| COMPUTED.contains(&key) || is_set_by_controller(key) || is_rollout_label(key);
    let is_checked = |key: &str| (is_reserved(key) || key.starts_with(TRUST_PREFIX)) && !is_owned(key);
    let is_misspelled_zones = |key: &str, value: &str| key == TRUSTED_ZONE && value == ENABLED;
    for (key, value) in given.iter().filter(|(key, value)| is_checked(key) || is_misspelled_zones(key, value)) {
        match SET_BY_USERS.iter().find(|(known, _)| known == key) {
            Some((_, values)) if values.is_empty() || values.contains(&value.as_str()) => {}
            Some((_, values)) => violations.add(field(key), format!("must be {}, got {value:?}", values.join(" or "))),
            None => violations.add(field(key), format!("unknown label with a reserved prefix: {}", remedy(key))),
        }
    }
    violations
}

fn remedy(key: &str) -> String {
    let mut known = SET_BY_USERS.iter().map(|(known, _)| *known).chain(COMPUTED);
    let is_similar = |known: &&str| known.len().abs_diff(key.len()) <= 2 && strsim::osa_distance(known, key) <= 2;
    match (key, known.find(is_similar)) {
        ("kuma.io/gateway", _) => "remove it, and exclude the ports of the gateway from inbound redirection".to_owned(),
        ("kuma.io/service", _) => format!("use {WORKLOAD}"),
        ("kuma.io/protocol", _) => "use networking.inbound[].protocol".to_owned(),
        (_, Some(similar)) => format!("did you mean {similar:?}?"),
        (_, None) => "remove it, or use a prefix of your own".to_owned(),
    }
}

/// Refuses labels of controllers, and computed labels with another value than in `computed`. The `stored` value is accepted too, so
/// that a resource can be read, edited and applied again.
pub fn check_owned(given: &Labels, computed: &Labels, stored: Option<&Labels>) -> Violations {
    let mut violations = Violations::new();
    for (key, value) in given {
        if is_set_by_controller(key) {
            let remedy = "change the source of the resource, or remove the label";
            violations.add(field(key), format!("is set only on generated resources: {remedy}"));
        } else if COMPUTED.contains(&key.as_str()) && stored.and_then(|stored| stored.get(key)) != Some(value) {
            let rule = match computed.get(key) {
                Some(expected) if expected == value => continue,
                Some(expected) => format!("must be {expected:?} or left out"),
                None => "must be left out here".to_owned(),
            };
            violations.add(field(key), format!("is set by the control plane and {rule}, got {value:?}"));
        }
    }
    violations
}
