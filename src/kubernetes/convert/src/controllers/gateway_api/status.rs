//! What the route's author is told, in `status.parents`.

use serde_json::{Value, json};

use super::backends::ReferenceError;
use super::route_objects::{HttpRouteView, ParentObject};

/// The name by which Kuma's entries are recognized.
const CONTROLLER: &str = "gateways.kuma.io/controller";

/// The entries of all controllers: those of others unchanged, then one for each parent, in a fixed order.
pub(super) fn parents(
    route: &HttpRouteView,
    mut own: Vec<(&ParentObject, Option<ReferenceError>)>,
    fault: Option<&ReferenceError>,
    now: &str,
) -> Vec<Value> {
    let (former, mut all): (Vec<_>, Vec<_>) =
        route.status.parents.iter().cloned().partition(|entry| entry["controllerName"] == CONTROLLER);
    own.sort();
    for (parent, refusal) in own {
        let parent = json!(parent);
        let accepted = match &refusal {
            None => ("True", "Accepted", ""),
            Some(fault) => ("False", fault.reason, fault.message.as_str()),
        };
        let resolved = fault.map_or(("True", "ResolvedRefs", ""), |fault| ("False", fault.reason, &fault.message));
        let old = former.iter().find(|entry| entry["parentRef"] == parent);
        let condition = |kind: &str, (status, reason, message): (&str, &str, &str)| {
            let conditions = old.and_then(|entry| entry["conditions"].as_array()).into_iter().flatten();
            let same = conditions.filter(|old| old["type"] == kind && old["status"] == status);
            let since = same.filter_map(|old| old["lastTransitionTime"].as_str()).next().unwrap_or(now);
            json!({"type": kind, "status": status, "reason": reason, "message": message,
                "observedGeneration": route.metadata.generation, "lastTransitionTime": since})
        };
        let conditions = [condition("Accepted", accepted), condition("ResolvedRefs", resolved)];
        all.push(json!({"parentRef": parent, "controllerName": CONTROLLER, "conditions": conditions}));
    }
    all
}
