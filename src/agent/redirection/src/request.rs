//! The traffic that a proxy asks the watcher to redirect.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use model::kinds::dataplane::{Dataplane, Inbound};
use serde::{Deserialize, Serialize};

/// A file in the work directory, in JSON. Policies can run code as the user of the proxy, so root must not trust it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RedirectRequest {
    /// The ports of the Dataplane that the proxy runs with.
    pub ports: BTreeSet<DeclaredPort>,
    /// The ports of other instances that Envoy calls with mTLS.
    pub instances: BTreeSet<SocketAddr>,
    /// Those of `instances` that accept no connections at the moment.
    pub unreachable: BTreeSet<SocketAddr>,
}

/// A port that other machines reach only through the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DeclaredPort {
    pub port: u16,
    /// Where the proxy connects to the application.
    pub application: SocketAddr,
}

impl DeclaredPort {
    /// The port of each inbound, and that of its application, which must not stay open beside it.
    pub fn list(dataplane: &Dataplane) -> BTreeSet<Self> {
        let ports = dataplane.inbounds().iter().filter_map(|inbound| {
            let application = Self::find_application(dataplane, inbound)?;
            Some([inbound.port.try_into().ok()?, application.port()].map(|port| Self { port, application }))
        });
        ports.flatten().collect()
    }

    /// Where the proxy connects to the application of an inbound; `None` if the inbound is invalid.
    pub fn find_application(dataplane: &Dataplane, inbound: &Inbound) -> Option<SocketAddr> {
        let own = dataplane.networking.as_ref()?.inbound_address(inbound);
        let host = if inbound.service_address.is_empty() { own } else { &inbound.service_address };
        Some(SocketAddr::new(host.parse().ok()?, inbound.workload_port().try_into().ok()?))
    }
}
