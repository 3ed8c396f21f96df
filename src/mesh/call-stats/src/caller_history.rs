//! The callers of each port of a workload, with the time of their last call.
//!
//! Histories can be merged in any order and any number of times, so each replica adds its own to the stored one.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::timeline::UnixSeconds;

/// How long a caller is kept after its last call. It covers a monthly job.
pub const CALLER_RETENTION_S: u32 = 45 * 24 * 3600;
/// A stored time may lag by this much, which saves writes.
const STORED_LAG_S: u32 = 3600;
/// Of the callers without an identity, a port keeps the most recent.
pub const ANONYMOUS_CALLERS_MAX: usize = 5;
const SHARDS: u64 = 32;
/// About the JSON around a caller or label, and around a port.
const ITEM_BYTES: usize = 16;
const PORT_BYTES: usize = 500;

/// Whether a caller is a SPIFFE ID, and not an IP address.
pub fn has_identity(caller: &str) -> bool {
    caller.starts_with("spiffe://")
}

/// What a permission can open. It outlives the instances of the workload.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WorkloadPort {
    pub mesh: String,
    /// The labels that select the Dataplanes of the workload in their zone.
    pub labels: BTreeMap<String, String>,
    pub section: PortSection,
    /// The SPIFFE ID of the reporting proxy if its token names no workload, so that it may have made up `labels`. It is empty for a
    /// proxy without one.
    #[serde(default, rename = "claimedBy", skip_serializing_if = "Option::is_none")]
    pub claimed_by: Option<String>,
}

/// Where a proxy accepts calls.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PortSection {
    /// The name of an inbound, or else its number.
    Inbound(String),
    /// The ports of a Pod that have no inbound.
    OtherPorts,
    /// At a zone egress: the identifier of a port of an external service.
    External(String),
}

impl WorkloadPort {
    /// A hash that is the same in all processes and releases.
    pub fn fingerprint(&self) -> u64 {
        let section = match &self.section {
            PortSection::Inbound(name) | PortSection::External(name) => name,
            PortSection::OtherPorts => "",
        };
        let labels = self.labels.iter().flat_map(|(key, value)| [key.as_str(), value]);
        xxh3_64(Vec::from_iter(labels.chain([&self.mesh, section])).join("\n").as_bytes())
    }
}

/// The callers of one port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PortCallers {
    /// Earlier calls are unknown.
    pub since: UnixSeconds,
    /// By SPIFFE ID or IP address.
    pub last_calls: BTreeMap<String, UnixSeconds>,
}

/// The callers of some ports. Its JSON is stored, and sent to other replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CallerHistory {
    #[serde(serialize_with = "write_pairs", deserialize_with = "read_pairs")]
    pub ports: Ports,
    /// The last call of a caller that was lost.
    pub lost_until: Option<UnixSeconds>,
}

type Ports = BTreeMap<WorkloadPort, PortCallers>;

fn write_pairs<S: serde::Serializer>(ports: &Ports, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(ports)
}

fn read_pairs<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Ports, D::Error> {
    Vec::<(WorkloadPort, PortCallers)>::deserialize(deserializer).map(Ports::from_iter)
}

impl CallerHistory {
    /// Notes a call.
    pub fn add(&mut self, port: WorkloadPort, caller: String, time: UnixSeconds) {
        self.add_port(port, PortCallers { since: time, last_calls: [(caller, time)].into() });
    }

    pub fn merge(&mut self, other: Self) {
        self.lost_until = self.lost_until.max(other.lost_until);
        other.ports.into_iter().for_each(|(port, callers)| self.add_port(port, callers));
    }

    fn add_port(&mut self, port: WorkloadPort, PortCallers { since, last_calls }: PortCallers) {
        let own = self.ports.entry(port).or_insert(PortCallers { since, last_calls: BTreeMap::new() });
        own.since = own.since.min(since);
        for (caller, time) in last_calls {
            own.last_calls.entry(caller).and_modify(|last| *last = time.max(*last)).or_insert(time);
        }
        // Addresses sort before SPIFFE IDs.
        let addresses = own.last_calls.iter().take_while(|(caller, _)| !has_identity(caller));
        let mut addresses: Vec<_> = addresses.map(|(caller, time)| (Reverse(*time), caller.clone())).collect();
        addresses.sort();
        for (_, caller) in addresses.iter().skip(ANONYMOUS_CALLERS_MAX) {
            own.last_calls.remove(caller);
        }
    }

    /// Whether it has a caller that `stored` lacks, or a much later call. Addresses change often, so they count as one caller.
    pub fn is_ahead_of(&self, stored: &Self) -> bool {
        let is_ahead = |time: UnixSeconds, known: Option<UnixSeconds>| {
            known.is_none_or(|it| time.saturating_sub(it) > STORED_LAG_S)
        };
        let is_port_ahead = |(port, own): (_, &PortCallers)| {
            let Some(PortCallers { last_calls: known, .. }) = stored.ports.get(port) else { return true };
            let anonymous = known.iter().filter(|(caller, _)| !has_identity(caller)).map(|(_, time)| *time).max();
            let find = |caller: &str| if has_identity(caller) { known.get(caller).copied() } else { anonymous };
            own.last_calls.iter().any(|(caller, time)| is_ahead(*time, find(caller)))
        };
        self.lost_until.is_some_and(|time| is_ahead(time, stored.lost_until)) || self.ports.iter().any(is_port_ahead)
    }

    /// Forgets the calls before a time. Returns whether there were any.
    pub fn expire(&mut self, oldest: UnixSeconds) -> bool {
        let mut has_expired = self.lost_until.take_if(|time| *time < oldest).is_some();
        self.ports.retain(|_, port| {
            has_expired |= port.last_calls.extract_if(.., |_, time| *time < oldest).count() > 0;
            port.since = port.since.max(oldest);
            !port.last_calls.is_empty()
        });
        has_expired
    }

    /// Drops the oldest callers until its JSON has about this size, and notes their loss.
    pub fn shrink_to(&mut self, bytes_max: usize) {
        let mut sizes = BTreeMap::<UnixSeconds, usize>::new();
        for (port, PortCallers { last_calls, .. }) in &self.ports {
            last_calls.iter().for_each(|(caller, time)| *sizes.entry(*time).or_default() += caller.len() + ITEM_BYTES);
            let labels: usize = port.labels.iter().map(|(key, value)| key.len() + value.len() + ITEM_BYTES).sum();
            *sizes.entry(last_calls.values().copied().max().unwrap_or_default()).or_default() += labels + PORT_BYTES;
        }
        let mut bytes = 0;
        for (time, size) in sizes.into_iter().rev() {
            bytes += size;
            if bytes > bytes_max {
                self.expire(time.saturating_add(1));
                self.lost_until = self.lost_until.max(Some(time));
                return;
            }
        }
    }

    /// Splits it into the parts that are stored separately. A port is always in the same one.
    pub fn into_shards(self) -> Vec<Self> {
        let mut shards = vec![Self::default(); SHARDS as usize];
        shards[0].lost_until = self.lost_until;
        for (port, callers) in self.ports {
            shards[(port.fingerprint() % SHARDS) as usize].ports.insert(port, callers);
        }
        shards
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(calls: impl IntoIterator<Item = (impl Into<String>, UnixSeconds)>) -> CallerHistory {
        let port = WorkloadPort {
            mesh: "m".into(),
            labels: [].into(),
            section: PortSection::Inbound("80".into()),
            claimed_by: None,
        };
        let mut history = CallerHistory::default();
        calls.into_iter().for_each(|(caller, time)| history.add(port.clone(), caller.into(), time));
        history
    }

    #[test]
    fn only_new_callers_and_much_later_calls_need_a_write() {
        let stored = r#"{"ports": [[{"mesh": "m", "labels": {}, "section": {"inbound": "80"}},
            {"since": 1, "lastCalls": {"spiffe://a": 1, "10.0.0.1": 1}}]]}"#;
        let calls = [("spiffe://a", 3000), ("10.0.0.2", 3000), ("spiffe://a", 4000), ("spiffe://b", 1)];
        let writes = calls.map(|call| record([call]).is_ahead_of(&serde_json::from_str(stored).unwrap()));
        assert_eq!(writes, [false, false, true, true]);
    }

    #[test]
    fn a_full_history_keeps_the_newest_callers_and_notes_the_loss() {
        let mut history = record((0..250).flat_map(|n| [(format!("spiffe://a/{n}"), n), (format!("10.0.0.{n}"), n)]));
        history.shrink_to(2000);
        let json = serde_json::to_string(&history).unwrap();
        assert!(json.len() < 2000 && json.contains("spiffe://a/249") && history.lost_until.is_some(), "{json}");
        assert_eq!(json.matches("10.0.0.").count(), ANONYMOUS_CALLERS_MAX);
        assert!(history.expire(250) && history == CallerHistory::default());
    }
}
