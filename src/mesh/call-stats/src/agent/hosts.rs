//! Names the hosts that the passthrough calls, and tells which failed DNS queries are failed calls.

use std::collections::HashMap;
use std::hash::Hash;
use std::net::{IpAddr, SocketAddr};

use crate::timeline::UptimeSeconds;

/// Calls to further hosts are reported together.
const REPORTED_MAX: usize = 32;
/// A host without calls makes room for others after this time.
const IDLE_S: u32 = 600;
/// For this long after a failed query, successful ones count too.
const RECOVERY_S: u32 = 60;
/// The limit for remembered names, and for their addresses.
const REMEMBERED_MAX: usize = 4096;

/// The result of a DNS query for addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LookupResult {
    /// The name exists. It may have no address of the requested family.
    Found(Vec<IpAddr>),
    /// The name does not exist.
    NotFound,
    /// No resolver answered, or it reported an error.
    Failed,
}

#[derive(Debug, Default)]
pub(super) struct OutsideHosts {
    /// When each name last had addresses.
    resolved: HashMap<String, UptimeSeconds>,
    /// The last name that had each address, and when.
    names: HashMap<IpAddr, (UptimeSeconds, String)>,
    /// When the query for each name that has resolved before last failed.
    failed: HashMap<String, UptimeSeconds>,
    /// When each host that is reported by name was last called.
    reported: HashMap<String, UptimeSeconds>,
    /// When a connection to each address was last opened.
    connected: HashMap<SocketAddr, UptimeSeconds>,
}

impl OutsideHosts {
    /// Notes a query. If it counts as a call, returns the host for which that is reported.
    ///
    /// A resolver tries each search domain, so most names that do not exist are no failure. Only those count that existed.
    /// A successful query counts only after recent failures. It shows their end even if the calls themselves bypass the proxy.
    pub(super) fn add_lookup(&mut self, now: UptimeSeconds, name: &str, result: &LookupResult) -> Option<String> {
        match result {
            LookupResult::Found(addresses) if addresses.is_empty() => None,
            LookupResult::Found(addresses) => {
                self.resolved.insert(name.to_owned(), now);
                self.names.extend(addresses.iter().map(|address| (*address, (now, name.to_owned()))));
                forget_oldest(&mut self.resolved, |time| *time);
                forget_oldest(&mut self.names, |(time, _)| *time);
                let has_failed = self.failed.get(name).is_some_and(|time| now < time + RECOVERY_S);
                has_failed.then(|| self.admit(now, name.to_owned()))
            }
            _ if self.resolved.contains_key(name) => {
                self.failed.insert(name.to_owned(), now);
                forget_oldest(&mut self.failed, |time| *time);
                Some(self.admit(now, name.to_owned()))
            }
            LookupResult::NotFound => None,
            LookupResult::Failed => Some(String::new()),
        }
    }

    /// The host for which a call to `IP:port` is reported. `asked` is its server name or `Host` header, if Envoy has read one.
    pub(super) fn name_host(&mut self, now: UptimeSeconds, asked: &str, address: &str) -> String {
        let name = asked.split(':').next().unwrap_or_default().trim_end_matches('.');
        if name.contains('.') && is_host_name(name) {
            return self.admit(now, name.to_ascii_lowercase());
        }
        let Ok(ip) = address.parse().map(|it: SocketAddr| it.ip()) else { return String::new() };
        self.admit(now, self.names.get(&ip).map_or_else(|| ip.to_string(), |(_, name)| name.clone()))
    }

    /// Notes that a connection to `IP:port` was opened.
    pub(super) fn add_connection(&mut self, now: UptimeSeconds, address: &str) {
        self.connected.extend(address.parse().ok().map(|address| (address, now)));
        forget_oldest(&mut self.connected, |time| *time);
    }

    pub(super) fn has_connected(&self, address: SocketAddr) -> bool {
        self.connected.contains_key(&address)
    }

    /// Returns an empty name if there is no room.
    fn admit(&mut self, now: UptimeSeconds, host: String) -> String {
        if !self.reported.contains_key(&host) {
            self.reported.retain(|_, last_call| now < *last_call + IDLE_S);
            if self.reported.len() >= REPORTED_MAX {
                return String::new();
            }
        }
        self.reported.insert(host.clone(), now);
        host
    }
}

/// Halves a map that has exceeded its limit.
fn forget_oldest<K: Eq + Hash, V>(map: &mut HashMap<K, V>, read_time: fn(&V) -> UptimeSeconds) {
    if map.len() > REMEMBERED_MAX {
        let mut entries = Vec::from_iter(map.drain());
        entries.sort_by_key(|(_, value)| read_time(value));
        map.extend(entries.split_off(entries.len() / 2));
    }
}

/// Whether a proxy may report a text as the name or IP address of a host.
pub fn is_host_name(text: &str) -> bool {
    text.len() <= 253 && text.bytes().all(|letter| letter.is_ascii_alphanumeric() || b"-_.:".contains(&letter))
}
