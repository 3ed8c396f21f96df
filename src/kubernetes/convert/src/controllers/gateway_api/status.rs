//! What the route's author is told, in `status.parents`.

use model::shortened;
use serde_json::{Value, json};

use super::backends::ReferenceError;
use super::route_objects::{HttpRouteView, ParentObject};
use crate::objects::read;

/// The name by which Kuma's entries are recognized.
const CONTROLLER: &str = "gateways.kuma.io/controller";

/// The result of a route for one parent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ParentStatus {
    pub(super) parent: ParentObject,
    /// The name of its MeshHTTPRoute.
    pub(super) object: Option<String>,
    /// Why it is not `Accepted`.
    pub(super) refusal: Option<ReferenceError>,
    /// The message of `Accepted` otherwise.
    pub(super) notes: Vec<String>,
    /// Why `ResolvedRefs` is false.
    pub(super) unresolved: Option<ReferenceError>,
    /// The message of `PartiallyInvalid`.
    pub(super) dropped: Option<String>,
}

/// The status of a route, before it is known whether its MeshHTTPRoutes can be stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteReport(pub(super) Vec<ParentStatus>);

impl RouteReport {
    /// The first reason why the route, or a part of it, is not in effect.
    pub fn error(&self) -> Option<&str> {
        self.0.iter().find_map(|status| {
            let error = status.refusal.as_ref().or(status.unresolved.as_ref());
            error.map(|error| error.message.as_str()).or(status.dropped.as_deref())
        })
    }

    /// Records that the MeshHTTPRoute with this name could not be written or deleted.
    pub fn not_stored(&mut self, name: &str, why: &str) {
        let is_named = |status: &ParentStatus| status.object.as_deref() == Some(name);
        // An obsolete one is still in effect, and belongs to no parent.
        let is_obsolete = !self.0.iter().any(is_named);
        for status in self.0.iter_mut().filter(|status| is_obsolete || is_named(status)) {
            let message = format!("MeshHTTPRoute {name:?} could not be written: {why}");
            status.refusal = Some(ReferenceError::new("Pending", message));
        }
    }

    /// The new `status.parents`: the entries of other controllers unchanged, then one for each parent. `None` if the route has
    /// them already, in any order. `now` is the time in RFC 3339 format.
    pub fn parents(&self, route: &HttpRouteView, now: &str) -> Option<Vec<Value>> {
        let (former, others): (Vec<_>, Vec<_>) =
            route.status.parents.iter().cloned().partition(|entry| entry["controllerName"] == CONTROLLER);
        let own: Vec<_> = self.0.iter().map(|status| status.entry(route, &former, now)).collect();
        let is_same = own.len() == former.len() && own.iter().all(|entry| former.contains(entry));
        (!is_same).then(|| [others, own].concat())
    }
}

impl ParentStatus {
    fn entry(&self, route: &HttpRouteView, former: &[Value], now: &str) -> Value {
        let parent = json!(self.parent);
        let old = former.iter().find(|entry| entry["parentRef"] == parent);
        let condition = |kind: &str, status: &str, reason: &str, message: &str| {
            let since = old.and_then(|entry| find_condition(entry, kind, status)?["lastTransitionTime"].as_str());
            json!({"type": kind, "status": status, "reason": reason, "message": shortened(message.to_owned()),
                "observedGeneration": route.metadata.generation, "lastTransitionTime": since.unwrap_or(now)})
        };
        let true_unless = |kind: &str, error: Option<&ReferenceError>, message: &str| match error {
            Some(error) => condition(kind, "False", error.reason, &error.message),
            None => condition(kind, "True", kind, message),
        };
        let mut conditions = vec![
            true_unless("Accepted", self.refusal.as_ref(), &self.notes.join("; ")),
            true_unless("ResolvedRefs", self.unresolved.as_ref(), ""),
        ];
        let dropped = self.dropped.as_ref().filter(|_| self.refusal.is_none());
        conditions.extend(dropped.map(|message| condition("PartiallyInvalid", "True", "UnsupportedValue", message)));
        json!({"parentRef": parent, "controllerName": CONTROLLER, "conditions": conditions})
    }
}

impl HttpRouteView {
    /// The parents in the mesh that have accepted it, according to its status.
    pub fn accepting_parents(&self) -> Vec<ParentObject> {
        let own = self.status.parents.iter().filter(|entry| entry["controllerName"] == CONTROLLER);
        let accepting = own.filter(|entry| find_condition(entry, "Accepted", "True").is_some());
        accepting.filter_map(|entry| read(&entry["parentRef"]).ok()).collect()
    }
}

fn find_condition<'a>(entry: &'a Value, kind: &str, status: &str) -> Option<&'a Value> {
    entry["conditions"].as_array()?.iter().find(|condition| condition["type"] == kind && condition["status"] == status)
}
