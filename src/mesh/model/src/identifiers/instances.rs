//! The addresses and names of the instances on machines.
//!
//! The control plane lists them in the address table of a caller, which is a text in Envoy's configuration. `kuma-dp` reads the
//! same text as it passes by, to redirect these addresses and to resolve these names. Each entry starts with a space:
//! `ADDRESS#PORT=IDS` is a port that accepts mTLS, and `ADDRESS@NAME` names the Dataplane at an address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// The DNS name of an instance is the name of its Dataplane, followed by this.
pub const INSTANCE_DOMAIN: &str = ".instance.mesh.local";

/// The entry for a port. `result` must not contain spaces or quotes.
pub fn format_port_entry(address: IpAddr, port: u16, result: &str) -> String {
    format!(" {address}#{port}={result}")
}

/// The entry for a name; empty if the name could end the entry.
pub fn format_name_entry(address: IpAddr, name: &str) -> String {
    let is_safe = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
    if is_safe { format!(" {address}@{name}") } else { String::new() }
}

/// The instances in an address table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownInstances {
    /// The ports that accept mTLS.
    pub ports: BTreeSet<SocketAddr>,
    /// The address for each DNS name, which is in lower case and has no trailing dot.
    pub names: BTreeMap<String, IpAddr>,
}

impl KnownInstances {
    /// Adds the entries in a part of the table, and skips the text around them.
    pub fn read(&mut self, text: &str) {
        for word in text.split([' ', '\'']) {
            if let Some(socket) = read_port_entry(word) {
                self.ports.insert(socket);
            } else if let Some((address, name)) = word.split_once('@')
                && let Ok(address) = address.parse()
            {
                self.names.insert(name.to_ascii_lowercase() + INSTANCE_DOMAIN, address);
            }
        }
    }

    /// Replaces the entries of some parts of the table. A name that another part has given a new address keeps that.
    pub fn replace(&mut self, removed: &Self, added: Self) {
        for port in &removed.ports {
            self.ports.remove(port);
        }
        for (name, address) in &removed.names {
            if self.names.get(name) == Some(address) {
                self.names.remove(name);
            }
        }
        self.ports.extend(added.ports);
        self.names.extend(added.names);
    }
}

fn read_port_entry(word: &str) -> Option<SocketAddr> {
    let (address, port) = word.split_once('=')?.0.split_once('#')?;
    Some(SocketAddr::new(address.parse().ok()?, port.parse().ok()?))
}
