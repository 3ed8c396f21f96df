//! Parses Envoy's `/stats`, and says what its counters mean.
//!
//! The listener, the filters and the cluster of an inbound or outbound have the same name, here called a scope. Counters are
//! always current. Histograms change only when Envoy flushes, so latency is that of the last flush interval.

use std::collections::BTreeMap;
use std::time::Duration;

use xds::names::stat_name;

use super::tally::CallTally;

/// No proxy calls more ports. One that claims so counts as silent, so that it cannot fill the memory.
const SCOPES_MAX: usize = 4096;
/// No identifier is longer. Lines with longer names are skipped.
const SCOPE_LEN_MAX: usize = 768;
/// Envoy has 90 buckets for each power of ten, so this is more than a day. Further buckets are skipped.
const BUCKETS_MAX: usize = 720;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stat {
    Requests,
    Responses,
    Active,
    Resets,
    Status4xx,
    Status5xx,
    GrpcErrors,
    GrpcDenied,
    Denied,
    Connections,
    FailedConnections,
    FailedHandshakes,
    ClusterAttempts,
    ClusterActive,
    ClusterResets,
    /// Statuses of a cluster are those of the last attempt.
    ClusterResponses,
    Cluster403,
    Cluster4xx,
    Cluster5xx,
    ClusterConnections,
    ClusterTlsErrors,
    Retries,
}

/// The text before the scope, the texts after it, and what their sum means.
const COUNTERS: [(&str, &[&str], Stat); 25] = [
    ("http.", &["downstream_rq_total"], Stat::Requests),
    ("http.", &["downstream_rq_completed"], Stat::Responses),
    ("http.", &["downstream_rq_active"], Stat::Active),
    ("http.", &["downstream_rq_rx_reset", "downstream_rq_tx_reset"], Stat::Resets),
    ("http.", &["downstream_rq_4xx"], Stat::Status4xx),
    ("http.", &["downstream_rq_5xx"], Stat::Status5xx),
    ("http.", &["rbac.denied"], Stat::Denied),
    ("", &["rbac.denied"], Stat::Denied),
    ("listener.", &["ssl.fail_verify_san"], Stat::Denied),
    (
        "listener.",
        &["ssl.fail_verify_error", "ssl.fail_verify_no_cert", "ssl.connection_error"],
        Stat::FailedHandshakes,
    ),
    ("tcp.", &["downstream_cx_total"], Stat::Connections),
    ("tcp.", &["downstream_cx_no_route"], Stat::FailedConnections),
    (
        "cluster.",
        &["upstream_cx_connect_attempts_exceeded", "upstream_cx_none_healthy", "upstream_cx_overflow"],
        Stat::FailedConnections,
    ),
    // The codes that OpenTelemetry counts as errors of a server.
    ("cluster.", &["grpc.2", "grpc.4", "grpc.12", "grpc.13", "grpc.14", "grpc.15"], Stat::GrpcErrors),
    ("cluster.", &["grpc.7"], Stat::GrpcDenied),
    ("cluster.", &["upstream_rq_completed"], Stat::ClusterResponses),
    ("cluster.", &["upstream_rq_total"], Stat::ClusterAttempts),
    ("cluster.", &["upstream_rq_active"], Stat::ClusterActive),
    ("cluster.", &["upstream_rq_tx_reset"], Stat::ClusterResets),
    ("cluster.", &["upstream_rq_403"], Stat::Cluster403),
    ("cluster.", &["upstream_rq_4xx"], Stat::Cluster4xx),
    ("cluster.", &["upstream_rq_5xx"], Stat::Cluster5xx),
    ("cluster.", &["upstream_rq_retry"], Stat::Retries),
    ("cluster.", &["upstream_cx_total"], Stat::ClusterConnections),
    ("cluster.", &["ssl.connection_error"], Stat::ClusterTlsErrors),
];

/// The durations of requests at the listener and at the cluster.
const HISTOGRAMS: [(&str, &str); 2] = [("http.", "downstream_rq_time"), ("cluster.", "upstream_rq_time")];

/// Why the statistics of a proxy cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum StatsError {
    /// Every Envoy has `server.uptime`.
    #[error("its answer is not the statistics of an Envoy")]
    Malformed,
    /// It exceeds the limit.
    #[error("it has statistics of more than {SCOPES_MAX} ports")]
    TooLarge,
    /// Its counters began again.
    #[error("it restarted during the measurement")]
    Restarted,
}

#[derive(Debug, Default)]
struct Scope {
    values: BTreeMap<Stat, f64>,
    /// In the order of [`HISTOGRAMS`].
    latency: [BTreeMap<u32, f64>; 2],
}

/// The statistics of a proxy at one time.
#[derive(Debug)]
pub struct StatsReading {
    uptime_s: u64,
    scopes: BTreeMap<String, Scope>,
}

/// What a proxy did per second between two readings. It has no idle scopes.
#[derive(Debug)]
pub struct ProxyActivity(BTreeMap<String, Scope>);

impl StatsReading {
    /// The `filter` for `/stats?usedonly&histogram_buckets=detailed`. Only the second reading needs the latency.
    pub fn filter(with_latency: bool) -> String {
        let counters = COUNTERS.iter().flat_map(|(_, names, _)| names.iter().copied());
        let names: Vec<_> = counters.chain(HISTOGRAMS.iter().filter(|_| with_latency).map(|it| it.1)).collect();
        // Only the name of a cluster has dots, and none after its last `_`. That excludes copies such as `.external.`.
        format!(r"^server\.uptime$|^(\w+\.)?(kri_.*_|self_inbound_dp_)[^.]*\.({})$", names.join("|"))
    }

    /// Parses the text format. Unknown lines are skipped.
    ///
    /// # Errors
    /// [`StatsError::Malformed`] and [`StatsError::TooLarge`].
    pub fn parse(text: &str) -> Result<Self, StatsError> {
        let (mut uptime_s, mut scopes, mut histogram) =
            (None, BTreeMap::<String, Scope>::new(), None::<(String, usize)>);
        for line in text.lines() {
            if let Some(buckets) = line.strip_prefix("  intervals=") {
                if let Some((scope, at)) = histogram.take() {
                    scopes.entry(scope).or_default().latency[at] =
                        buckets.split(", ").take(BUCKETS_MAX).filter_map(bucket).collect();
                }
            } else if let Some(name) = line.strip_suffix(':') {
                histogram = HISTOGRAMS
                    .iter()
                    .enumerate()
                    .find_map(|(at, (start, end))| Some((scope_in(name, start, end)?, at)));
            } else if let Some((name, value)) = line.split_once(": ")
                && let Ok(value) = value.parse::<u64>()
            {
                if name == "server.uptime" {
                    uptime_s = Some(value);
                } else if let Some((scope, stat)) = counter(name) {
                    *scopes.entry(scope).or_default().values.entry(stat).or_default() += value as f64;
                }
            }
            if scopes.len() > SCOPES_MAX {
                return Err(StatsError::TooLarge);
            }
        }
        Ok(Self { uptime_s: uptime_s.ok_or(StatsError::Malformed)?, scopes })
    }

    /// The rates since an earlier reading.
    ///
    /// # Errors
    /// [`StatsError::Restarted`].
    pub fn since(mut self, earlier: &Self, elapsed: Duration) -> Result<ProxyActivity, StatsError> {
        if self.uptime_s < earlier.uptime_s {
            return Err(StatsError::Restarted);
        }
        self.scopes.retain(|name, scope| {
            for (stat, value) in &mut scope.values {
                let before = earlier.scopes.get(name).map_or(0.0, |it| it.get(*stat));
                // A listener or cluster that was removed and added again counts from 0. Gauges can fall at any time.
                let was_reset = *value < before && !matches!(stat, Stat::Active | Stat::ClusterActive);
                *value = (*value - if was_reset { 0.0 } else { before }) / elapsed.as_secs_f64();
            }
            scope.values.values().any(|rate| *rate > 0.0)
        });
        Ok(ProxyActivity(self.scopes))
    }
}

fn scope_in(name: &str, start: &str, end: &str) -> Option<String> {
    let scope = name.strip_prefix(start)?.strip_suffix(end)?.strip_suffix('.')?;
    (scope.len() <= SCOPE_LEN_MAX).then(|| stat_name(scope))
}

fn counter(name: &str) -> Option<(String, Stat)> {
    COUNTERS
        .iter()
        .find_map(|(start, ends, stat)| Some((ends.iter().find_map(|end| scope_in(name, start, end))?, *stat)))
}

/// `lower bound,width:count`.
fn bucket(text: &str) -> Option<(u32, f64)> {
    let (bound, count) = (text.split_once(',')?.0.parse::<f64>().ok()?, text.split_once(':')?.1.parse::<u32>().ok()?);
    // With two digits, as Envoy has them, the sum of all histograms has few buckets too.
    let bound = bound.round() as u32;
    let step = 10_u32.pow(bound.max(10).ilog10() - 1);
    (count > 0).then_some((bound / step * step, count.into()))
}

impl ProxyActivity {
    /// The scopes in which something happened.
    pub(super) fn scopes(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// The calls that arrived at an inbound, or at the filter chain of a zone egress.
    pub(super) fn received(&self, scope: &str, is_http: bool) -> CallTally {
        let scope = self.merged(&[scope]);
        let (denied, handshakes) = (scope.get(Stat::Denied), scope.get(Stat::FailedHandshakes));
        let mut tally = scope.at_listener(is_http);
        // Envoy counts a connection before its handshake, and a request after it.
        tally.requests = tally.requests.map(|requests| requests + handshakes);
        tally.errors += handshakes;
        CallTally { denied, client_errors: (tally.client_errors - denied).max(0.0), ..tally }
    }

    /// The calls to the port with these scopes, and whether they were all routed there from other ports.
    pub(super) fn sent(&self, scopes: &[&str], is_http: bool) -> (CallTally, bool) {
        let scope = self.merged(scopes);
        let is_routed =
            [Stat::Requests, Stat::Responses, Stat::Resets, Stat::Connections].iter().all(|it| scope.get(*it) <= 0.0);
        let mut tally = if is_routed { scope.at_cluster(is_http) } else { scope.at_listener(is_http) };
        if let Some(connections) = tally.connections {
            tally.refused = scope.get(Stat::ClusterTlsErrors).min(connections);
            tally.errors = tally.errors.max(tally.refused);
        } else {
            tally.refused = (scope.get(Stat::Cluster403) + scope.get(Stat::GrpcDenied)).min(tally.client_errors);
            tally.retries = Some(scope.get(Stat::Retries));
        }
        (tally, is_routed)
    }

    fn merged(&self, names: &[&str]) -> Scope {
        let mut sum = Scope::default();
        for scope in names.iter().filter_map(|name| self.0.get(*name)) {
            scope.values.iter().for_each(|(stat, rate)| *sum.values.entry(*stat).or_default() += rate);
            for (all, own) in sum.latency.iter_mut().zip(&scope.latency) {
                own.iter().for_each(|(bound, count)| *all.entry(*bound).or_default() += count);
            }
        }
        sum
    }
}

impl Scope {
    fn get(&self, stat: Stat) -> f64 {
        self.values.get(&stat).copied().unwrap_or_default()
    }

    /// `is_http` is the protocol of the port. A route or an inbound can have another, so it decides only without calls.
    fn at_listener(&self, is_http: bool) -> CallTally {
        let (requests, connections) = (self.get(Stat::Requests), self.get(Stat::Connections));
        if requests <= 0.0 && (connections > 0.0 || !is_http) {
            return self.tcp(connections);
        }
        // A client that gives up gets no status. A stream that is cancelled after its response began is no error.
        let unanswered =
            (requests - self.get(Stat::Responses) - self.get(Stat::Active)).clamp(0.0, self.get(Stat::Resets));
        // Envoy reports its own failures to a gRPC client with the status 200, but counts them as 5xx of the cluster.
        let failed = (self.get(Stat::Status5xx) + self.get(Stat::GrpcErrors)).max(self.get(Stat::Cluster5xx));
        self.http(requests, failed + unanswered, Stat::Status4xx, &self.latency[0])
    }

    fn at_cluster(&self, is_http: bool) -> CallTally {
        if !is_http {
            return self.tcp(self.get(Stat::ClusterConnections).max(self.get(Stat::FailedConnections)));
        }
        let (begun, responses) =
            (self.get(Stat::ClusterAttempts) - self.get(Stat::Retries), self.get(Stat::ClusterResponses));
        let unanswered = (begun - responses - self.get(Stat::ClusterActive)).clamp(0.0, self.get(Stat::ClusterResets));
        let errors = self.get(Stat::Cluster5xx).max(self.get(Stat::GrpcErrors));
        self.http(begun.max(responses), errors + unanswered, Stat::Cluster4xx, &self.latency[1])
    }

    fn http(&self, requests: f64, errors: f64, status_4xx: Stat, latency: &BTreeMap<u32, f64>) -> CallTally {
        let client_errors = self.get(status_4xx) + self.get(Stat::GrpcDenied);
        // A request that failed may have begun before the first reading.
        let requests = Some(requests.max(errors + client_errors));
        CallTally { requests, errors, client_errors, latency: latency.clone(), ..CallTally::default() }
    }

    fn tcp(&self, connections: f64) -> CallTally {
        // Some failures are counted for each attempt to connect.
        let errors = self.get(Stat::FailedConnections).min(connections);
        CallTally { connections: Some(connections), errors, ..CallTally::default() }
    }
}
