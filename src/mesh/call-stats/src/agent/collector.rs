//! Adds up the lines between two reports.

use std::collections::BTreeMap;

use super::line::{CallLine, Event, GATEWAY_PORT_PREFIX};
use super::outcome::{Outcome, classify_connection, classify_request, describe};
use crate::cause::FailureCause;
use crate::report::{CallSide, FailureSample, TargetCalls};
use crate::tally::CallTally;

/// Calls to further endpoints are reported without their address.
const PEERS_MAX: usize = 2000;
/// The samples of one target and cause in a report.
const SAMPLES_MAX: usize = 2;

/// The calls since the last report. Its size depends on the configuration of the proxy, and not on the number of calls.
#[derive(Debug, Default)]
pub struct CallCollector {
    targets: BTreeMap<String, Target>,
    peers: usize,
}

#[derive(Debug, Default)]
struct Target {
    side: CallSide,
    peers: BTreeMap<String, CallTally>,
    samples: Vec<FailureSample>,
}

/// The line without its backend, if a gateway itself or its authorization service has caused the failure.
fn attribute_to_gateway<'a>(line: &CallLine<'a>, cause: FailureCause) -> Option<CallLine<'a>> {
    use FailureCause::{
        AuthorizationSkipped, AuthorizationUnavailable, Denied, NoResponse, NoRoute, ProxyError, RateLimit, Timeout,
        WrongProtocol,
    };
    let is_own = match cause {
        AuthorizationSkipped => true,
        AuthorizationUnavailable | Denied | NoResponse | NoRoute | ProxyError | RateLimit | Timeout | WrongProtocol => {
            line.hosts.is_empty()
        }
        _ => false,
    };
    let (target, _cluster) = line.target.rsplit_once(' ')?;
    (is_own && target.contains(GATEWAY_PORT_PREFIX)).then_some(CallLine { target, ..*line })
}

impl CallCollector {
    /// Counts a line of Envoy.
    pub fn add_line(&mut self, line: &CallLine<'_>) {
        let (earlier, host) = line.hosts.rsplit_once(',').unwrap_or(("", line.hosts));
        match line.event {
            Event::RequestEnded => self.add_request(line, host),
            Event::RequestPending if line.result > Some(0) => self.count(line, host, |it| it.streaming += 1),
            Event::RequestPending => self.count(line, host, |it| it.waiting += 1),
            Event::ConnectFailed => self.count(line, host, |it| it.failed_connects += 1),
            Event::ConnectionOpened => self.add_connection(line, earlier, host),
            Event::ConnectionEnded => match classify_connection(line) {
                Some(cause) => {
                    if !line.is_connected {
                        self.add_connection(line, earlier, host);
                    }
                    self.add_failure(line, host, cause);
                }
                None if line.is_connected && line.result == Some(0) => self.count(line, host, |it| it.unanswered += 1),
                None => {}
            },
        }
    }

    fn add_request(&mut self, line: &CallLine<'_>, host: &str) {
        let outcome = classify_request(line);
        let of_gateway = if let Outcome::Failure(cause) = outcome { attribute_to_gateway(line, cause) } else { None };
        let blamed = of_gateway.as_ref().unwrap_or(line);
        // An unchecked request is still a call of the backend.
        self.count(if host.is_empty() { blamed } else { line }, host, |tally| {
            tally.requests += 1;
            tally.retries = tally.retries.saturating_add(line.attempts.saturating_sub(1));
            tally.client_errors += u64::from(outcome == Outcome::ClientError);
            if let Some(millis) = line.latency_ms.filter(|_| line.mark.is_empty()) {
                tally.add_latencies(millis, 1);
            }
        });
        if let Outcome::Failure(cause) = outcome {
            self.add_failure(blamed, host, cause);
        }
    }

    fn add_connection(&mut self, line: &CallLine<'_>, earlier_hosts: &str, host: &str) {
        self.count(line, host, |tally| tally.connections += 1);
        for host in earlier_hosts.split_terminator(',') {
            self.count(line, host, |tally| {
                (tally.failed_connects, tally.retries) = (tally.failed_connects + 1, tally.retries + 1)
            });
        }
    }

    fn add_failure(&mut self, line: &CallLine<'_>, host: &str, cause: FailureCause) {
        self.count(line, host, |tally| tally.add_failures(cause, 1));
        if let Some(Target { samples, .. }) = self.targets.get_mut(line.target)
            && samples.iter().filter(|sample| sample.cause() == cause).count() < SAMPLES_MAX
        {
            // Parameters of a path can hold a session ID, like its query.
            let path = line.path.split(['?', '#', ';']).next().unwrap_or_default();
            let [address, method, path] = [host, line.method, path].map(str::to_owned);
            let status = line.result.filter(|_| line.event == Event::RequestEnded).unwrap_or_default() as u32;
            // Envoy describes a denied TCP connection as an invalid certificate.
            let detail = if cause == FailureCause::Denied { String::new() } else { describe(line) };
            samples.push(FailureSample { cause: cause.into(), address, method, path, status, detail }.sanitize());
        }
    }

    fn count(&mut self, line: &CallLine<'_>, host: &str, change: impl FnOnce(&mut CallTally)) {
        // The passthrough reaches any number of addresses. Its samples name those that fail.
        let host = if line.side == CallSide::Passthrough { "" } else { host };
        if let Some(tally) = self.targets.get_mut(line.target).and_then(|target| target.peers.get_mut(host)) {
            return change(tally);
        }
        self.peers = self.peers.saturating_add(1);
        let target = self.targets.entry(line.target.to_owned()).or_default();
        target.side = line.side;
        change(target.peers.entry(if self.peers > PEERS_MAX { "" } else { host }.to_owned()).or_default());
    }

    pub fn is_empty(&self) -> bool {
        self.targets.is_empty()
    }

    /// The calls, for a report.
    pub fn finish(self) -> Vec<TargetCalls> {
        let targets = self.targets.into_iter().map(|(name, Target { side, peers, samples })| {
            let mut names = name.split(' ').skip(1);
            let port = names.next().unwrap_or_default();
            let backend = names.next().filter(|cluster| ![port, "-"].contains(cluster)).unwrap_or_default();
            let calls = peers.into_iter().map(|(address, tally)| (address.parse().ok(), tally));
            let mut target = TargetCalls::new(side, port.to_owned(), calls, &samples);
            backend.clone_into(&mut target.backend);
            target
        });
        targets.collect()
    }
}
