//! Policies that the owner of a service wrote for its clients in all zones.
//!
//! Such a policy selects proxies in zones where its author has no rights. So what goes there is cut down to what
//! concerns the services of the author's zone.

use model::labels::{DISPLAY_NAME, NAMESPACE, POLICY_ROLE, ZONE};
use model::{Resource, Spec, producer};
use serde_json::{Map, Value};

/// The role of a policy that the owner of a service wrote for all its clients.
const PRODUCER: &str = "producer";
/// What such a policy says of calls to the service. Other fields are about the proxies that make the calls.
const FIELDS: [&str; 2] = ["targetRef", "to"];
/// What its `to` items may refer to, and by which labels.
const TARGETS: [&str; 2] = ["MeshService", "MeshHTTPRoute"];
const TARGET_LABELS: [&str; 3] = [DISPLAY_NAME, NAMESPACE, ZONE];

/// The spec of a policy of `zone` as other zones get it. `None` when it stays in its zone: it is not a producer's, or it
/// would have proxies of other zones send requests to something else than services of its zone, or disclose more than
/// these requests.
pub(super) fn for_other_zones(policy: &Resource, zone: &str) -> Option<Spec> {
    // The label alone is not believed, so the rest is checked as well.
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
    // Some limits are only in the schema, which the zone may not have checked.
    policy.key.kind.codec.admit(Value::Object(spec)).ok()
}

fn is_kind(reference: &Value, kinds: &[&str]) -> bool {
    reference.get("kind").and_then(Value::as_str).is_some_and(|kind| kinds.contains(&kind))
}

/// Adds a label to a reference. False when it wants another value.
fn pin(labels: &mut Map<String, Value>, label: &str, value: &str) -> bool {
    let given = labels.insert(label.to_owned(), value.into());
    given.is_none_or(|given| given == value || given == "")
}

/// Has all routes lead to services of the zone. False when one leads elsewhere.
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
