//! Keeps connections from bypassing the proxy while another program has deleted the iptables rules.
//!
//! The guard is an nftables table with the flag `owner`, which Linux has since 5.13. Only the socket that has created such a table
//! can change it, and `flush ruleset` skips it. It disappears with that socket. `nft list table inet kuma_mesh` prints it.
//!
//! It drops only the SYNs that the rules would have redirected. Their clients repeat them, and succeed after the repair.

mod expressions;
mod netlink;

use std::io;
use std::net::SocketAddr;

use self::expressions::{Expressions, encode_socket};
use self::netlink::{Hook, TableSocket, TableUpdate};
use crate::exclusions::Family;
use crate::rules::DeclaredTraffic;

const TABLE: &str = "kuma_mesh";
const INSTANCE_SETS: [(Family, &str); 2] = [(Family::V4, "instances_v4"), (Family::V6, "instances_v6")];

/// Owns the table, which exists from the first update until this value is dropped.
#[derive(Debug, Default)]
pub struct RuleGuard {
    socket: Option<TableSocket>,
}

impl RuleGuard {
    /// The start of the names of its chains.
    pub const CHAIN_PREFIX: &str = "kuma_guard_";

    /// Guards `traffic` from now on, except calls to `excluded_ports` and calls of the proxy, which runs as `uid`.
    ///
    /// # Errors
    /// If the kernel is too old or lacks a module, or another process has the table. The previous content stays then.
    pub fn update(&mut self, traffic: &DeclaredTraffic, uid: u32, excluded_ports: &[u16]) -> io::Result<()> {
        let mut table = TableUpdate::new(TABLE);
        guard_ports(&mut table, traffic);
        guard_containers(&mut table, traffic);
        guard_calls(&mut table, traffic, uid, excluded_ports);
        let socket = match &mut self.socket {
            Some(socket) => socket,
            unopened => unopened.insert(TableSocket::open()?),
        };
        socket.commit(table)
    }
}

/// `REDIRECT` has changed the port by now, and `TPROXY` has attached Envoy's socket.
fn guard_ports(table: &mut TableUpdate, traffic: &DeclaredTraffic) {
    let chain = add_chain(table, Hook::Input, "input");
    table.add_rule(&chain, Expressions::default().match_from_loopback().accept());
    for port in &traffic.ports {
        let to_port = || Expressions::default().match_syn().match_port(*port);
        table.add_rule(&chain, to_port().match_transparent_socket().accept());
        table.add_rule(&chain, to_port().discard());
    }
}

/// A firewall can restore the rules of Docker without ours.
fn guard_containers(table: &mut TableUpdate, traffic: &DeclaredTraffic) {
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
fn guard_calls(table: &mut TableUpdate, traffic: &DeclaredTraffic, uid: u32, excluded_ports: &[u16]) {
    let chain = add_chain(table, Hook::Output, "output");
    let syn = || Expressions::default().match_syn();
    table.add_rule(&chain, Expressions::default().match_to_loopback().accept());
    table.add_rule(&chain, Expressions::default().match_user(uid).accept());
    for port in excluded_ports {
        table.add_rule(&chain, syn().match_port(*port).accept());
    }
    for range in &traffic.ranges {
        table.add_rule(&chain, syn().match_destination(*range).discard());
    }
    for (family, set) in INSTANCE_SETS {
        let has_family = |instance: &&SocketAddr| Family::from_address(instance.ip()) == family;
        let keys: Vec<_> = traffic.instances.iter().filter(has_family).map(encode_socket).collect();
        table.replace_socket_set(set, family, &keys);
        table.add_rule(&chain, syn().match_destination_in(set, family).discard());
    }
}

fn add_chain(table: &mut TableUpdate, hook: Hook, name: &str) -> String {
    let chain = format!("{}{name}", RuleGuard::CHAIN_PREFIX);
    table.add_chain(&chain, hook);
    chain
}
