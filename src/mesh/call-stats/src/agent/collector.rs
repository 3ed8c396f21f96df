//! Adds up the lines between two reports.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::connections::{ConnectionSample, OpenConnection, OpenConnections, ProtocolScore};
use super::hosts::{LookupResult, OutsideHosts};
use super::line::{CallLine, Event, GATEWAY_PORT_PREFIX};
use super::outcome::{Outcome, classify_connection, classify_request, describe, has_client_left, read_status};
use super::responses::{OpenResponses, UsualLatency};
use super::routes::RouteTable;
use crate::cause::FailureCause;
use crate::report::{CallSide, FailureSample, TargetCalls};
use crate::tally::CallTally;
use crate::timeline::RETENTION_S;
use crate::timeline::UptimeSeconds;

/// Calls to further endpoints are reported without their address.
const PEERS_MAX: usize = 2000;
/// Clients choose the server name, so calls with further ones are reported without it.
const INBOUND_TARGETS_MAX: usize = 256;
/// The samples of one target and cause in a report.
const SAMPLES_MAX: usize = 2;

/// The calls since the last report, and what is needed to classify further calls. Its size is bounded, whatever the number of
/// calls is.
#[derive(Debug, Default)]
pub struct CallCollector {
    targets: BTreeMap<String, Target>,
    /// The endpoints with calls since the last report.
    peers: usize,
    now: UptimeSeconds,
    responses: OpenResponses,
    connections: OpenConnections,
    hosts: OutsideHosts,
}

#[derive(Debug, Default)]
struct Target {
    side: CallSide,
    peers: BTreeMap<String, CallTally>,
    samples: Vec<FailureSample>,
    last_report: UptimeSeconds,
    routes: RouteTable,
    usual_latency: UsualLatency,
    protocol: ProtocolScore,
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

/// The target of the passthrough's calls to a host.
fn name_outside_target(host: &str) -> String {
    format!("{} {host} ", CallSide::Passthrough as i32)
}

impl CallCollector {
    /// Counts a line of Envoy.
    pub fn add_line(&mut self, now: UptimeSeconds, line: &CallLine<'_>) {
        self.now = now;
        if line.side == CallSide::Passthrough {
            if line.event == Event::ConnectionOpened {
                self.hosts.add_connection(now, line.hosts);
            }
            let asked = line.target.split(' ').nth(1).unwrap_or_default();
            let target = name_outside_target(&self.hosts.name_host(now, asked, line.hosts));
            self.add_event(&CallLine { target: &target, ..*line });
        } else if line.side == CallSide::Inbound && !self.has_room_for_inbound(line.target) {
            self.add_event(&CallLine { target: line.target.trim_end_matches(|it| it != ' '), ..*line });
        } else {
            self.add_event(line);
        }
    }

    fn has_room_for_inbound(&self, target: &str) -> bool {
        self.targets.contains_key(target)
            || self.targets.values().filter(|it| it.side == CallSide::Inbound).count() < INBOUND_TARGETS_MAX
    }

    fn add_event(&mut self, line: &CallLine<'_>) {
        let (earlier, host) = line.hosts.rsplit_once(',').unwrap_or(("", line.hosts));
        match line.event {
            Event::RequestEnded => self.add_request(line, host),
            Event::RequestPending if line.result > Some(0) => {
                let is_stalled = self.responses.add_line(self.now, line);
                self.count(line, host, |tally| {
                    tally.streaming += 1;
                    tally.stalled += u64::from(is_stalled);
                    line.find_long_duration().into_iter().for_each(|millis| tally.add_duration(millis));
                });
            }
            Event::RequestPending => self.count(line, host, |it| it.waiting += 1),
            Event::ConnectFailed => self.count(line, host, |it| it.failed_connects += 1),
            Event::ConnectionOpened => {
                self.add_connection(line, earlier, host);
                if let Some(client) = line.read_progress().client {
                    self.connections.open(client, line.target, host);
                }
            }
            Event::ConnectionEnded => {
                let open = line.read_progress().client.and_then(|client| self.connections.0.remove(&client));
                let is_counted = open.as_ref().is_some_and(|it| it.is_abandoned);
                open.into_iter().for_each(|open| self.add_last_bytes(line, &open));
                match classify_connection(line) {
                    Some(cause) => {
                        if !line.is_connected {
                            self.add_connection(line, earlier, host);
                        }
                        self.add_failure(line, host, cause);
                    }
                    None if line.is_connected && line.result == Some(0) && !is_counted => {
                        self.count(line, host, |it| it.unanswered += 1);
                    }
                    None => {}
                }
            }
        }
    }

    fn add_request(&mut self, line: &CallLine<'_>, host: &str) {
        let outcome = self.classify(line);
        let failure = if let Outcome::Failure(cause) = outcome { Some(cause) } else { None };
        let of_gateway = failure.and_then(|cause| attribute_to_gateway(line, cause));
        let blamed = of_gateway.as_ref().unwrap_or(line);
        let is_of_application = failure.is_none_or(|cause| cause == FailureCause::ApplicationError);
        let status = read_status(line).filter(|_| is_of_application);
        let latency_ms = line.latency_ms.filter(|_| line.mark.is_empty());
        let add_to = |tally: &mut CallTally| {
            tally.requests += 1;
            tally.retries = tally.retries.saturating_add(line.attempts.saturating_sub(1));
            tally.client_errors += u64::from(outcome == Outcome::ClientError);
            tally.cancelled += u64::from(outcome == Outcome::Cancelled);
            status.into_iter().for_each(|status| tally.add_statuses(status, 1));
            latency_ms.into_iter().for_each(|millis| tally.add_latencies(millis, 1));
        };
        // An unchecked request is still a call of the backend.
        let counted = if host.is_empty() { blamed } else { line };
        self.count(counted, host, |tally| {
            add_to(tally);
            line.find_long_duration().into_iter().for_each(|millis| tally.add_duration(millis));
        });
        if let Some(target) = self.targets.get_mut(counted.target) {
            latency_ms.into_iter().for_each(|millis| target.usual_latency.add_response(self.now, millis));
            if matches!(line.side, CallSide::Inbound | CallSide::Egress) || line.target.contains(GATEWAY_PORT_PREFIX) {
                let exists = line.is_connected && !matches!(line.result, Some(400 | 404 | 405));
                target.routes.count(self.now, line, exists, |tally| {
                    add_to(tally);
                    failure.into_iter().for_each(|cause| tally.add_failures(cause, 1));
                });
            }
        }
        match outcome {
            Outcome::Failure(cause) => self.add_failure(blamed, host, cause),
            Outcome::ClientError => self.add_sample(line, host, FailureCause::ClientError),
            Outcome::Success | Outcome::Cancelled => {}
        }
    }

    /// A client that leaves without a response has cancelled its request, unless the response was overdue.
    fn classify(&mut self, line: &CallLine<'_>) -> Outcome {
        let outcome = classify_request(line);
        if outcome == Outcome::Failure(FailureCause::NoResponse)
            && has_client_left(line)
            && let Some(waited_ms) = line.read_progress().duration_ms
            && let Some(target) = self.targets.get_mut(line.target)
            && !target.usual_latency.judge_departure(self.now, waited_ms)
        {
            return Outcome::Cancelled;
        }
        outcome
    }

    fn add_connection(&mut self, line: &CallLine<'_>, earlier_hosts: &str, host: &str) {
        self.count(line, host, |tally| tally.connections += 1);
        for host in earlier_hosts.split_terminator(',') {
            self.count(line, host, |tally| {
                tally.failed_connects += 1;
                tally.retries += 1;
            });
        }
    }

    /// Counts the bytes of an ended connection that no sample has seen.
    fn add_last_bytes(&mut self, line: &CallLine<'_>, open: &OpenConnection) {
        let progress = line.read_progress();
        let rest = CallTally {
            client_bytes: progress.client_bytes.saturating_sub(open.counted.client_bytes),
            server_bytes: progress.server_bytes.saturating_sub(open.counted.server_bytes),
            ..CallTally::default()
        };
        self.count_at(&open.target, line.side, &open.host, |tally| tally.add(&rest));
    }

    fn add_failure(&mut self, line: &CallLine<'_>, host: &str, cause: FailureCause) {
        self.count(line, host, |tally| tally.add_failures(cause, 1));
        self.add_sample(line, host, cause);
    }

    fn add_sample(&mut self, line: &CallLine<'_>, host: &str, cause: FailureCause) {
        self.keep_sample(line.target, cause, || {
            // Parameters of a path can hold a session ID, like its query.
            let path = line.path.split(['?', '#', ';']).next().unwrap_or_default();
            let is_request = line.event == Event::RequestEnded;
            let [method, path] =
                [line.method, path].map(|text| if is_request { text.to_owned() } else { String::new() });
            let status = line.result.filter(|_| is_request).unwrap_or_default() as u32;
            // Envoy describes a denied TCP connection as an invalid certificate.
            let detail = if cause == FailureCause::Denied { String::new() } else { describe(line) };
            FailureSample { cause: cause.into(), address: host.to_owned(), method, path, status, detail }
        });
    }

    fn keep_sample(&mut self, target: &str, cause: FailureCause, build: impl FnOnce() -> FailureSample) {
        if let Some(Target { samples, .. }) = self.targets.get_mut(target)
            && samples.iter().filter(|sample| sample.cause() == cause).count() < SAMPLES_MAX
        {
            samples.push(build().sanitize());
        }
    }

    fn count(&mut self, line: &CallLine<'_>, host: &str, change: impl FnOnce(&mut CallTally)) {
        self.count_at(line.target, line.side, host, change);
    }

    fn count_at(&mut self, target: &str, side: CallSide, host: &str, change: impl FnOnce(&mut CallTally)) {
        if let Some(tally) = self.targets.get_mut(target).and_then(|target| target.peers.get_mut(host)) {
            return change(tally);
        }
        self.peers = self.peers.saturating_add(1);
        let target = self.targets.entry(target.to_owned()).or_default();
        target.side = side;
        // Outside hosts can have any number of addresses, which must leave room for the endpoints of services.
        let peers_max = if side == CallSide::Passthrough { PEERS_MAX / 2 } else { PEERS_MAX };
        change(target.peers.entry(if self.peers > peers_max { "" } else { host }.to_owned()).or_default());
    }

    /// Notes a DNS query of the application. `name` is in lower case, without a final dot.
    pub fn add_lookup(&mut self, now: UptimeSeconds, name: &str, result: &LookupResult) {
        let Some(host) = self.hosts.add_lookup(now, name, result) else { return };
        let target = name_outside_target(&host);
        let cause = FailureCause::NameNotResolved;
        let is_found = matches!(result, LookupResult::Found(_));
        self.count_at(&target, CallSide::Passthrough, "", |tally| {
            tally.connections += 1;
            tally.add_failures(cause, (!is_found).into());
        });
        if is_found {
            return;
        }
        let detail = if *result == LookupResult::NotFound { "the name does not exist" } else { "the resolver fails" };
        self.keep_sample(&target, cause, || FailureSample {
            cause: cause.into(),
            address: name.to_owned(),
            detail: detail.to_owned(),
            ..FailureSample::default()
        });
    }

    /// Notes a failed attempt of `kuma-dp` itself to connect to an instance. It counts in [`CallTally::failed_connects`] of the passthrough,
    /// unless no call has ever reached the instance: a single call to a port behind a firewall must not become a lasting outage.
    pub fn add_unreachable(&mut self, now: UptimeSeconds, instance: SocketAddr) {
        if !self.hosts.has_connected(instance) {
            return;
        }
        let address = instance.to_string();
        let target = name_outside_target(&self.hosts.name_host(now, "", &address));
        self.count_at(&target, CallSide::Passthrough, &address, |tally| tally.failed_connects += 1);
    }

    /// Whether [`Self::sample_connections`] has work.
    pub fn has_open_connections(&self) -> bool {
        !self.connections.0.is_empty()
    }

    /// Counts the open TCP connections. Call it once in [`crate::PENDING_INTERVAL_S`]. `find_sample` gets the address of a client.
    pub fn sample_connections(&mut self, find_sample: impl Fn(SocketAddr) -> Option<ConnectionSample>) {
        let mut connections = std::mem::take(&mut self.connections);
        for (client, open) in &mut connections.0 {
            let Some(target) = self.targets.get_mut(&open.target) else { continue };
            let added = open.update(find_sample(*client), &mut target.protocol);
            let side = target.side;
            self.count_at(&open.target, side, &open.host, |tally| tally.add(&added));
        }
        self.connections = connections;
    }

    /// Whether there is nothing to report.
    pub fn is_empty(&self) -> bool {
        self.peers == 0
    }

    /// Removes the calls, for a report.
    pub fn take_calls(&mut self, now: UptimeSeconds) -> Vec<TargetCalls> {
        self.peers = 0;
        self.targets.retain(|_, target| !target.peers.is_empty() || now < target.last_report + RETENTION_S);
        let used = self.targets.iter_mut().filter(|(_, target)| !target.peers.is_empty());
        used.map(|(name, target)| target.take_calls(now, name)).collect()
    }
}

impl Target {
    fn take_calls(&mut self, now: UptimeSeconds, name: &str) -> TargetCalls {
        self.last_report = now;
        let mut names = name.split(' ').skip(1);
        let port = names.next().unwrap_or_default();
        let backend = names.next().filter(|cluster| ![port, "-"].contains(cluster)).unwrap_or_default();
        let peers = std::mem::take(&mut self.peers).into_iter().map(|(address, tally)| (address.parse().ok(), tally));
        let mut calls = TargetCalls::new(self.side, port.to_owned(), peers, &std::mem::take(&mut self.samples));
        backend.clone_into(&mut calls.backend);
        self.routes.take(now).for_each(|(route, tally)| calls.add_route(route, &tally));
        calls
    }
}
