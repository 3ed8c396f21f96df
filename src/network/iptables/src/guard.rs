//! Keeps connections from bypassing the proxy while another program has deleted the iptables rules.
//!
//! The guard is an nftables table with the flag `owner`, which Linux has since 5.13. Only the socket that has created such a table
//! can change it, and `flush ruleset` skips it. It disappears with that socket. `nft list table inet kuma_mesh` prints it.
//!
//! It drops only the SYNs that the rules would have redirected. Their clients repeat them, and succeed after the repair.

use std::io;

use crate::exclusions::Family;
use crate::instances::{INSTANCES, InstanceCalls, skip_unredirected};
use crate::nftables::{Expressions, Hook, KernelTable, Ownership, TableContent};
use crate::rules::DeclaredTraffic;

/// Owns the table, which exists from the first update until this value is dropped.
#[derive(Debug)]
pub struct RuleGuard(KernelTable);

impl Default for RuleGuard {
    fn default() -> Self {
        Self(KernelTable::new("kuma_mesh", Ownership::Creator))
    }
}

impl RuleGuard {
    /// The start of the names of its chains.
    pub const CHAIN_PREFIX: &str = "kuma_guard_";

    /// Guards this traffic and these calls from now on. Returns whether that took a transaction.
    ///
    /// # Errors
    /// If the kernel is too old or lacks a module, or another process has the table. The previous content stays then.
    pub fn update(&mut self, traffic: &DeclaredTraffic, calls: &InstanceCalls) -> io::Result<bool> {
        let mut table = TableContent::default();
        guard_ports(&mut table, traffic);
        guard_containers(&mut table, traffic);
        guard_calls(&mut table, traffic, calls);
        self.0.write(table)
    }
}

/// `REDIRECT` has changed the port by now, and `TPROXY` has attached Envoy's socket.
fn guard_ports(table: &mut TableContent, traffic: &DeclaredTraffic) {
    let chain = add_chain(table, Hook::Input, "input");
    table.add_rule(&chain, Expressions::default().match_from_loopback().accept());
    for port in &traffic.ports {
        let to_port = || Expressions::default().match_syn().match_port(*port);
        table.add_rule(&chain, to_port().match_transparent_socket().accept());
        table.add_rule(&chain, to_port().discard());
    }
}

/// A firewall can restore the rules of Docker without ours.
fn guard_containers(table: &mut TableContent, traffic: &DeclaredTraffic) {
    let chain = add_chain(table, Hook::Forward, "forward");
    for (container, bridge) in &traffic.containers {
        let routed = || {
            let to_container = Expressions::default().match_syn().match_destination(container.ip().into());
            to_container.match_port(container.port()).match_not_from(bridge)
        };
        table.add_rule(&chain, routed().match_untranslated().discard());
        for port in &traffic.ports {
            table.add_rule(&chain, routed().match_original_port(*port).discard());
        }
    }
}

/// A redirected call has a loopback address by now. Any other call to the mesh would leave in plaintext.
fn guard_calls(table: &mut TableContent, traffic: &DeclaredTraffic, calls: &InstanceCalls) {
    let chain = add_chain(table, Hook::Output, "output");
    let syn = || Expressions::default().match_syn();
    skip_unredirected(table, &chain, calls);
    for range in &traffic.ranges {
        table.add_rule(&chain, syn().match_destination(*range).discard());
    }
    table.add_set(INSTANCES, &calls.instances);
    for family in Family::ALL {
        table.add_rule(&chain, syn().match_destination_in(INSTANCES, family).discard());
    }
}

fn add_chain(table: &mut TableContent, hook: Hook, name: &str) -> String {
    let chain = format!("{}{name}", RuleGuard::CHAIN_PREFIX);
    table.add_filter_chain(&chain, hook);
    chain
}
