//! Remembers the callers that a proxy has accepted. Times are seconds of a monotonic clock.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::line::{CallLine, Event};
use crate::caller_history::has_identity;
use crate::report::{CallSide, ReportedCaller};
use crate::timeline::UptimeSeconds;

/// A known caller is reported at most this often.
const REFRESH_S: u32 = 60;
/// The same for a caller without mTLS. An operator waits for these calls to end before turning on strict mTLS.
const PLAINTEXT_REFRESH_S: u32 = 15;
/// Each new stream gets the callers of this time again, because a replica can fail before it stores them.
const REPEAT_S: u32 = 24 * 3600;
/// Limits for each port.
const IDENTITIES_MAX: usize = 5000;
const ADDRESSES_MAX: usize = 20;
/// Further callers follow in the next report.
const REPORTED_MAX: usize = 500;

/// The callers of a proxy. Unlike counts, they are kept while it has no control plane.
#[derive(Debug, Default)]
pub struct CallerLog {
    /// By port, the callers without an identity and those with one.
    ports: BTreeMap<String, [BTreeMap<String, Activity>; 2]>,
    has_dropped: bool,
}

#[derive(Debug, Default)]
struct Activity {
    last_call: UptimeSeconds,
    open_connections: u32,
    /// The shortest time between two reports of this caller.
    refresh_s: u32,
    /// When the caller was last reported on the current stream.
    reported: Option<UptimeSeconds>,
}

impl Activity {
    fn find_due_time(&self) -> Option<UptimeSeconds> {
        let Some(reported) = self.reported else { return Some(0) };
        (self.open_connections > 0 || self.last_call > reported).then_some(reported + self.refresh_s)
    }
}

impl CallerLog {
    /// Notes the caller in a line of Envoy, if its call got past the permissions.
    pub fn add_line(&mut self, now: UptimeSeconds, line: &CallLine<'_>) {
        let caller = line.caller;
        let is_identity = has_identity(line.caller);
        if !is_accepted(line) || !is_identity && caller.parse::<IpAddr>().is_err() {
            return;
        }
        let port = line.target.split(' ').nth(1).unwrap_or_default();
        let callers = &mut self.ports.entry(port.to_owned()).or_default()[usize::from(is_identity)];
        if callers.len() >= if is_identity { IDENTITIES_MAX } else { ADDRESSES_MAX } && !callers.contains_key(caller) {
            self.has_dropped |= is_identity;
            return;
        }
        let refresh_s = if is_identity { REFRESH_S } else { PLAINTEXT_REFRESH_S };
        let Activity { last_call, open_connections, .. } =
            callers.entry(caller.to_owned()).or_insert(Activity { refresh_s, ..Activity::default() });
        *last_call = now;
        match line.event {
            Event::ConnectionOpened => *open_connections += 1,
            Event::ConnectionEnded => *open_connections = open_connections.saturating_sub(1),
            Event::RequestEnded | Event::RequestPending | Event::ConnectFailed => {}
        }
    }

    /// When there is something to report, even without further calls.
    pub fn find_due_time(&self) -> Option<UptimeSeconds> {
        self.ports.values().flatten().flat_map(BTreeMap::values).filter_map(Activity::find_due_time).min()
    }

    /// The callers that are due, and whether any were dropped since the last report.
    pub fn take_due(&mut self, now: UptimeSeconds) -> (Vec<ReportedCaller>, bool) {
        let mut due = Vec::new();
        for (port, lists) in &mut self.ports {
            for callers in lists.iter_mut() {
                callers
                    .retain(|_, it| it.find_due_time().is_some() || it.reported.is_some_and(|at| now < at + REPEAT_S));
            }
            let callers = lists.iter_mut().flatten().filter(|(_, it)| it.find_due_time().is_some_and(|at| at <= now));
            for (caller, activity) in callers.take(REPORTED_MAX - due.len()) {
                activity.reported = Some(now);
                let age_s = if activity.open_connections > 0 { 0 } else { now.saturating_sub(activity.last_call) };
                due.push(ReportedCaller { port: port.clone(), caller: caller.clone(), age_s });
            }
        }
        (due, std::mem::take(&mut self.has_dropped))
    }

    /// Makes all callers due, for the next stream.
    pub fn repeat_all(&mut self) {
        self.ports.values_mut().flatten().flat_map(BTreeMap::values_mut).for_each(|it| it.reported = None);
    }
}

/// It reads only fields that precede those which a peer can influence.
fn is_accepted(line: &CallLine<'_>) -> bool {
    let is_application_down = line.event == Event::RequestEnded && line.flags.contains("UF");
    matches!(line.side, CallSide::Inbound | CallSide::Egress) && (line.is_connected || is_application_down)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(log: &mut CallerLog, now: UptimeSeconds) -> Vec<String> {
        log.take_due(now).0.iter().map(|it| format!("{} {}", it.caller, it.age_s)).collect()
    }

    #[test]
    fn only_accepted_callers_count() {
        for (line, expected) in [
            ("1 80 ;;DownstreamEnd;7;-;via_upstream;200;-;3;;GET;;/;spiffe://a/web", "spiffe://a/web 0"),
            ("1 80 ;;DownstreamEnd;7;-;via_upstream;200;-;3;;GET;;/;spiffe://a/forged;10.0.0.1", "10.0.0.1 0"),
            ("1 80 ;;DownstreamEnd;0;-;rbac_access_denied;403;-;-;;GET;;/;spiffe://a/web", ""),
            ("1 80 ;;TcpConnectionEnd;0;-;TLS_error;spiffe://a/web", ""),
            ("0 a a;;DownstreamEnd;7;-;via_upstream;200;-;3;1;GET;;/;spiffe://a/forged", ""),
        ] {
            let mut log = CallerLog::default();
            log.add_line(0, &CallLine::parse(&line.replace(';', "\t")).unwrap());
            assert_eq!(take(&mut log, 0).concat(), expected, "{line}");
        }
    }

    #[test]
    fn a_connection_counts_while_it_is_open_and_a_new_stream_gets_it_again() {
        let mut log = CallerLog::default();
        log.add_line(0, &CallLine::parse("1 80 \t\tTcpUpstreamConnected\t7\t-\t-\tspiffe://a/web").unwrap());
        assert_eq!((take(&mut log, 0).len(), take(&mut log, 1).len(), log.find_due_time()), (1, 0, Some(REFRESH_S)));
        assert_eq!(take(&mut log, 9_000_000), ["spiffe://a/web 0"]);
        log.add_line(9_000_010, &CallLine::parse("1 80 \t\tTcpConnectionEnd\t7\t-\t-\tspiffe://a/web").unwrap());
        assert_eq!(take(&mut log, 9_000_060), ["spiffe://a/web 50"]);
        assert_eq!(log.find_due_time(), None);
        log.repeat_all();
        assert_eq!(take(&mut log, 9_900_010), ["spiffe://a/web 900000"]);
    }
}
