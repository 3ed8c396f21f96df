//! Adds up the reports of replicas, and those of zones.

use std::collections::BTreeSet;

use api_types::{PendingProxyStatus, PropagationStatus, PropagationTotal, ProxyName, RefusalOfZone};
use store::Revision;

use super::impact;
use super::own::PropagationReport;
use crate::questions::peers::ReplicaAddress;
use crate::questions::question::Gathered;

/// Adds up the reports of this replica and the others.
pub(super) fn sum_replicas(
    asked: Revision,
    current: Revision,
    own: PropagationReport,
    others: Gathered<PropagationReport, ReplicaAddress>,
) -> PropagationTotal {
    let mut reconnecting = own.reconnecting;
    let mut returning = own.returning;
    let mut total = PropagationTotal {
        propagation: own.propagation,
        impact: own.impact,
        replicas: 1 + others.answers.len(),
        unknown: others.unreachable,
        ..PropagationTotal::empty(asked.0, current.0)
    };
    for report in others.answers.into_values() {
        add(&mut total.propagation, report.propagation);
        impact::add_replica(&mut total.impact, report.impact);
        reconnecting.extend(report.reconnecting);
        returning.extend(report.returning);
    }
    count_as_pending(&mut total, returning);
    if total.replicas > 1 {
        count_as_pending(&mut total, reconnecting);
    }
    conclude(total)
}

/// Counts the proxies that are about to connect as pending. As offline proxies, a client that waits would skip them.
fn count_as_pending(total: &mut PropagationTotal, reconnecting: BTreeSet<ProxyName>) {
    for proxy in reconnecting {
        if total.impact.offline.remove(&proxy) {
            total.impact.disconnected_pods.remove(&proxy);
            total.impact.online += 1;
            total.propagation.concerned += 1;
            let ProxyName { zone, mesh, name } = proxy;
            total.propagation.pending.push(PendingProxyStatus { zone, mesh, name, for_ms: 0 });
        }
    }
}

/// Adds up the reports of zones. A zone for which the revision has nothing has answered `None`.
pub(super) fn sum_zones(
    asked: Revision,
    current: Revision,
    zones: Gathered<Option<PropagationTotal>>,
    refused_by_zones: Vec<RefusalOfZone>,
) -> PropagationTotal {
    let mut total = PropagationTotal {
        zones: Some(zones.answers.len()),
        refused_by_zones,
        unknown: zones.unreachable,
        ..PropagationTotal::empty(asked.0, current.0)
    };
    for (zone, report) in zones.answers {
        let Some(report) = report else { continue };
        total.unknown.extend(report.unknown.into_iter().map(|peer| peer.in_zone(&zone)));
        add(&mut total.propagation, set_zone(report.propagation, &zone));
        total.replicas = total.replicas.saturating_add(report.replicas);
        impact::add_zone(&mut total.impact, &zone, report.impact);
    }
    total.unknown.sort_by(|a, b| a.zone().cmp(b.zone()));
    conclude(total)
}

fn add(sum: &mut PropagationStatus, other: PropagationStatus) {
    sum.folded &= other.folded;
    sum.concerned = sum.concerned.saturating_add(other.concerned);
    sum.acknowledged = sum.acknowledged.saturating_add(other.acknowledged);
    sum.acknowledged_by.extend(other.acknowledged_by);
    sum.pending.extend(other.pending);
    sum.rejected.extend(other.rejected);
}

pub(super) fn conclude(total: PropagationTotal) -> PropagationTotal {
    let is_known = total.propagation.folded && total.unknown.is_empty();
    PropagationTotal { complete: is_known && total.propagation.pending.is_empty() && !total.is_rejected(), ..total }
}

/// The report of a zone as the global control plane shows it.
fn set_zone(mut status: PropagationStatus, zone: &str) -> PropagationStatus {
    status.acknowledged_by.iter_mut().for_each(|proxies| zone.clone_into(&mut proxies.zone));
    status.pending.iter_mut().for_each(|proxy| zone.clone_into(&mut proxy.zone));
    status.rejected.iter_mut().for_each(|proxy| zone.clone_into(&mut proxy.zone));
    status
}

#[cfg(test)]
mod tests {
    use api_types::{Impact, UnreachablePeer};

    use super::*;
    use crate::NoAnswer;

    fn report(concerned: usize, acknowledged: usize) -> PropagationReport {
        let pending =
            PendingProxyStatus { zone: String::new(), mesh: "m".to_owned(), name: "web".to_owned(), for_ms: 3 };
        let pending = vec![pending; concerned - acknowledged];
        PropagationReport {
            impact: Impact::default(),
            reconnecting: BTreeSet::new(),
            returning: BTreeSet::new(),
            propagation: PropagationStatus {
                folded: true,
                concerned,
                acknowledged,
                pending,
                ..PropagationStatus::default()
            },
        }
    }

    /// The sum with replicas that have these answers.
    fn total(own: PropagationReport, others: Vec<Result<PropagationReport, &str>>) -> PropagationTotal {
        let mut gathered = Gathered::default();
        for (id, answer) in (2..).zip(others) {
            let zone = String::new();
            let address = "b:1".to_owned();
            match answer {
                Ok(report) => drop(gathered.answers.insert((id, address), report)),
                Err(why) => {
                    gathered.unreachable.push(UnreachablePeer::Replica { zone, id, address, why: why.to_owned() })
                }
            }
        }
        sum_replicas(Revision(7), Revision(9), own, gathered)
    }

    fn sum(zones: Vec<(&str, Result<PropagationTotal, &str>)>) -> PropagationTotal {
        let mut gathered = Gathered::default();
        for (zone, answer) in zones {
            match answer {
                Ok(total) => drop(gathered.answers.insert(zone.to_owned(), Some(total))),
                Err(why) => gathered.unreachable.push(NoAnswer::Offline(why.to_owned()).for_zone(zone)),
            }
        }
        sum_zones(Revision(7), Revision(9), gathered, Vec::new())
    }

    #[test]
    fn replicas_are_added_up() {
        let all = total(report(2, 2), vec![Ok(report(3, 3)), Ok(report(0, 0))]);
        assert_eq!((all.complete, all.replicas), (true, 3));
        assert_eq!((all.propagation.concerned, all.propagation.acknowledged), (5, 5));
        let late = total(report(2, 2), vec![Ok(report(3, 2))]);
        assert_eq!((late.complete, late.propagation.acknowledged, late.propagation.pending.len()), (false, 4, 1));
        let mut behind = report(0, 0);
        behind.propagation.folded = false;
        assert!(!total(report(2, 2), vec![Ok(behind)]).complete);
    }

    #[test]
    fn a_proxy_between_two_replicas_is_pending_and_not_offline() {
        let list = |names: &[&str]| names.iter().map(|name| ProxyName::new("m", name)).collect();
        let mut source = report(0, 0);
        let mut target = report(1, 1);
        source.impact.offline = list(&["arrived", "moving", "down"]);
        source.reconnecting = list(&["arrived", "moving", "unaffected"]);
        target.impact.offline = list(&["moving", "down"]);
        let all = total(target, vec![Ok(source)]);
        assert_eq!(Vec::from_iter(all.propagation.pending.iter().map(|it| &it.name)), ["moving"]);
        assert_eq!((all.complete, all.impact.offline), (false, list(&["down"])));
    }

    #[test]
    fn a_proxy_that_may_return_after_a_restart_is_pending_also_with_one_replica() {
        let mut own = report(1, 1);
        own.returning = [ProxyName::new("m", "late")].into();
        own.impact.offline.clone_from(&own.returning);
        let all = total(own, Vec::new());
        assert_eq!((all.complete, all.propagation.pending.len(), all.impact.offline.len()), (false, 1, 0));
    }

    #[test]
    fn an_unreachable_replica_is_named_and_never_counts_as_done() {
        let answer = total(report(2, 2), vec![Err("no route")]);
        assert_eq!((answer.complete, answer.replicas, answer.propagation.concerned), (false, 1, 2));
        let zone = String::new();
        let address = "b:1".to_owned();
        let why = "no route".to_owned();
        assert_eq!(answer.unknown, [UnreachablePeer::Replica { zone, id: 2, address, why }]);
    }

    #[test]
    fn zones_are_added_up_and_named() {
        let all = sum(vec![("east", Ok(total(report(2, 2), vec![]))), ("west", Ok(total(report(1, 1), vec![])))]);
        assert_eq!((all.complete, all.zones, all.replicas, all.propagation.concerned), (true, Some(2), 2, 3));
        let late = sum(vec![("east", Ok(total(report(2, 1), vec![Err("no route")])))]);
        assert!(!late.complete && late.propagation.pending[0].zone == "east");
        let shown = serde_json::to_value(&late.unknown).unwrap();
        assert_eq!(shown, serde_json::json!([{"zone": "east", "id": 2, "address": "b:1", "why": "no route"}]));
        let offline = sum(vec![("west", Err("it is not connected"))]);
        assert!(!offline.complete);
        let shown = serde_json::to_value(&offline.unknown).unwrap();
        assert_eq!(shown, serde_json::json!([{"zone": "west", "why": "it is not connected"}]));
        assert!(sum(Vec::new()).complete, "without zones there is no proxy");
    }
}
