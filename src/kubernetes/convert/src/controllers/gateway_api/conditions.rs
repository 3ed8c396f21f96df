//! The conditions in the status of all kinds.

use model::{Violations, shortened};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::route_objects::ParentObject;
use crate::objects::read;

/// The `controllerName` of GatewayClasses, and of our entries in a status.
pub(super) const CONTROLLER: &str = "gateways.kuma.io/controller";

/// The types of conditions that this controller writes or removes.
const OWN_TYPES: [&str; 6] =
    ["Accepted", "Conflicted", "InsecureFrontendValidationMode", "PartiallyInvalid", "Programmed", "ResolvedRefs"];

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

/// Kubernetes' `metav1.Condition`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct StatusCondition {
    #[serde(rename = "type")]
    kind: String,
    status: Truth,
    reason: String,
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    observed_generation: Option<i64>,
    last_transition_time: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
enum Truth {
    True,
    False,
    #[default]
    #[serde(other)]
    Unknown,
}

/// The message of the condition of this type, if it is true.
pub(super) fn find_true<'a>(conditions: &'a [StatusCondition], kind: &str) -> Option<&'a str> {
    conditions.iter().find(|it| it.kind == kind && it.status == Truth::True).map(|it| &*it.message)
}

/// Builds the conditions of one entry of a status.
pub(super) struct Conditions<'a> {
    /// The stored ones. Conditions that keep their status also keep their time.
    pub(super) previous: &'a [StatusCondition],
    pub(super) generation: i64,
    /// The time in RFC 3339 format.
    pub(super) now: &'a str,
}

impl Conditions<'_> {
    pub(super) fn build(&self, kind: &str, is_true: bool, reason: &str, message: &str) -> StatusCondition {
        let status = if is_true { Truth::True } else { Truth::False };
        let same = self.previous.iter().find(|it| it.kind == kind && it.status == status);
        let since = same.map(|it| &*it.last_transition_time).filter(|it| !it.is_empty());
        StatusCondition {
            kind: kind.to_owned(),
            status,
            reason: reason.to_owned(),
            message: shortened(message.to_owned()),
            observed_generation: Some(self.generation),
            last_transition_time: since.unwrap_or(self.now).to_owned(),
        }
    }

    /// The whole list: `own`, and the conditions of other controllers in their places.
    pub(super) fn complete(&self, mut own: Vec<StatusCondition>) -> Vec<StatusCondition> {
        let others = self.previous.iter().enumerate().filter(|(_, it)| !OWN_TYPES.contains(&&*it.kind));
        others.for_each(|(at, other)| own.insert(at.min(own.len()), other.clone()));
        own
    }

    pub(super) fn true_unless(&self, kind: &str, error: Option<&ReferenceError>) -> StatusCondition {
        match error {
            Some(error) => self.build(kind, false, error.reason, &error.message),
            None => self.build(kind, true, kind, ""),
        }
    }
}

/// Our entry in a list that controllers share. The entries of others stay JSON, so that they are written back unchanged.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct StatusEntry {
    #[serde(flatten)]
    subject: EntrySubject,
    controller_name: String,
    conditions: Vec<StatusCondition>,
}

/// The parent of a route, or the ancestor of a policy.
#[derive(PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum EntrySubject {
    ParentRef(ParentObject),
    AncestorRef(ParentObject),
}

impl StatusEntry {
    pub(super) fn new(subject: EntrySubject, conditions: Vec<StatusCondition>) -> Self {
        Self { subject, controller_name: CONTROLLER.to_owned(), conditions }
    }

    pub(super) fn list_own(stored: &[Value]) -> impl Iterator<Item = Self> {
        stored.iter().filter(|entry| is_own(entry)).filter_map(|entry| read(entry).ok())
    }

    /// Its parent or ancestor, if that has accepted the object.
    pub(super) fn into_accepting(self) -> Option<ParentObject> {
        let (EntrySubject::ParentRef(parent) | EntrySubject::AncestorRef(parent)) = self.subject;
        find_true(&self.conditions, "Accepted").map(|_| parent)
    }
}

pub(super) fn is_own(entry: &Value) -> bool {
    entry["controllerName"] == CONTROLLER
}

/// The conditions of our stored entry.
pub(super) fn find_conditions(stored: &[Value], subject: &EntrySubject) -> Vec<StatusCondition> {
    StatusEntry::list_own(stored).find(|it| it.subject == *subject).map(|it| it.conditions).unwrap_or_default()
}

/// The entries of other controllers, and then `own`. `None` if the list has them already, in any order.
pub(super) fn replace_entries(stored: &[Value], own: impl Iterator<Item = StatusEntry>) -> Option<Vec<Value>> {
    let own = Vec::from_iter(own.map(|entry| json!(entry)));
    let (previous, others): (Vec<_>, Vec<_>) = stored.iter().cloned().partition(is_own);
    let is_same = own.len() == previous.len() && own.iter().all(|entry| previous.contains(entry));
    (!is_same).then(|| [others, own].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_conditions_of_other_controllers_stay_as_they_are() {
        let other = json!({"type": "dns.example/Published", "status": "True", "reason": "Done", "message": "", "lastTransitionTime": "t"});
        let previous: Vec<StatusCondition> =
            serde_json::from_value(json!([other, {"type": "Conflicted", "status": "True"}])).unwrap();
        let new = Conditions { previous: &previous, generation: 2, now: "now" };
        let accepted = new.true_unless("Accepted", None);
        assert_eq!(json!(new.complete(vec![accepted.clone()])), json!([other, accepted]));
    }
}
