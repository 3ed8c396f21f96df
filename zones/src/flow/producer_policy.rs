//! Handles producer policies: policies that the owner of a service writes for the service's clients in all zones.
//!
//! Such a policy selects proxies in zones where its author has no rights. Other zones therefore get a reduced policy, which
//! only configures calls to services in the author's zone.

use model::labels::{DISPLAY_NAME, NAMESPACE, POLICY_ROLE, ZONE};
use model::{Resource, Spec, producer};
use serde_json::{Map, Value};

/// The value of the policy role label that marks a producer policy.
const PRODUCER: &str = "producer";
/// The fields of a producer policy that describe calls to the service. The other fields configure the calling proxies.
const FIELDS: [&str; 2] = ["targetRef", "to"];
/// The kinds that the `to` items of a producer policy may refer to.
const TARGETS: [&str; 2] = ["MeshService", "MeshHTTPRoute"];
/// The labels by which the `to` items of a producer policy may select their target.
const TARGET_LABELS: [&str; 3] = [DISPLAY_NAME, NAMESPACE, ZONE];

/// Computes the spec that other zones get for a policy that was created in `zone`. Returns `None` if the policy must stay in
/// `zone`, for example because:
/// - the policy is not a producer policy;
/// - proxies in other zones would send requests to a destination that is not a service of `zone`;
/// - those proxies would disclose data that is not already part of their requests.
pub(super) fn for_other_zones(policy: &Resource, zone: &str) -> Option<Spec> {
    // The role label alone is not trusted, so the content of the policy is checked as well.
    let namespace = policy.label(NAMESPACE).filter(|_| policy.label(POLICY_ROLE) == Some(PRODUCER))?;
    if producer::stays_in_zone(policy.key.kind) || producer::is_confined(policy) {
        return None;
    }
    let mut spec: Map<String, Value> = serde_json::from_str(policy.spec.json()).ok()?;
    spec.retain(|field, _| FIELDS.contains(&field.as_str()));
    let items = spec.get_mut("to")?.as_array_mut().filter(|items| !items.is_empty())?;
    for item in items {
        let target = item.get_mut("targetRef").filter(|target| is_kind(target, &TARGETS))?;
        let labels = target.get_mut("labels")?.as_object_mut()?;
        let is_service = labels.contains_key(DISPLAY_NAME) && labels.keys().all(|l| TARGET_LABELS.contains(&&**l));
        if !is_service || !pin(labels, NAMESPACE, namespace) || !pin(labels, ZONE, zone) {
            return None;
        }
        if !pin_backends(item, zone) {
            return None;
        }
    }
    // Validate the spec again: some limits are enforced only by the schema, and the zone may not have checked the schema.
    policy.key.kind.codec.admit(Value::Object(spec)).ok()
}

fn is_kind(reference: &Value, kinds: &[&str]) -> bool {
    reference.get("kind").and_then(Value::as_str).is_some_and(|kind| kinds.contains(&kind))
}

/// Sets `label` to `value` in the labels of a target or backend reference. Returns false if the label already had a different,
/// non-empty value.
fn pin(labels: &mut Map<String, Value>, label: &str, value: &str) -> bool {
    let given = labels.insert(label.to_owned(), value.into());
    given.is_none_or(|given| given == value || given == "")
}

/// Restricts all route backends in `value` to the MeshServices of `zone`. Returns false if a backend refers to anything else.
fn pin_backends(value: &mut Value, zone: &str) -> bool {
    let pin_backend = |backend: &mut Value| {
        is_kind(backend, &["MeshService"])
            && backend.get_mut("labels").and_then(Value::as_object_mut).is_some_and(|l| pin(l, ZONE, zone))
    };
    match value {
        Value::Object(fields) => fields.iter_mut().all(|(name, field)| match (name.as_str(), field) {
            ("backendRef", backend) => pin_backend(backend),
            ("backendRefs", Value::Array(backends)) => backends.iter_mut().all(pin_backend),
            (_, field) => pin_backends(field, zone),
        }),
        Value::Array(items) => items.iter_mut().all(|item| pin_backends(item, zone)),
        _ => true,
    }
}
