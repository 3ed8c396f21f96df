//! The answer to `GET /propagation`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::Revision;

use crate::control_plane::PropagationStatus;
use crate::replicas::propagation_query::PropagationReport;
use crate::replicas::replica_admin::ReplicaReply;
use crate::response::silent::Silent;
use crate::status::impact::Impact;
use crate::zones::zone_question::ZoneRefusal;

/// Which proxies run a revision, over all replicas and zones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PropagationTotal {
    /// The requested revision, or the newest.
    pub(crate) revision: u64,
    /// The newest revision that this replica has.
    pub(crate) current: u64,
    /// Whether everybody answered, and every connected proxy that the revision affects runs it. Clients that ask about
    /// one write also get `false` unless [`Impact::is_applied`].
    pub(crate) complete: bool,
    /// Sums over all replicas that answered.
    #[serde(flatten)]
    pub(crate) propagation: PropagationStatus,
    #[serde(flatten)]
    pub(crate) impact: Impact,
    /// Number of replicas that answered.
    pub(crate) replicas: usize,
    /// Number of zones that answered; absent if this is not a global control plane.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) zones: Option<usize>,
    /// What zones did not take of the revision.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) refused_by_zones: Vec<RefusalOfZone>,
    /// Replicas and zones that did not answer. Nothing is known about their proxies.
    pub(crate) unknown: Vec<Silent>,
}

/// A resource that a zone did not take.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RefusalOfZone {
    pub(crate) zone: String,
    #[serde(flatten)]
    pub(crate) refusal: ZoneRefusal,
}

impl PropagationTotal {
    /// Adds up the reports of this replica and the others.
    pub(crate) fn of_replicas(
        asked: Revision,
        current: Revision,
        own: PropagationReport,
        others: Vec<ReplicaReply<PropagationReport>>,
    ) -> Self {
        let mut total =
            Self { propagation: own.propagation, impact: own.impact, replicas: 1, ..Self::empty(asked, current) };
        for ReplicaReply { id, address, answer } in others {
            match answer {
                Ok(told) => {
                    total.add(told.propagation);
                    total.impact.add_replica(told.impact);
                    total.replicas += 1;
                }
                Err(why) => total.unknown.push(Silent::Replica { zone: String::new(), id, address, why }),
            }
        }
        total.judge();
        total
    }

    /// Adds up the answers of zones, each with its name, or why there is none.
    pub(crate) fn of_zones(
        asked: Revision,
        current: Revision,
        answers: Vec<(String, Result<Self, String>)>,
        refused_by_zones: Vec<RefusalOfZone>,
    ) -> Self {
        let mut total = Self { refused_by_zones, ..Self::empty(asked, current) };
        let mut zones = 0;
        for (zone, answer) in answers {
            match answer {
                Ok(told) => {
                    total.unknown.extend(told.unknown.into_iter().map(|silent| silent.in_zone(&zone)));
                    total.add(in_zone(told.propagation, &zone));
                    total.replicas = total.replicas.saturating_add(told.replicas);
                    total.impact.add_zone(&zone, told.impact);
                    zones += 1;
                }
                Err(why) => total.unknown.push(Silent::Zone { zone, why, unsupported: false }),
            }
        }
        total.zones = Some(zones);
        total.judge();
        total
    }

    /// Without any proxy.
    pub(crate) fn empty(asked: Revision, current: Revision) -> Self {
        Self {
            revision: asked.0,
            current: current.0,
            complete: true,
            propagation: PropagationStatus { folded: true, ..PropagationStatus::default() },
            impact: Impact::default(),
            replicas: 0,
            zones: None,
            refused_by_zones: Vec::new(),
            unknown: Vec::new(),
        }
    }

    /// Whether there is nothing to wait for: every proxy runs the revision, or somebody has rejected it.
    pub(crate) fn is_settled(&self) -> bool {
        self.complete || self.is_rejected()
    }

    fn is_rejected(&self) -> bool {
        !self.propagation.rejected.is_empty() || !self.refused_by_zones.is_empty()
    }

    fn add(&mut self, of: PropagationStatus) {
        let total = &mut self.propagation;
        total.folded &= of.folded;
        total.concerned = total.concerned.saturating_add(of.concerned);
        total.acknowledged = total.acknowledged.saturating_add(of.acknowledged);
        total.acknowledged_by.extend(of.acknowledged_by);
        total.pending.extend(of.pending);
        total.rejected.extend(of.rejected);
    }

    fn judge(&mut self) {
        let is_known = self.propagation.folded && self.unknown.is_empty();
        self.complete = is_known && self.propagation.pending.is_empty() && !self.is_rejected();
    }
}

/// The report of a zone as the global control plane shows it.
fn in_zone(mut status: PropagationStatus, zone: &str) -> PropagationStatus {
    status.acknowledged_by.iter_mut().for_each(|proxies| zone.clone_into(&mut proxies.zone));
    status.pending.iter_mut().for_each(|proxy| zone.clone_into(&mut proxy.zone));
    status.rejected.iter_mut().for_each(|proxy| zone.clone_into(&mut proxy.zone));
    status
}

#[cfg(test)]
mod tests {
    use crate::control_plane::PendingProxyStatus;

    use super::*;

    fn told(concerned: usize, acknowledged: usize) -> PropagationReport {
        let pending =
            PendingProxyStatus { zone: String::new(), mesh: "m".to_owned(), name: "web".to_owned(), for_ms: 3 };
        let pending = vec![pending; concerned - acknowledged];
        PropagationReport {
            impact: Impact::default(),
            propagation: PropagationStatus {
                folded: true,
                concerned,
                acknowledged,
                pending,
                ..PropagationStatus::default()
            },
        }
    }

    fn other(answer: Result<PropagationReport, String>) -> ReplicaReply<PropagationReport> {
        ReplicaReply { id: 2, address: "b:1".to_owned(), answer }
    }

    fn total(own: PropagationReport, others: Vec<ReplicaReply<PropagationReport>>) -> PropagationTotal {
        PropagationTotal::of_replicas(Revision(7), Revision(9), own, others)
    }

    #[test]
    fn replicas_are_added_up() {
        let all = total(told(2, 2), vec![other(Ok(told(3, 3))), other(Ok(told(0, 0)))]);
        assert_eq!((all.complete, all.replicas), (true, 3));
        assert_eq!((all.propagation.concerned, all.propagation.acknowledged), (5, 5));
        let late = total(told(2, 2), vec![other(Ok(told(3, 2)))]);
        assert_eq!((late.complete, late.propagation.acknowledged, late.propagation.pending.len()), (false, 4, 1));
        let mut behind = told(0, 0);
        behind.propagation.folded = false;
        assert!(!total(told(2, 2), vec![other(Ok(behind))]).complete);
    }

    #[test]
    fn one_that_does_not_tell_is_named_and_never_counts_as_done() {
        let answer = total(told(2, 2), vec![other(Err("no route".to_owned()))]);
        assert_eq!((answer.complete, answer.replicas, answer.propagation.concerned), (false, 1, 2));
        let (zone, address, why) = (String::new(), "b:1".to_owned(), "no route".to_owned());
        assert_eq!(answer.unknown, [Silent::Replica { zone, id: 2, address, why }]);
    }

    #[test]
    fn zones_are_added_up_and_named() {
        let of_zones = |answers| PropagationTotal::of_zones(Revision(7), Revision(9), answers, Vec::new());
        let zone =
            |name: &str, answer: Result<PropagationTotal, &str>| (name.to_owned(), answer.map_err(str::to_owned));
        let all =
            of_zones(vec![zone("east", Ok(total(told(2, 2), vec![]))), zone("west", Ok(total(told(1, 1), vec![])))]);
        assert_eq!((all.complete, all.zones, all.replicas, all.propagation.concerned), (true, Some(2), 2, 3));
        let late = of_zones(vec![zone("east", Ok(total(told(2, 1), vec![other(Err("no route".to_owned()))])))]);
        assert!(!late.complete && late.propagation.pending[0].zone == "east");
        let shown = serde_json::to_value(&late.unknown).unwrap();
        assert_eq!(shown, serde_json::json!([{"zone": "east", "id": 2, "address": "b:1", "why": "no route"}]));
        let silent = of_zones(vec![zone("west", Err("it is not connected"))]);
        assert!(!silent.complete);
        let shown = serde_json::to_value(&silent.unknown).unwrap();
        assert_eq!(shown, serde_json::json!([{"zone": "west", "why": "it is not connected"}]));
        assert!(of_zones(Vec::new()).complete, "without zones there is no proxy");
    }
}
