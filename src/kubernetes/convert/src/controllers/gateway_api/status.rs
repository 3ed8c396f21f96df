//! What the route's author is told, in `status.parents`.

use model::Fault;
use serde_json::Value;

use super::conditions::{
    Conditions, EntrySubject, ReferenceError, StatusEntry, find_conditions, is_own, replace_entries,
};
use super::route_objects::{HttpRouteView, ParentObject};

/// The condition that a route has only while a rollout holds it back. Argo CD knows this name.
const PROGRAMMED: &str = "Programmed";

/// The result of a route for one parent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ParentStatus {
    pub(super) parent: ParentObject,
    /// The names of its policies.
    pub(super) objects: Vec<String>,
    /// Why it is not `Accepted`.
    pub(super) refusal: Option<ReferenceError>,
    /// The message of `Accepted` otherwise.
    pub(super) notes: Vec<String>,
    /// Why `ResolvedRefs` is false.
    pub(super) unresolved: Option<ReferenceError>,
    /// The message of `PartiallyInvalid`.
    pub(super) dropped: Option<String>,
    /// Why `Programmed` is false: a rollout holds a policy of the route back.
    pub(super) hold: Option<ReferenceError>,
}

/// The status of a route, before it is known whether its policies can be stored.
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

    /// Records that the policy with this name could not be written or deleted.
    pub fn not_stored(&mut self, name: &str, why: &str) {
        let is_named = |status: &ParentStatus| status.objects.iter().any(|own| own == name);
        // An obsolete one is still in effect, and belongs to no parent.
        let is_obsolete = !self.0.iter().any(is_named);
        for status in self.0.iter_mut().filter(|status| is_obsolete || is_named(status)) {
            let message = format!("the policy {name:?} could not be written: {why}");
            status.refusal = Some(ReferenceError::new("Pending", message));
        }
    }

    /// Records that proxies do not run the current version. The policies of a route pass their stages together.
    pub fn set_hold(&mut self, hold: &Fault) {
        for status in &mut self.0 {
            status.hold = Some(ReferenceError::new(hold.reason.name(), &hold.message));
        }
    }

    /// The new `status.parents`: the entries of other controllers unchanged, then one for each parent. `None` if the route has
    /// them already, in any order. `now` is the time in RFC 3339 format.
    pub fn parents(&self, route: &HttpRouteView, now: &str) -> Option<Vec<Value>> {
        replace_entries(&route.status.parents, self.0.iter().map(|status| status.entry(route, now)))
    }
}

impl ParentStatus {
    fn entry(&self, route: &HttpRouteView, now: &str) -> StatusEntry {
        let parent = EntrySubject::ParentRef(self.parent.clone());
        let previous = &find_conditions(&route.status.parents, &parent);
        let new = Conditions { previous, generation: route.metadata.generation, now };
        let accepted = match &self.refusal {
            None => new.build("Accepted", true, "Accepted", &self.notes.join("; ")),
            refusal => new.true_unless("Accepted", refusal.as_ref()),
        };
        let mut conditions = vec![accepted, new.true_unless("ResolvedRefs", self.unresolved.as_ref())];
        let dropped = self.dropped.as_ref().filter(|_| self.refusal.is_none());
        conditions.extend(dropped.map(|message| new.build("PartiallyInvalid", true, "UnsupportedValue", message)));
        conditions.extend(self.hold.as_ref().map(|hold| new.true_unless(PROGRAMMED, Some(hold))));
        StatusEntry::new(parent, new.complete(conditions))
    }
}

impl HttpRouteView {
    /// The reason for which its status says that a rollout holds it back.
    pub fn find_hold_reason(&self) -> Option<&str> {
        let own = self.status.parents.iter().filter(|entry| is_own(entry));
        let mut conditions = own.filter_map(|entry| entry["conditions"].as_array()).flatten();
        conditions.find(|condition| condition["type"] == PROGRAMMED)?["reason"].as_str()
    }

    /// Our parents that have accepted it, according to its status.
    pub fn accepting_parents(&self) -> Vec<ParentObject> {
        StatusEntry::list_own(&self.status.parents).filter_map(StatusEntry::into_accepting).collect()
    }
}
