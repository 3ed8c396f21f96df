//! Policies that the owner of a service writes for its clients (role `producer`).
//!
//! They apply to proxies in namespaces and zones where their author has no rights. So they must not read more than the
//! calls to the service, open files or addresses, or use the identity of a client to call other services. When you add a
//! field to one of the [`KINDS`], check that it does none of these.

use serde_json::Value;

use crate::descriptor::Kind;
use crate::envoy::format::{operator_beyond_call, operator_with_any_bytes};
use crate::labels::{DISPLAY_NAME, NAMESPACE, ORIGIN, ORIGIN_GLOBAL};
use crate::registry;
use crate::resource::{Resource, Spec};
use crate::violation::Violations;

/// The kinds that a producer may write for clients in other namespaces. MeshAccessLog is missing: it chooses log targets.
pub const KINDS: [Kind; 7] = [
    registry::MESH_CIRCUIT_BREAKER,
    registry::MESH_HEALTH_CHECK,
    registry::MESH_HTTP_ROUTE,
    registry::MESH_LOAD_BALANCING_STRATEGY,
    registry::MESH_RETRY,
    registry::MESH_TCP_ROUTE,
    registry::MESH_TIMEOUT,
];

/// With a wrong value in one of these headers, a body is read as the next message of the connection.
const FRAMING_HEADERS: [&str; 3] = ["content-length", "transfer-encoding", "upgrade"];

/// Validates a producer policy of `namespace`. One that selects only proxies of that namespace may set every field.
pub fn validate(kind: Kind, spec: &Spec, namespace: &str) -> Violations {
    let spec = parse(spec);
    let target = &spec["targetRef"];
    if target["kind"] == "Dataplane" && target["labels"][NAMESPACE] == namespace {
        return Violations::new();
    }
    let mut violations = unsafe_fields(kind, &spec, namespace);
    for violation in &mut violations.0 {
        violation.message += &format!(
            ", because the policy also selects clients in other namespaces. Set spec.targetRef to \
             {{kind: Dataplane, labels: {{{NAMESPACE}: {namespace}}}}}, or create the policy in the system namespace"
        );
    }
    violations
}

/// Whether a stored producer policy must not apply outside of its namespace. Policies from zones, and those that Kuma has
/// stored, have not passed [`validate`].
pub fn is_confined(policy: &Resource) -> bool {
    let kind = policy.key.kind;
    let namespace = policy.label(NAMESPACE).unwrap_or_default();
    let is_from_other_zone = policy.label(ORIGIN) == Some(ORIGIN_GLOBAL);
    is_from_other_zone && stays_in_zone(kind) || !unsafe_fields(kind, &parse(&policy.spec), namespace).is_empty()
}

/// Whether producer policies of this kind never apply in other zones. A zone chooses the addresses of its services, so
/// its health checks would be requests of its choice with the identity of every proxy.
pub fn stays_in_zone(kind: Kind) -> bool {
    kind == registry::MESH_HEALTH_CHECK
}

/// The header changes in a part of a policy, at `path`, that would affect other calls or the Envoy of the client.
pub fn unsafe_headers(part: &Value, path: &str) -> Violations {
    let mut violations = Violations::new();
    visit(path, "", part, &mut |path, field, header| {
        let Some(name) = header["name"].as_str().filter(|_| ["set", "add"].contains(&field)) else { return };
        let name = name.to_ascii_lowercase();
        let controls_envoy = name.starts_with("x-envoy-") && !path.contains(".responseHeaderModifier.");
        if controls_envoy || FRAMING_HEADERS.contains(&name.as_str()) {
            violations.add(format!("{path}.name"), format!("must not be {name}"));
        }
        // A line break in a value would start another header.
        if let Some(operator) = header["value"].as_str().and_then(operator_with_any_bytes) {
            violations.add(format!("{path}.value"), format!("must not contain %{operator}%"));
        }
    });
    violations
}

fn unsafe_fields(kind: Kind, spec: &Value, namespace: &str) -> Violations {
    let mut violations = Violations::new();
    if !KINDS.contains(&kind) {
        violations.add("spec.to", format!("a {kind} must not name a service of its own namespace"));
        return violations;
    }
    visit("spec", "", spec, &mut |path, field, value| {
        if let Some(operator) = [field].into_iter().chain(value.as_str()).find_map(operator_beyond_call) {
            violations.add(path, format!("must not contain %{operator}%"));
        }
        match field {
            "eventLogPath" => violations.add(path, "must not be set"),
            "backendRef" | "backendRefs" if !is_own_service(value, namespace) => {
                violations.add(path, "must be a MeshService of this namespace");
            }
            _ => {}
        }
    });
    violations.append(unsafe_headers(spec, "spec"));
    violations.0.sort();
    violations.0.dedup();
    violations
}

fn is_own_service(backend: &Value, namespace: &str) -> bool {
    let label = |key| backend["labels"][key].as_str().filter(|value| !value.is_empty());
    // A name without a namespace means the namespace of the policy. Other labels select in all of them.
    let is_own = label(NAMESPACE).map_or(label(DISPLAY_NAME).is_some(), |named| named == namespace);
    backend["kind"] == "MeshService" && is_own
}

fn parse(spec: &Spec) -> Value {
    serde_json::from_str(spec.json()).unwrap_or_default()
}

/// Calls `check` with the path, the field name and the value of each object and scalar. Items have the name of their list.
fn visit(path: &str, field: &str, value: &Value, check: &mut impl FnMut(&str, &str, &Value)) {
    match value {
        Value::Null => {}
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                visit(&format!("{path}[{index}]"), field, item, check);
            }
        }
        Value::Object(fields) => {
            check(path, field, value);
            for (name, inner) in fields {
                visit(&format!("{path}.{name:.100}"), name, inner, check);
            }
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) => check(path, field, value),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::registry::{MESH_ACCESS_LOG, MESH_CIRCUIT_BREAKER, MESH_HEALTH_CHECK, MESH_HTTP_ROUTE};

    fn refused_fields(kind: Kind, target: &Value, conf: &Value) -> Vec<String> {
        let spec = (crate::codec::OPAQUE.decode)(json!({"targetRef": target, "to": [{"default": conf}]})).unwrap();
        validate(kind, &spec, "shop").0.into_iter().map(|violation| violation.field).collect()
    }

    fn in_namespace(kind: &str, namespace: &str) -> Value {
        json!({"kind": kind, "labels": {NAMESPACE: namespace}})
    }

    #[test]
    fn unsafe_fields_of_a_producer_are_refused_unless_it_selects_only_its_namespace() {
        let header =
            |name, value| json!({"filters": [{"requestHeaderModifier": {"set": [{"name": name, "value": value}]}}]});
        let [own, foreign] = ["shop", "bank"].map(|namespace| in_namespace("MeshService", namespace));
        for (kind, conf, field) in [
            (MESH_HTTP_ROUTE, header("Content-Length", "0"), "set[0].name"),
            (MESH_HTTP_ROUTE, header("x-envoy-max-retries", "1000"), "set[0].name"),
            (MESH_HTTP_ROUTE, header("a", "%UPSTREAM_PEER_DNS_SAN%"), "set[0].value"),
            (MESH_HTTP_ROUTE, header("a", "%ENVIRONMENT(TOKEN)%"), "set[0].value"),
            (
                MESH_HTTP_ROUTE,
                json!({"filters": [{"responseHeaderModifier": {"add": [{"name": "upgrade"}]}}]}),
                "add[0].name",
            ),
            (MESH_HTTP_ROUTE, json!({"backendRefs": [own, foreign]}), "backendRefs[1]"),
            (MESH_HTTP_ROUTE, json!({"filters": [{"requestMirror": {"backendRef": foreign}}]}), "backendRef"),
            (
                MESH_HTTP_ROUTE,
                json!({"backendRefs": [{"kind": "MeshService", "labels": own["labels"],
                    "requestHeaderModifier": {"set": [{"name": "upgrade"}]}}]}),
                "set[0].name",
            ),
            (MESH_HEALTH_CHECK, json!({"eventLogPath": "/etc/hosts"}), "eventLogPath"),
            (MESH_ACCESS_LOG, json!({"backends": []}), "spec.to"),
        ] {
            for target in [Value::Null, in_namespace("Mesh", "shop"), in_namespace("Dataplane", "bank")] {
                let fields = refused_fields(kind, &target, &conf);
                assert!(fields.len() == 1 && fields[0].ends_with(field), "{conf}: {fields:?}");
            }
            assert!(refused_fields(kind, &in_namespace("Dataplane", "shop"), &conf).is_empty(), "{conf}");
        }
    }

    #[test]
    fn a_producer_may_set_large_values() {
        let mirror = json!({"requestMirror": {"backendRef": in_namespace("MeshService", "shop")}});
        for (kind, conf) in [
            (MESH_CIRCUIT_BREAKER, json!({"connectionLimits": {"maxConnections": 20_000}})),
            (MESH_HEALTH_CHECK, json!({"interval": "100ms", "http": {"path": "/ready"}})),
            (MESH_HTTP_ROUTE, json!({"filters": vec![mirror; 100]})),
        ] {
            assert!(refused_fields(kind, &Value::Null, &conf).is_empty(), "{conf}");
        }
    }
}
