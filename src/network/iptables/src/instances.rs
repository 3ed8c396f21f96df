//! Redirects the calls to the addresses of instances. There can be thousands, so they are in sets of the nftables table
//! `inet kuma_mesh_instances`. Like the iptables rules, it outlives the process that has written it.
//!
//! iptables could only refer to an IP set. A firewall that saves all rules would then fail to load them after a reboot.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::exclusions::Family;
use crate::nftables::{Expressions, Hook, KernelTable, Ownership, SocketSet, TableContent};
use crate::rules::{CLOSED_PORT, DeclaredTraffic};

pub(crate) const INSTANCES: SocketSet = SocketSet("instances");
const UNREACHABLE: SocketSet = SocketSet("unreachable");
const OWN_CALLS: &str = "output";
const CALLS_OF_CONTAINERS: &str = "prerouting";

/// Which calls to instances go to the proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstanceCalls {
    /// The ports of instances that accept mTLS.
    pub instances: Arc<BTreeSet<SocketAddr>>,
    /// The instances that are known to be down. Connections to them are refused, so that a client tries its next host.
    pub unreachable: Arc<BTreeSet<SocketAddr>>,
    /// Calls to these ports are not redirected.
    pub excluded_ports: Vec<u16>,
    /// The user of the proxy, whose calls are not redirected.
    pub uid: u32,
    /// The port at which Envoy accepts redirected calls.
    pub outbound_port: u16,
}

/// The table in the kernel.
#[derive(Debug)]
pub struct InstanceRedirection(KernelTable);

impl Default for InstanceRedirection {
    fn default() -> Self {
        Self(KernelTable::new("kuma_mesh_instances", Ownership::Anybody))
    }
}

impl InstanceRedirection {
    /// Redirects these calls of the machine, and of the containers in `traffic`. Returns whether that took a transaction.
    ///
    /// # Errors
    /// If the kernel lacks NAT in nftables. The previous content stays then.
    pub fn update(&mut self, traffic: &DeclaredTraffic, calls: &InstanceCalls) -> io::Result<bool> {
        let mut table = TableContent::default();
        table.add_set(INSTANCES, &calls.instances);
        table.add_set(UNREACHABLE, &calls.unreachable);
        let targets = [(UNREACHABLE, CLOSED_PORT), (INSTANCES, calls.outbound_port)];
        let syn = || Expressions::default().match_syn();

        table.add_nat_chain(OWN_CALLS, Hook::Output);
        skip_unredirected(&mut table, OWN_CALLS, calls);
        for (family, (set, port)) in Family::ALL.into_iter().flat_map(|family| targets.map(|target| (family, target))) {
            table.add_rule(OWN_CALLS, syn().match_destination_in(set, family).redirect(port));
        }

        table.add_nat_chain(CALLS_OF_CONTAINERS, Hook::Prerouting);
        skip_excluded_ports(&mut table, CALLS_OF_CONTAINERS, calls);
        for (address, bridge) in BTreeSet::from_iter(traffic.containers.iter().map(|(socket, it)| (socket.ip(), it))) {
            for (set, port) in targets {
                let of_container = syn().match_from(bridge).match_source(address);
                let to_instance = of_container.match_destination_in(set, Family::from_address(address));
                table.add_rule(CALLS_OF_CONTAINERS, to_instance.redirect(port));
            }
        }
        self.0.write(table)
    }

    /// Lets the next update write all of the table, because another program may have changed it.
    pub fn forget(&mut self) {
        self.0.forget();
    }

    /// Deletes the table if there is one.
    pub fn remove() {
        Self::default().0.delete().ok();
    }
}

/// Accepts the calls within the machine, those of the proxy, and those to excluded ports.
pub(crate) fn skip_unredirected(table: &mut TableContent, chain: &str, calls: &InstanceCalls) {
    table.add_rule(chain, Expressions::default().match_to_loopback().accept());
    table.add_rule(chain, Expressions::default().match_user(calls.uid).accept());
    skip_excluded_ports(table, chain, calls);
}

fn skip_excluded_ports(table: &mut TableContent, chain: &str, calls: &InstanceCalls) {
    for port in &calls.excluded_ports {
        table.add_rule(chain, Expressions::default().match_syn().match_port(*port).accept());
    }
}
