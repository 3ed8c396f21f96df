//! Finds the service behind a call to the address of an instance, such as the host name of a machine. Envoy reports such a call
//! like one to a host outside the mesh.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use call_stats::{CallTally, FailureCause, ReportedPort, UnixSeconds};
use xds::MeshView;

/// An address keeps its service for this long after its Dataplane was last seen, or after its last failed call.
const MEMORY_S: u32 = 600;

/// The port of a service at an address.
#[derive(Clone, Debug)]
pub(super) struct InstancePort {
    pub(super) port: ReportedPort,
    pub(super) is_tcp: bool,
}

/// The instances that one proxy has called by their addresses. A dead machine loses its Dataplane, but the calls that fail at its
/// address are still those of its service.
#[derive(Debug, Default)]
pub(super) struct CalledInstances(BTreeMap<SocketAddr, (UnixSeconds, InstancePort)>);

impl CalledInstances {
    /// The port that has got these calls; `None` for an address outside the mesh.
    ///
    /// While a machine refuses the calls to an unreachable instance, it reports its own attempts to connect. These become failed calls
    /// if the instance should be reachable, and not while it is drained or known to be down.
    pub(super) fn find_port(
        &mut self,
        now: UnixSeconds,
        view: &MeshView,
        address: SocketAddr,
        calls: &mut CallTally,
    ) -> Option<InstancePort> {
        let attempts = std::mem::take(&mut calls.failed_connects);
        if let Some((service, port, is_ready)) = view.find_service_at(address) {
            if is_ready {
                calls.connections = calls.connections.saturating_add(attempts);
                calls.add_failures(FailureCause::NoConnection, attempts);
            }
            let section = Arc::clone(&port.section);
            let reported =
                ReportedPort { service: service.kri.to_string(), section, mesh: Arc::clone(&service.key.mesh) };
            self.0.insert(address, (now, InstancePort { port: reported, is_tcp: !port.protocol.is_http() }));
        }
        let (last_seen, port) = self.0.get_mut(&address)?;
        if calls.failed(|_| true) > 0.0 {
            *last_seen = now;
        }
        Some(port.clone())
    }

    /// Forgets the addresses that no longer belong to a service, or are no longer called.
    pub(super) fn expire(&mut self, now: UnixSeconds) {
        self.0.retain(|_, (last_seen, _)| now.saturating_sub(*last_seen) < MEMORY_S);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_without_a_dataplane_keeps_its_service_while_calls_to_it_fail() {
        let view = MeshView::build("m", &[], &Arc::default());
        let address = SocketAddr::from(([10, 0, 0, 1], 5432));
        let port = ReportedPort { service: "db".to_owned(), section: "5432".into(), mesh: "m".into() };
        for (failures, is_kept) in [(1, true), (0, false)] {
            let mut instances =
                CalledInstances([(address, (0, InstancePort { port: port.clone(), is_tcp: true }))].into());
            let mut calls = CallTally { connections: 1, ..CallTally::default() };
            calls.add_failures(FailureCause::NoConnection, failures);
            assert!(instances.find_port(MEMORY_S - 1, &view, address, &mut calls).is_some());
            instances.expire(MEMORY_S);
            assert_eq!(instances.find_port(MEMORY_S, &view, address, &mut calls).is_some(), is_kept);
        }
    }
}
