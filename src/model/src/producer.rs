//! Policies that the owner of a service writes for its clients (role `producer`).
//!
//! They apply to proxies in namespaces and zones where their author has no rights. So they must not tell him anything of
//! these proxies and their machines but the calls to his service, and must not let him make calls in their name.

use std::time::Duration;

use serde_json::Value;

use crate::descriptor::Kind;
use crate::envoy::format::operator_beyond_call;
use crate::envoy::size::{COUNTED, expanded_len};
use crate::kinds::duration::GoDuration;
use crate::labels::{DISPLAY_NAME, NAMESPACE};
use crate::registry::{
    MESH_ACCESS_LOG, MESH_CIRCUIT_BREAKER, MESH_HEALTH_CHECK, MESH_LOAD_BALANCING_STRATEGY, MESH_RETRY,
};
use crate::resource::{Resource, Spec};
use crate::violation::Violations;

/// Maximum size of such a policy, in bytes. Each client gets it for each port of the service.
const LEN_MAX: usize = 128 << 10;

/// Limits for one call. A command operator can stand for a whole header, and a mirror keeps a copy of the body.
const OPERATORS_MAX: u64 = 48;
const MIRRORS_MAX: u64 = 4;
const LIST_LEN_MAX: u64 = 64;

/// The shortest interval at which it may have clients do something.
const INTERVAL_MIN: Duration = Duration::from_millis(500);

/// The fields of `to[].default` with which a client would open a file or an address, send any bytes, or use memory and
/// time without bounds.
const LIMITS: [(Kind, &str, Limit); 13] = [
    (MESH_ACCESS_LOG, "backends", Limit::Collectors),
    (MESH_CIRCUIT_BREAKER, "outlierDetection.interval", Limit::Interval),
    (MESH_HEALTH_CHECK, "eventLogPath", Limit::Absent),
    (MESH_HEALTH_CHECK, "tcp.send", Limit::Absent),
    (MESH_HEALTH_CHECK, "interval", Limit::Interval),
    (MESH_HEALTH_CHECK, "noTrafficInterval", Limit::Interval),
    (MESH_LOAD_BALANCING_STRATEGY, "loadBalancer.leastRequest.choiceCount", Limit::AtMost(100)),
    (MESH_LOAD_BALANCING_STRATEGY, "loadBalancer.ringHash.minRingSize", Limit::AtMost(16_384)),
    (MESH_LOAD_BALANCING_STRATEGY, "loadBalancer.maglev.tableSize", Limit::AtMost(65_537)),
    (MESH_RETRY, "http.hostSelectionMaxAttempts", Limit::AtMost(100)),
    (MESH_RETRY, "http.numRetries", Limit::AtMost(100)),
    (MESH_RETRY, "grpc.numRetries", Limit::AtMost(100)),
    (MESH_RETRY, "tcp.maxConnectAttempt", Limit::AtMost(100)),
];

/// What a field may be.
#[derive(Clone, Copy)]
enum Limit {
    Absent,
    AtMost(u64),
    /// At least [`INTERVAL_MIN`].
    Interval,
    /// Backends that belong to the operator.
    Collectors,
}

/// What would have to be different for clients in other namespaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Confinement {
    /// It logs calls to files or addresses that its author chooses.
    #[error("calls can be logged only to backends of type OpenTelemetry")]
    Logs,
    /// It leads or mirrors calls elsewhere. They would have the identity of the client, and a path and headers that the
    /// author chooses.
    #[error("all backends must be MeshServices of this namespace")]
    Backends,
    /// It is too large.
    #[error("a policy must not be larger than {LEN_MAX} bytes in Envoy: {COUNTED}")]
    Large,
    /// This field is set.
    #[error("{0} must not be set")]
    Set(&'static str),
    /// This field is above its maximum.
    #[error("{0} must be at most {1}")]
    Above(&'static str, u64),
    /// This interval is too short.
    #[error("{0} must be at least {INTERVAL_MIN:?}")]
    Often(&'static str),
}

/// The texts of a policy in which Envoy would replace a command operator by something that is not of the call.
pub fn disclosures(spec: &Spec) -> Violations {
    let mut faults = Violations::new();
    if let Some(value) = value(spec).filter(|_| spec.json().contains('%')) {
        check_texts(&value, "spec", &mut faults);
    }
    faults
}

/// Whether a policy must not apply outside of its namespace.
pub fn is_confined(policy: &Resource) -> bool {
    let namespace = policy.label(NAMESPACE).unwrap_or_default();
    confinement(policy.key.kind, &policy.spec, namespace).is_some() || !disclosures(&policy.spec).is_empty()
}

/// Why a policy of this namespace applies only to the clients in it.
pub fn confinement(kind: Kind, spec: &Spec, namespace: &str) -> Option<Confinement> {
    let spec = value(spec)?;
    if expanded_len(&spec) > LEN_MAX {
        return Some(Confinement::Large);
    }
    if has_foreign_backend(&spec, namespace) {
        return Some(Confinement::Backends);
    }
    spec["to"].as_array()?.iter().find_map(|item| {
        let mut limits = LIMITS.iter().filter(|(of, ..)| *of == kind);
        let exceeded = limits.find_map(|(_, field, limit)| {
            let given = field.split('.').try_fold(&item["default"], |parent, name| parent.get(name))?;
            limit.exceeded(field, given)
        });
        let mut with_conf = item["rules"].as_array().into_iter().flatten().chain([item]);
        exceeded.or_else(|| with_conf.find_map(|rule| costly_call(&rule["default"])))
    })
}

/// What makes one call with this configuration too costly.
fn costly_call(conf: &Value) -> Option<Confinement> {
    let mirrors = conf["filters"].as_array().into_iter().flatten().filter(|filter| filter["type"] == "RequestMirror");
    let counts = [
        ("the number of command operators of a rule", conf.to_string().matches('%').count() / 2, OPERATORS_MAX),
        ("the number of mirrors of a rule", mirrors.count(), MIRRORS_MAX),
        ("the length of a list", longest_list(conf), LIST_LEN_MAX),
    ];
    counts.into_iter().find_map(|(what, count, most)| (count as u64 > most).then_some(Confinement::Above(what, most)))
}

fn longest_list(value: &Value) -> usize {
    match value {
        Value::Object(fields) => fields.values().map(longest_list).fold(0, usize::max),
        Value::Array(items) => items.iter().map(longest_list).fold(items.len(), usize::max),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

impl Limit {
    fn exceeded(self, field: &'static str, given: &Value) -> Option<Confinement> {
        match self {
            Self::Absent => Some(Confinement::Set(field)),
            Self::AtMost(most) => (given.as_u64()? > most).then_some(Confinement::Above(field, most)),
            Self::Interval => {
                let interval = given.as_str()?.parse::<GoDuration>().ok()?.to_std();
                (interval < INTERVAL_MIN).then_some(Confinement::Often(field))
            }
            Self::Collectors => {
                given.as_array()?.iter().any(|backend| backend["type"] != "OpenTelemetry").then_some(Confinement::Logs)
            }
        }
    }
}

fn has_foreign_backend(value: &Value, namespace: &str) -> bool {
    match value {
        Value::Object(fields) => fields.iter().any(|(name, field)| match (name.as_str(), field) {
            ("backendRef", backend) => is_foreign(backend, namespace),
            ("backendRefs", Value::Array(backends)) => backends.iter().any(|backend| is_foreign(backend, namespace)),
            (_, field) => has_foreign_backend(field, namespace),
        }),
        Value::Array(items) => items.iter().any(|item| has_foreign_backend(item, namespace)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

fn is_foreign(backend: &Value, namespace: &str) -> bool {
    let label = |key| backend["labels"][key].as_str().filter(|value| !value.is_empty());
    // A name without a namespace means the namespace of the policy. Other labels select in all of them.
    let is_own = label(NAMESPACE).map_or(label(DISPLAY_NAME).is_some(), |named| named == namespace);
    !(backend["kind"] == "MeshOpenTelemetryBackend" || backend["kind"] == "MeshService" && is_own)
}

fn value(spec: &Spec) -> Option<Value> {
    serde_json::from_str(spec.json()).ok()
}

fn check_texts(value: &Value, path: &str, faults: &mut Violations) {
    let mut check = |text: &str| {
        if let Some(operator) = operator_beyond_call(text) {
            faults.add(
                path,
                format!(
                    "must not contain %{operator}%: the policy also applies to clients in other namespaces, and may read \
                     only their calls"
                ),
            );
        }
    };
    match value {
        Value::String(text) => check(text),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                check_texts(item, &format!("{path}[{index}]"), faults);
            }
        }
        Value::Object(fields) => {
            fields.keys().for_each(|name| check(name));
            for (name, field) in fields {
                check_texts(field, &format!("{path}.{name}"), faults);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Decoding drops unknown fields, so this also finds a field that is misspelled in the table.
    #[test]
    fn a_producer_does_not_burden_the_machines_of_clients_elsewhere() {
        for (kind, field, limit) in LIMITS {
            let (allowed, beyond) = match limit {
                Limit::Absent => (Value::Null, json!("YQ==")),
                Limit::AtMost(most) => (json!(most), json!(most + 1)),
                Limit::Interval => (json!("500ms"), json!("499ms")),
                Limit::Collectors => (json!([{"type": "OpenTelemetry"}]), json!([{"type": "File"}])),
            };
            let is_confined = |given| {
                let mut conf = json!({"loadBalancer": {"type": "Random"}});
                *field.split('.').fold(&mut conf, |parent, name| &mut parent[name]) = given;
                let spec = (kind.codec.decode)(json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]}));
                confinement(kind, &spec.unwrap(), "shop").is_some()
            };
            assert_eq!([allowed, beyond].map(is_confined), [false, true], "{kind} {field}");
        }
    }

    #[test]
    fn a_producer_does_not_make_a_call_costly() {
        let backend = json!({"kind": "MeshService", "labels": {DISPLAY_NAME: "api"}, "port": 80});
        let set = json!({"set": [{"name": "b", "value": "%REQ(a)%"}]});
        for (filter, most) in [
            (json!({"type": "RequestMirror", "requestMirror": {"backendRef": backend}}), 4),
            (json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": set}), 48),
            (json!({"type": "URLRewrite", "urlRewrite": {}}), 64),
        ] {
            let is_confined = |count| {
                let rule = json!({"matches": [{}], "default": {"filters": vec![&filter; count]}});
                let kind = crate::registry::MESH_HTTP_ROUTE;
                let spec = (kind.codec.decode)(json!({"to": [{"targetRef": {"kind": "Mesh"}, "rules": [rule]}]}));
                confinement(kind, &spec.unwrap(), "shop").is_some()
            };
            assert_eq!([most, most + 1].map(is_confined), [false, true], "{filter}");
        }
    }
}
