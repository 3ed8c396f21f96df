//! The conditions in the status of all kinds.

use model::{Violations, shortened};
use serde_json::{Map, Value, json};

/// The `controllerName` of GatewayClasses, and of our entries in a status.
pub(super) const CONTROLLER: &str = "gateways.kuma.io/controller";

/// Why a condition is false.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReferenceError {
    pub(super) reason: &'static str,
    pub(super) message: String,
}

impl ReferenceError {
    pub(super) fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }

    pub(super) fn unsupported(message: impl Into<String>) -> Self {
        Self::new("UnsupportedValue", message)
    }

    pub(super) fn not_http(namespace: &str, name: &str) -> Self {
        let remedy = "set its appProtocol to http, http2 or grpc";
        Self::new("UnsupportedProtocol", format!("the port of \"{namespace}/{name}\" is proxied as TCP, {remedy}"))
    }
}

/// A violation for each of these fields of the object at `path`.
pub(super) fn unsupported(path: &str, fields: &Map<String, Value>) -> Violations {
    let mut violations = Violations::new();
    for name in fields.keys() {
        let remedy = match name.as_str() {
            "sessionPersistence" => "use a MeshLoadBalancingStrategy with a hash policy instead",
            _ => "remove it",
        };
        violations.add(format!("{path}.{name}"), format!("is not supported, {remedy}"));
    }
    violations
}

/// Fails if the object at `path` has any of these unknown fields.
pub(super) fn refuse_fields(path: &str, fields: &Map<String, Value>) -> Result<(), ReferenceError> {
    unsupported(path, fields).into_result().map_err(|why| ReferenceError::unsupported(why.to_string()))
}

/// Builds the conditions of one entry of a status.
pub(super) struct Conditions<'a> {
    /// The stored entry. Conditions that keep their status also keep their time.
    pub(super) previous: Option<&'a Value>,
    pub(super) generation: i64,
    /// The time in RFC 3339 format.
    pub(super) now: &'a str,
}

impl Conditions<'_> {
    pub(super) fn build(&self, kind: &str, is_true: bool, reason: &str, message: &str) -> Value {
        let status = if is_true { "True" } else { "False" };
        let since = self.previous.and_then(|entry| find_condition(entry, kind, status)?["lastTransitionTime"].as_str());
        json!({"type": kind, "status": status, "reason": reason, "message": shortened(message.to_owned()),
            "observedGeneration": self.generation, "lastTransitionTime": since.unwrap_or(self.now)})
    }

    pub(super) fn true_unless(&self, kind: &str, error: Option<&ReferenceError>) -> Value {
        match error {
            Some(error) => self.build(kind, false, error.reason, &error.message),
            None => self.build(kind, true, kind, ""),
        }
    }
}

pub(super) fn find_condition<'a>(entry: &'a Value, kind: &str, status: &str) -> Option<&'a Value> {
    entry["conditions"].as_array()?.iter().find(|condition| condition["type"] == kind && condition["status"] == status)
}

/// Our entry whose `field` has this reference, in a list that controllers share.
pub(super) fn find_entry<'a>(stored: &'a [Value], field: &str, reference: &Value) -> Option<&'a Value> {
    stored.iter().find(|entry| entry["controllerName"] == CONTROLLER && entry[field] == *reference)
}

/// The entries of other controllers, and then `own`. `None` if the list has them already, in any order.
pub(super) fn replace_entries(stored: &[Value], own: Vec<Value>) -> Option<Vec<Value>> {
    let (previous, others): (Vec<_>, Vec<_>) =
        stored.iter().cloned().partition(|entry| entry["controllerName"] == CONTROLLER);
    let is_same = own.len() == previous.len() && own.iter().all(|entry| previous.contains(entry));
    (!is_same).then(|| [others, own].concat())
}
