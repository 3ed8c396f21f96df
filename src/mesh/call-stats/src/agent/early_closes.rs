//! Finds the clients whose data a permissive port drops.
//!
//! Envoy closes a connection whose FIN arrives while the TLS inspector has it, without reading its data. It logs the same line
//! for a TCP health check, which sends nothing. Only the kernel knows the difference: it counts the sockets that were closed with
//! unread data, but for all processes together. So a client counts if that counter rises beyond its usual rate with nearly all
//! of its connections.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

use crate::report::LossyClient;

/// The event in a line of [`crate::LogFormat::EarlyClose`].
pub(super) const EARLY_CLOSE_EVENT: &str = "ListenerEnd";
/// How often [`EarlyCloses::find_loss`] is called. Envoy writes its lines at least twice as often.
pub const EARLY_CLOSE_INTERVAL_S: u32 = 2;
/// The usual rate is taken from this many intervals.
const INTERVALS: usize = 30;
const CLIENTS_MAX: usize = 256;
/// Fewer connections may meet the sockets of other processes by chance.
const LOST_MIN: u64 = 3;
const LOST_PERCENT_MIN: u64 = 80;

/// The connections that ended in a TLS inspector, by port and client.
#[derive(Debug, Default)]
pub struct EarlyCloses {
    clients: BTreeMap<(u16, IpAddr), CloseCounts>,
    /// The last value of the kernel's counter.
    aborts: Option<u64>,
    /// By how much it rose in the last intervals, beyond the logged connections.
    other_aborts: VecDeque<u64>,
    /// The unusual aborts of the previous interval, whose lines Envoy may not have written by its end.
    unexplained: u64,
}

#[derive(Debug, Default)]
struct CloseCounts {
    /// In the current interval.
    recent: u64,
    all: u64,
    with_data: u64,
}

impl EarlyCloses {
    /// Counts a line without its key and line break, if it is one of a connection that never reached a filter chain.
    pub fn add_line(&mut self, text: &str) {
        let Some(client) = parse(text) else { return };
        if self.clients.len() >= CLIENTS_MAX && !self.clients.contains_key(&client) {
            let Some(idle) = self.clients.iter().find(|(_, counts)| counts.recent == 0).map(|(key, _)| *key) else {
                return;
            };
            self.clients.remove(&idle);
        }
        self.clients.entry(client).or_default().recent += 1;
    }

    /// Ends an interval, and returns a client that has lost data in it. `aborts` is the counter `TCPAbortOnClose` of Linux.
    pub fn find_loss(&mut self, aborts: u64) -> Option<LossyClient> {
        let rise = self.aborts.replace(aborts).map_or(0, |previous| aborts.saturating_sub(previous));
        let closes: u64 = self.clients.values().map(|counts| counts.recent).sum();
        let late = closes.min(self.unexplained);
        if let Some(previous) = self.other_aborts.back_mut() {
            *previous = previous.saturating_sub(late);
        }
        let unusual = rise.saturating_sub(self.find_usual_rise());
        let available = unusual + self.unexplained;
        self.unexplained = unusual.saturating_sub(closes - late);
        if self.other_aborts.len() == INTERVALS {
            self.other_aborts.pop_front();
        }
        self.other_aborts.push_back(rise.saturating_sub(closes - late));
        let mut found = None;
        for ((port, address), counts) in self.clients.iter_mut().filter(|(_, counts)| counts.recent > 0) {
            let recent = std::mem::take(&mut counts.recent);
            let with_data = recent.min(available);
            counts.all += recent;
            counts.with_data += with_data;
            if with_data > 0 && counts.with_data >= LOST_MIN && counts.with_data * 100 >= counts.all * LOST_PERCENT_MIN
            {
                found = Some(LossyClient { port: (*port).into(), address: address.to_string() });
            }
        }
        found
    }

    /// The 90th percentile of the last intervals.
    fn find_usual_rise(&self) -> u64 {
        let mut sorted = Vec::from_iter(self.other_aborts.iter().copied());
        sorted.sort_unstable();
        sorted.get(sorted.len() * 9 / 10).copied().unwrap_or_default()
    }
}

fn parse(text: &str) -> Option<(u16, IpAddr)> {
    let mut fields = text.split('\t');
    let target = fields.next()?;
    fields.nth(1).filter(|event| *event == EARLY_CLOSE_EVENT)?;
    // A socket gets an ID when it becomes a connection of a filter chain.
    fields.next().filter(|id| matches!(*id, "0" | "-"))?;
    Some((target.split(' ').nth(1)?.parse().ok()?, fields.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each interval has a number of lines with this connection ID, and a rise of the counter.
    fn finds_loss(id: u64, intervals: &[(u64, u64)]) -> bool {
        let mut closes = EarlyCloses::default();
        let mut aborts = 1000;
        closes.find_loss(aborts);
        intervals.iter().any(|(lines, rise)| {
            (0..*lines).for_each(|_| closes.add_line(&format!("1 2003 \t\t{EARLY_CLOSE_EVENT}\t{id}\t192.0.2.7")));
            aborts += rise;
            closes.find_loss(aborts).is_some()
        })
    }

    #[test]
    fn lost_data_is_told_from_health_checks() {
        let busy = [(0, 4), (0, 6), (0, 3), (0, 6)];
        let cases = [
            ("a burst", &[(90, 90)][..], true),
            ("lines that come late", &[(0, 50), (50, 0)], true),
            ("a periodic job", &[(1, 1), (0, 0), (1, 1), (0, 0), (1, 1)], true),
            ("a burst on a busy machine", &[&busy[..], &[(90, 95)]].concat(), true),
            ("health checks", &[(5, 0); 10], false),
            ("health checks beside single aborts", &[(1, 0), (1, 0), (1, 1), (1, 0), (1, 1), (1, 0), (1, 1)], false),
            (
                "health checks on a busy machine",
                &[&busy[..], &[(1, 5), (1, 6), (1, 4), (1, 7), (1, 5)]].concat(),
                false,
            ),
        ];
        for (name, intervals, is_loss) in cases {
            assert_eq!(finds_loss(0, intervals), is_loss, "{name}");
        }
        assert!(!finds_loss(7, &[(90, 90)]), "these connections were passed on");
    }
}
