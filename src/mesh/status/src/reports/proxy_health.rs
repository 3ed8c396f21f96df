//! The status of a proxy, from what replicas and zones report now. A connection alone does not make it `Online`.

use std::collections::{BTreeMap, BTreeSet};

use model::UnappliedReason;
use model::kinds::dataplane::Dataplane;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::check::proxies::unready_inbound;
use crate::control_plane::UnappliedStatus;
use crate::replicas::propagation_total::PropagationTotal;
use crate::response::silent::Silent;

/// The status of a proxy, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub(super) enum ProxyHealth {
    /// Envoy has rejected a part of its configuration.
    Rejecting,
    /// The control plane refuses its token.
    LockedOut,
    /// A part of its configuration or its certificate is missing.
    Faulty,
    /// It is not connected.
    Offline,
    /// Its replica or zone did not report on it.
    Unknown,
    /// An inbound is not ready.
    NotReady,
    /// It has not acknowledged the newest configuration yet.
    Pending,
    /// It is connected and ready, and runs the newest configuration.
    Online,
}

/// What is stored about a proxy.
#[derive(Clone, Copy, Default)]
pub(super) struct StoredProxy<'a> {
    pub(super) name: &'a str,
    pub(super) zone: &'a str,
    pub(super) spec: Option<&'a Dataplane>,
    /// According to its insight, which can be out of date.
    pub(super) is_connected: bool,
}

/// The reports on the proxies of one mesh, by name.
#[derive(Default)]
pub(super) struct ProxyReports<'a> {
    /// The first error of each.
    pub(super) faults: BTreeMap<&'a str, &'a UnappliedStatus>,
    pending_ms: BTreeMap<&'a str, u64>,
    offline: BTreeSet<&'a str>,
    silent: &'a [Silent],
    /// Whether some replica or zone has not processed the newest revision, so that `pending_ms` can lack proxies.
    is_behind: bool,
}

impl<'a> ProxyReports<'a> {
    pub(super) fn new(total: &'a PropagationTotal, mesh: &str) -> Self {
        let mut faults: Vec<_> =
            total.impact.unapplied.iter().filter(|it| it.mesh == mesh && !it.dataplane.is_empty()).collect();
        // Of equal keys, a map keeps the last.
        faults.sort_by_key(|fault| std::cmp::Reverse(of_fault(fault)));
        let pending = total.propagation.pending.iter().filter(|it| it.mesh == mesh);
        Self {
            faults: faults.into_iter().map(|it| (it.dataplane.as_str(), it)).collect(),
            pending_ms: pending.map(|it| (it.name.as_str(), it.for_ms)).collect(),
            offline: total.impact.offline.iter().filter(|it| it.mesh == mesh).map(|it| it.name.as_str()).collect(),
            silent: &total.unknown,
            is_behind: !total.propagation.folded,
        }
    }

    /// The status, and its reason in words.
    pub(super) fn health(&self, proxy: StoredProxy<'_>) -> (ProxyHealth, String) {
        let is_offline = self.offline.contains(proxy.name);
        if let Some(fault) = self.faults.get(proxy.name).filter(|it| !is_offline || of_fault(it) != ProxyHealth::Faulty)
        {
            return (of_fault(fault), format!("{:.500}", fault.message));
        }
        let last = if proxy.is_connected { "connected" } else { "offline" };
        let silence = self.silent.iter().find_map(|silent| match silent {
            Silent::Zone { zone, why, .. } => {
                (zone == proxy.zone).then(|| format!("last known as {last}; its zone cannot be asked: {why}"))
            }
            Silent::Replica { zone, .. } => {
                (is_offline && proxy.is_connected && (zone.is_empty() || zone == proxy.zone))
                    .then(|| "it may be connected to a replica that did not answer".to_owned())
            }
        });
        if let Some(why) = silence {
            (ProxyHealth::Unknown, why)
        } else if is_offline {
            (ProxyHealth::Offline, "it is down, or keeps the configuration that it had".to_owned())
        } else if !proxy.is_connected {
            (ProxyHealth::Unknown, "no connection is recorded yet".to_owned())
        } else if let Some(inbound) = proxy.spec.and_then(unready_inbound) {
            (ProxyHealth::NotReady, format!("the workload is not ready on port {}", inbound.port))
        } else if let Some(ms) = self.pending_ms.get(proxy.name) {
            (ProxyHealth::Pending, format!("it has not acknowledged the newest configuration for {} s", ms / 1000))
        } else if self.is_behind {
            (ProxyHealth::Pending, "a control plane has not processed the newest change yet".to_owned())
        } else {
            (ProxyHealth::Online, "it runs the newest configuration".to_owned())
        }
    }
}

fn of_fault(fault: &UnappliedStatus) -> ProxyHealth {
    match fault.reason {
        UnappliedReason::RejectedByEnvoy => ProxyHealth::Rejecting,
        UnappliedReason::LockedOut => ProxyHealth::LockedOut,
        _ => ProxyHealth::Faulty,
    }
}

#[cfg(test)]
mod tests {
    use UnappliedReason::{LockedOut, NoCertificate, RejectedByEnvoy};

    use super::*;

    #[test]
    fn a_connection_alone_is_not_online() {
        let zone = |name: &str| Some(Silent::Zone { zone: name.to_owned(), why: String::new(), unsupported: false });
        let replica = Some(Silent::Replica { zone: String::new(), id: 2, address: String::new(), why: String::new() });
        for (reason, offline, silent, expected) in [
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
                silent: silent.as_slice(),
                ..ProxyReports::default()
            };
            let proxy = StoredProxy { name: "web", zone: "east", spec: None, is_connected: true };
            assert_eq!(reports.health(proxy).0, expected, "{reason:?} {offline:?} {silent:?}");
        }
    }
}
