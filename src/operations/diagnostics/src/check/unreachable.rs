//! Checks of the replicas and zones that have not answered.

use std::collections::BTreeSet;

use api_types::UnreachablePeer;
use api_types::checks::Finding;
use api_types::checks::codes::NOT_CHECKED;
use model::Timestamp;
use model::kinds::zone_insight::ZoneInsight;
use model::registry::ZONE;
use store::State;

api_types::declare_codes! {
    pub(super) const CODES;
    REPLICA_UNREACHABLE = Error "ReplicaUnreachable" [affects_all_meshes]:
        "a replica does not answer, so the state of its proxies is unknown",
        "start it, and check its log, its disk space and its network; if it is gone for good, remove it",
        "operate/incidents.md#one-replica-is-dead";
    ZONE_OFFLINE = Error "ZoneOffline" [affects_all_meshes]:
        "a zone does not answer, so the state of its proxies is unknown",
        "run `kumactl check` in that zone; if it is gone for good, delete its Zone",
        "operate/zones.md#when-something-fails";
}

/// Reports each replica and zone that has missed a question, with its first cause.
pub(super) fn check_unreachable<'a>(peers: impl Iterator<Item = &'a UnreachablePeer>, state: &State) -> Vec<Finding> {
    let mut reported = BTreeSet::new();
    let findings = peers.filter_map(|peer| match peer {
        UnreachablePeer::Replica { zone, id, address, why } if reported.insert((zone, Some(id))) => {
            let message = format!("replica {id} at {address} did not answer: {why}");
            Some(Finding::new(REPLICA_UNREACHABLE, message).in_zone(zone))
        }
        UnreachablePeer::Zone { zone, why, unsupported } if reported.insert((zone, None)) => {
            let finding = if *unsupported {
                Finding::new(NOT_CHECKED, format!("it is not checked: {why}"))
            } else {
                Finding::new(ZONE_OFFLINE, format!("it did not answer: {why}")).since(find_disconnect_time(zone, state))
            };
            Some(finding.about(ZONE, "", zone))
        }
        UnreachablePeer::Replica { .. } | UnreachablePeer::Zone { .. } => None,
    });
    findings.collect()
}

fn find_disconnect_time(zone: &str, state: &State) -> Option<Timestamp> {
    let insight: &ZoneInsight = state.spec(&ZoneInsight::key(zone))?;
    Some(insight.last_subscription()?.disconnect_time?.0)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::check::tests::list_codes;

    #[test]
    fn who_does_not_answer_is_reported_once() {
        let replica = json!({"id": 2, "address": "a", "why": ""});
        let kuma = json!({"zone": "kuma", "why": "", "unsupported": true});
        let unreachable = json!([kuma, replica, replica, {"zone": "east", "why": ""}, {"zone": "kuma", "why": ""}]);
        let unreachable: Vec<_> = from_value(unreachable).unwrap();
        let findings = check_unreachable(unreachable.iter(), &State::new());
        assert_eq!(list_codes(findings), "ReplicaUnreachable ZoneOffline NotChecked");
    }
}
