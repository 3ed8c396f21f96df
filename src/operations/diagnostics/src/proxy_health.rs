//! The status of a proxy, from what replicas and zones report now. A connection alone does not make it `Online`.

use std::collections::{BTreeMap, BTreeSet};

use api_types::checks::CheckSeverity;
use api_types::{PropagationTotal, ProxyHealth, TrafficProblem, UnappliedStatus, UnreachablePeer};
use model::FaultReason;
use model::kinds::dataplane::Dataplane;

use crate::check::proxies::{describe_drain, describe_unready};

/// The stored facts about a proxy.
#[derive(Clone, Copy, Default)]
pub struct StoredProxy<'a> {
    pub name: &'a str,
    pub zone: &'a str,
    pub spec: Option<&'a Dataplane>,
    /// According to its insight, which can be out of date.
    pub is_connected: bool,
}

/// The reports on the proxies of one mesh, by name.
#[derive(Default)]
pub struct ProxyReports<'a> {
    /// The first error of each.
    pub faults: BTreeMap<&'a str, &'a UnappliedStatus>,
    /// The first error of the calls to each.
    failing: BTreeMap<&'a str, &'a str>,
    pending_ms: BTreeMap<&'a str, u64>,
    offline: BTreeSet<&'a str>,
    unreachable: &'a [UnreachablePeer],
    /// Whether some replica or zone has not processed the newest revision, so that `pending_ms` can lack proxies.
    is_behind: bool,
}

impl<'a> ProxyReports<'a> {
    /// `total` is from [`status::PropagationCollector::collect_propagation`].
    pub fn new(total: &'a PropagationTotal, mesh: &str) -> Self {
        let mut faults: Vec<_> =
            total.impact.unapplied.iter().filter(|it| it.mesh == mesh && !it.dataplane.is_empty()).collect();
        // Of equal keys, a map keeps the last.
        faults.sort_by_key(|fault| std::cmp::Reverse(judge_fault(fault)));
        let pending = total.propagation.pending.iter().filter(|it| it.mesh == mesh);
        Self {
            faults: faults.into_iter().map(|it| (it.dataplane.as_str(), it)).collect(),
            failing: BTreeMap::new(),
            pending_ms: pending.map(|it| (it.name.as_str(), it.for_ms)).collect(),
            offline: total.impact.offline.iter().filter(|it| it.mesh == mesh).map(|it| it.name.as_str()).collect(),
            unreachable: &total.unknown,
            is_behind: !total.propagation.folded,
        }
    }

    /// Adds the problems of the calls in the mesh.
    #[must_use]
    pub fn with_call_problems(mut self, problems: &'a [TrafficProblem]) -> Self {
        for problem in problems.iter().rev().filter(|problem| problem.severity == CheckSeverity::Error) {
            let dataplanes = problem.scope.iter().flat_map(|calls| &calls.dataplanes);
            self.failing.extend(dataplanes.map(|name| (&**name, problem.message.as_str())));
        }
        self
    }

    /// The status, and its reason in words.
    pub fn health(&self, proxy: StoredProxy<'_>) -> (ProxyHealth, String) {
        let is_offline = self.offline.contains(proxy.name);
        if let Some(fault) =
            self.faults.get(proxy.name).filter(|it| !is_offline || judge_fault(it) != ProxyHealth::Faulty)
        {
            return (judge_fault(fault), format!("{:.500}", fault.message));
        }
        let last = if proxy.is_connected { "connected" } else { "offline" };
        let doubt = self.unreachable.iter().find_map(|peer| match peer {
            UnreachablePeer::Zone { zone, why, .. } => {
                (zone == proxy.zone).then(|| format!("last known as {last}; its zone cannot be asked: {why}"))
            }
            UnreachablePeer::Replica { zone, .. } => {
                (is_offline && proxy.is_connected && (zone.is_empty() || zone == proxy.zone))
                    .then(|| "it may be connected to a replica that did not answer".to_owned())
            }
        });
        if let Some(why) = doubt {
            (ProxyHealth::Unknown, why)
        } else if let Some(drain) = proxy.spec.and_then(Dataplane::drain) {
            (ProxyHealth::Drained, describe_drain(drain) + if is_offline { "; the proxy is offline" } else { "" })
        } else if is_offline {
            (ProxyHealth::Offline, "it is down, or keeps the configuration that it had".to_owned())
        } else if !proxy.is_connected {
            (ProxyHealth::Unknown, "no connection is recorded yet".to_owned())
        } else if let Some(why) = proxy.spec.and_then(describe_unready) {
            (ProxyHealth::NotReady, why)
        } else if let Some(message) = self.failing.get(proxy.name) {
            (ProxyHealth::Failing, format!("{message:.500}"))
        } else if let Some(ms) = self.pending_ms.get(proxy.name) {
            (ProxyHealth::Pending, format!("it has not acknowledged the newest configuration for {} s", ms / 1000))
        } else if self.is_behind {
            (ProxyHealth::Pending, "a control plane has not processed the newest change yet".to_owned())
        } else {
            (ProxyHealth::Online, "it runs the newest configuration".to_owned())
        }
    }
}

fn judge_fault(fault: &UnappliedStatus) -> ProxyHealth {
    match fault.reason {
        FaultReason::RejectedByEnvoy => ProxyHealth::Rejecting,
        FaultReason::LockedOut => ProxyHealth::LockedOut,
        _ => ProxyHealth::Faulty,
    }
}

#[cfg(test)]
mod tests {
    use FaultReason::{LockedOut, NoCertificate, RejectedByEnvoy};

    use super::*;

    #[test]
    fn a_connection_alone_is_not_online() {
        let zone =
            |name: &str| Some(UnreachablePeer::Zone { zone: name.to_owned(), why: String::new(), unsupported: false });
        let replica =
            Some(UnreachablePeer::Replica { zone: String::new(), id: 2, address: String::new(), why: String::new() });
        for (reason, offline, unreachable, expected) in [
            (None, None, None, ProxyHealth::Online),
            (Some(RejectedByEnvoy), None, None, ProxyHealth::Rejecting),
            (Some(LockedOut), Some("web"), None, ProxyHealth::LockedOut),
            (Some(NoCertificate), None, None, ProxyHealth::Faulty),
            (Some(NoCertificate), Some("web"), None, ProxyHealth::Offline),
            (None, None, zone("east"), ProxyHealth::Unknown),
            (None, None, zone("west"), ProxyHealth::Online),
            (None, Some("web"), replica.clone(), ProxyHealth::Unknown),
            (None, None, replica, ProxyHealth::Online),
        ] {
            let fault = reason.map(|reason| UnappliedStatus { reason, ..UnappliedStatus::default() });
            let reports = ProxyReports {
                faults: fault.iter().map(|fault| ("web", fault)).collect(),
                offline: offline.into_iter().collect(),
                unreachable: unreachable.as_slice(),
                ..ProxyReports::default()
            };
            let proxy = StoredProxy { name: "web", zone: "east", spec: None, is_connected: true };
            assert_eq!(reports.health(proxy).0, expected, "{reason:?} {offline:?} {unreachable:?}");
        }
    }
}
