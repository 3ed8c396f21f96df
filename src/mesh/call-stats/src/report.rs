//! The messages between `kuma-dp` and a replica. They travel on the xDS stream of the proxy, which says whose calls they are.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use prost::Message;
use serde::{Deserialize, Serialize};

use crate::cause::FailureCause;
use crate::packed::{push_item, take_item};
use crate::tally::CallTally;

/// Every proxy with calls reports at least this often.
pub const REPORT_INTERVAL_MAX_S: u32 = 15;
/// The longest text in a sample, in bytes.
pub(crate) const TEXT_LEN_MAX: usize = 200;

/// A delta xDS request or response that has none of Envoy's fields. Envoy never sees it.
#[derive(Clone, PartialEq, Message)]
pub struct ReportEnvelope {
    #[prost(message, optional, tag = "1001")]
    pub report: Option<CallReport>,
    #[prost(message, optional, tag = "1002")]
    pub request: Option<ReportRequest>,
}

/// Asks a proxy for reports. Without it a proxy sends none, so other control planes get nothing that they do not know.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct ReportRequest {
    /// The shortest time between two reports.
    #[prost(uint32, tag = "1")]
    pub interval_s: u32,
    /// Identifies the table of this replica until it restarts.
    #[prost(uint32, tag = "2")]
    pub table: u32,
}

impl ReportRequest {
    /// `None` if the message is for Envoy.
    pub fn from_response(message: &[u8]) -> Option<Self> {
        const LEN_MAX: usize = 128;
        ReportEnvelope::decode(Some(message).filter(|message| message.len() <= LEN_MAX)?).ok()?.request
    }
}

/// The calls of a proxy since its last report.
#[derive(Clone, PartialEq, Message)]
pub struct CallReport {
    #[prost(message, repeated, tag = "1")]
    pub targets: Vec<TargetCalls>,
    /// The table that got the previous report, if that was another one.
    #[prost(uint32, optional, tag = "2")]
    pub previous_table: Option<u32>,
    /// Whether calls were discarded, because the proxy had no control plane.
    #[prost(bool, tag = "3")]
    pub has_gap: bool,
    /// Whether the proxy was told to stop. So the end of its stream is no failure.
    #[prost(bool, tag = "4")]
    pub is_stopping: bool,
    /// The callers that the proxy has accepted, as far as this stream does not know their last calls.
    #[prost(message, repeated, tag = "5")]
    pub callers: Vec<ReportedCaller>,
    /// Whether the proxy had no room for a caller.
    #[prost(bool, tag = "6")]
    pub has_dropped_callers: bool,
    /// Whether the proxy was so short of memory that it has reset streams or refused clients.
    #[prost(bool, tag = "7")]
    pub was_overloaded: bool,
    /// A client whose data a permissive port has dropped.
    #[prost(message, optional, tag = "8")]
    pub lossy_client: Option<LossyClient>,
    #[prost(message, repeated, tag = "9")]
    pub notices: Vec<ProxyNotice>,
}

/// A problem that only the proxy sees. It repeats the notice while the problem lasts.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
pub struct ProxyNotice {
    #[prost(enumeration = "NoticeKind", tag = "1")]
    pub kind: i32,
    /// A proxy has one notice for each kind and subject.
    #[prost(string, tag = "2")]
    pub subject: String,
    #[prost(string, tag = "3")]
    pub detail: String,
}

/// The problem in a [`ProxyNotice`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
pub enum NoticeKind {
    /// The subject says what is dropped for which receiver, and the detail why.
    TelemetryLoss = 0,
    /// No endpoint of the cluster in the subject passes its health check.
    FailedHealthChecks = 1,
}

impl ProxyNotice {
    /// Further subjects of one proxy are left out.
    pub const COUNT_MAX: usize = 32;

    /// A notice with short texts that are safe to print.
    pub fn new(kind: NoticeKind, subject: &str, detail: &str) -> Self {
        Self { kind: kind.into(), subject: sanitize(subject), detail: sanitize(detail) }
    }

    pub fn has_same_subject(&self, other: &Self) -> bool {
        (self.kind, &self.subject) == (other.kind, &other.subject)
    }
}

/// A client without a sidecar that closes its connections before Envoy has read their data.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LossyClient {
    /// The port that it calls.
    #[prost(uint32, tag = "1")]
    pub port: u32,
    /// Its IP address.
    #[prost(string, tag = "2")]
    pub address: String,
}

/// A caller that an inbound or a zone egress has accepted.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ReportedCaller {
    /// As in [`TargetCalls`], or [`crate::OTHER_PORTS`].
    #[prost(string, tag = "1")]
    pub port: String,
    /// Its SPIFFE ID, or without one its IP address.
    #[prost(string, tag = "2")]
    pub caller: String,
    /// The time since its last call; 0 while it has an open connection.
    #[prost(uint32, tag = "3")]
    pub age_s: u32,
}

/// What a proxy is in a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
pub enum CallSide {
    /// It calls a service.
    Outbound = 0,
    /// It passes the call to its application.
    Inbound = 1,
    /// It passes the call to an external service.
    Egress = 2,
    /// It calls an address that is no service.
    Passthrough = 3,
}

/// The calls through one listener to one cluster.
#[derive(Clone, PartialEq, Message)]
pub struct TargetCalls {
    #[prost(enumeration = "CallSide", tag = "1")]
    pub side: i32,
    /// The identifier of the called port. For an inbound it is the port number, and for the passthrough the name or IP address
    /// of the host, or empty for all further hosts.
    #[prost(string, tag = "2")]
    pub port: String,
    /// The identifier of the port that a route chose instead. At an inbound, the TLS server name of the calls. Otherwise empty.
    #[prost(string, tag = "3")]
    pub backend: String,
    /// A packed tally.
    #[prost(bytes = "vec", tag = "6")]
    pub(crate) total: Vec<u8>,
    /// Two items for each endpoint: its IP address and port in network byte order, and the packed tally of the calls whose
    /// last attempt went to it.
    #[prost(bytes = "vec", tag = "7")]
    pub(crate) endpoints: Vec<u8>,
    /// An item for each of a few calls that failed. A busy replica decodes few of them.
    #[prost(bytes = "vec", tag = "8")]
    samples: Vec<u8>,
    /// Two items for each route: its method and path pattern, and a packed tally. Only servers and gateways report routes.
    #[prost(bytes = "vec", tag = "9")]
    routes: Vec<u8>,
}

impl TargetCalls {
    /// `calls` has no address for those that went to no endpoint, or to one of too many.
    pub fn new(
        side: CallSide,
        port: String,
        calls: impl IntoIterator<Item = (Option<SocketAddr>, CallTally)>,
        samples: &[FailureSample],
    ) -> Self {
        let mut target = Self { side: side.into(), port, ..Self::default() };
        let mut total = CallTally::default();
        for (address, tally) in calls {
            total.add(&tally);
            if let Some(address) = address {
                push_item(&mut target.endpoints, &pack_address(address));
                push_item(&mut target.endpoints, &tally.pack());
            }
        }
        samples.iter().for_each(|sample| push_item(&mut target.samples, &sample.encode_to_vec()));
        Self { total: total.pack(), ..target }
    }

    /// All its calls.
    pub fn read_total(&self) -> CallTally {
        CallTally::unpack(&self.total)
    }

    /// Separates the calls of the passthrough to the addresses for which `find_instance` returns something. The other calls lose their
    /// addresses, and are `None` if there are none.
    ///
    /// The attempts of [`crate::CallCollector::add_unreachable`] become failed calls at these instances. At other addresses they are
    /// dropped, because no application may be calling any more.
    pub fn split_passthrough<T>(
        &self,
        mut find_instance: impl FnMut(SocketAddr) -> Option<T>,
    ) -> (Vec<(T, Self)>, Option<Self>) {
        let mut samples = Vec::from_iter(self.read_samples());
        let mut rest = CallTally { failed_connects: 0, ..self.read_total() };
        let mut parts = Vec::new();
        for (address, mut tally) in sum_endpoints(std::iter::once(&self.endpoints[..])) {
            let Some(instance) = find_instance(address) else { continue };
            rest.subtract(&tally);
            let attempts = std::mem::take(&mut tally.failed_connects);
            tally.connections = tally.connections.saturating_add(attempts);
            tally.add_failures(FailureCause::NoConnection, attempts);
            let own = Vec::from_iter(samples.extract_if(.., |sample| sample.address.parse() == Ok(address)));
            parts.push((instance, Self::new(self.side(), self.port.clone(), [(Some(address), tally)], &own)));
        }
        let has_calls = rest.counters().iter().any(|count| *count > 0) || rest.failed(|_| true) > 0.0;
        (parts, has_calls.then(|| Self::new(self.side(), self.port.clone(), [(None, rest)], &samples)))
    }

    /// Adds the requests of one route, such as `GET /orders/*`. They are a part of the total.
    pub fn add_route(&mut self, route: &str, tally: &CallTally) {
        push_item(&mut self.routes, route.as_bytes());
        push_item(&mut self.routes, &tally.pack());
    }

    /// Skips the routes that are not safe to print.
    pub(crate) fn read_routes(&self) -> impl Iterator<Item = (&str, CallTally)> {
        let mut rest = &self.routes[..];
        let items = std::iter::from_fn(move || Some((take_item(&mut rest)?, take_item(&mut rest)?)));
        items.filter_map(|(route, tally)| {
            let route =
                str::from_utf8(route).ok().filter(|it| it.len() <= TEXT_LEN_MAX && it.chars().all(is_printable))?;
            Some((route, CallTally::unpack(tally)))
        })
    }

    pub(crate) fn read_samples(&self) -> impl Iterator<Item = FailureSample> {
        let mut rest = &self.samples[..];
        std::iter::from_fn(move || FailureSample::decode(take_item(&mut rest)?).ok())
    }
}

fn is_printable(letter: char) -> bool {
    letter.is_ascii_graphic() || letter == ' '
}

fn sanitize(text: &str) -> String {
    text.chars().take(TEXT_LEN_MAX).map(|letter| if is_printable(letter) { letter } else { '_' }).collect()
}

/// Adds up the `endpoints` of several reports.
pub(crate) fn sum_endpoints<'a>(lists: impl Iterator<Item = &'a [u8]>) -> BTreeMap<SocketAddr, CallTally> {
    let mut sums = BTreeMap::<_, CallTally>::new();
    for mut list in lists {
        while let Some(address) = take_item(&mut list).and_then(unpack_address)
            && let Some(tally) = take_item(&mut list)
        {
            sums.entry(address).or_default().add_packed(tally);
        }
    }
    sums
}

fn pack_address(address: SocketAddr) -> Vec<u8> {
    let port = address.port().to_be_bytes();
    match address.ip() {
        IpAddr::V4(ip) => [&ip.octets()[..], &port].concat(),
        IpAddr::V6(ip) => [&ip.octets()[..], &port].concat(),
    }
}

fn unpack_address(packed: &[u8]) -> Option<SocketAddr> {
    let (ip, port) = packed.split_last_chunk()?;
    let ip = <[u8; 4]>::try_from(ip).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(ip).map(IpAddr::from));
    Some(SocketAddr::new(ip.ok()?, u16::from_be_bytes(*port)))
}

/// A call that failed. It has no query, headers or body.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
pub struct FailureSample {
    #[prost(enumeration = "FailureCause", tag = "1")]
    pub cause: i32,
    /// The endpoint, as `IP:port`; may be empty.
    #[prost(string, tag = "2")]
    pub address: String,
    /// Empty for TCP.
    #[prost(string, tag = "3")]
    pub method: String,
    #[prost(string, tag = "4")]
    pub path: String,
    /// The HTTP status; 0 if there was none.
    #[prost(uint32, tag = "5")]
    pub status: u32,
    /// What Envoy says about it.
    #[prost(string, tag = "6")]
    pub detail: String,
}

impl FailureSample {
    /// The same with short texts that are safe to print.
    #[must_use]
    pub fn sanitize(&self) -> Self {
        let [address, method, path, detail] =
            [&self.address, &self.method, &self.path, &self.detail].map(|text| sanitize(text));
        Self { cause: self.cause().into(), address, method, path, status: self.status, detail }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_gives_each_call_and_sample_to_one_part() {
        let [instance, outside] = [1, 2].map(|host| SocketAddr::from(([10, 0, 0, host], 80)));
        let tally = |connections| CallTally { connections, ..CallTally::default() };
        let sample = FailureSample { address: instance.to_string(), ..FailureSample::default() };
        let calls = [(Some(instance), tally(1)), (Some(outside), tally(2)), (None, tally(4))];
        let describe =
            |it: &TargetCalls| (it.read_total().connections, it.read_samples().count(), it.endpoints.is_empty());
        for (count, expected_rest) in [(1, None), (3, Some((6, 0, true)))] {
            let all = TargetCalls::new(
                CallSide::Passthrough,
                String::new(),
                calls[..count].to_vec(),
                std::slice::from_ref(&sample),
            );
            let (parts, rest) = all.split_passthrough(|address| (address == instance).then_some(()));
            assert_eq!(Vec::from_iter(parts.iter().map(|((), part)| describe(part))), [(1, 1, false)]);
            assert_eq!(rest.as_ref().map(describe), expected_rest);
        }
    }

    #[test]
    fn an_attempt_of_the_proxy_is_a_failed_call_only_at_an_instance() {
        let attempt = [("10.0.0.1:80".parse().ok(), CallTally { failed_connects: 1, ..CallTally::default() })];
        let all = TargetCalls::new(CallSide::Passthrough, String::new(), attempt, &[]);
        let (parts, rest) = all.split_passthrough(|_| Some(()));
        let total = parts[0].1.read_total();
        assert_eq!((total.connections, total.main_cause(|_| true), rest), (1, Some(FailureCause::NoConnection), None));
        assert_eq!(all.split_passthrough(|_| None::<()>), (Vec::new(), None));
    }
}
