//! Compares new timeouts and limits with the durations, rates and open connections that proxies have measured. Open connections
//! and streams keep their settings, so a stage of a rollout may never show these failures.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::{AffectedCaller, BrokenCalls, Excerpt};
use call_stats::{CallTally, PENDING_INTERVAL_S, PortSnapshot, ReportedPort, SeriesSubject};
use model::kinds::duration::GoDuration;
use model::kinds::mesh_circuit_breaker::CircuitBreakerConf;
use model::kinds::mesh_rate_limit::{Rate, RateLimitConf};
use model::kinds::mesh_retry::RetryConf;
use model::kinds::mesh_timeout::TimeoutConf;
use model::registry::{MESH_CIRCUIT_BREAKER, MESH_RATE_LIMIT, MESH_RETRY, MESH_TIMEOUT};
use model::{Change, Kind, Kri};
use policy::{Rules, Shadow};
use serde::de::DeserializeOwned;
use xds::MeshView;
use xds::view::{DataplaneEntry, Destination, Port};

use crate::callers::workload;
use crate::explain::describe_port;
use crate::explain::server::instances;

/// The kinds whose changes are compared with measurements.
pub const LIMITING_KINDS: [Kind; 4] = [MESH_CIRCUIT_BREAKER, MESH_RATE_LIMIT, MESH_RETRY, MESH_TIMEOUT];

/// A timeout is meant to end the slowest calls. It breaks calls if it ends at least this share of them, and this number.
const SLOW_SHARE_MIN: f64 = 0.01;
const SLOW_CALLS_MIN: u64 = 3;
/// Rates and connections are estimates, which must exceed a limit by this factor.
const MARGIN: f64 = 1.1;
/// The request timeout of a caller without a policy.
const DEFAULT_REQUEST_TIMEOUT: GoDuration = GoDuration::from_secs(15);

/// The sums of the calls in a zone, with their callers.
#[derive(Debug, Default)]
pub struct MeasuredTraffic {
    /// The sums of the last hour.
    pub hour: Vec<PortSnapshot>,
    /// The sums of shorter windows, each with its length in seconds.
    pub recent: Vec<(u32, Vec<PortSnapshot>)>,
}

/// The limits for the calls to one port at one proxy. Infinity stands for none.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Limits {
    request_ms: f64,
    stream_ms: f64,
    attempt_ms: f64,
    connections: f64,
    open_requests: f64,
    requests_per_second: f64,
    connections_per_second: f64,
}

/// Where a proxy applies limits.
#[derive(Clone, Copy)]
enum Side<'a> {
    Outbound(&'a Kri),
    /// With the number of the inbound.
    Inbound(u32),
}

/// The calls of one workload to a port, or all calls that the port has received.
struct Measurement {
    hour: CallTally,
    /// With the length of each window in seconds.
    recent: Vec<(u32, CallTally)>,
    /// The number of proxies that share them.
    proxies: usize,
}

/// The services whose calls can get other limits, as traffic reports name them; `None` for all.
pub fn list_limited_services(views: [&MeshView; 2], changes: &[Change]) -> Option<BTreeSet<String>> {
    let keys = Vec::from_iter(changes.iter().map(|it| &it.key).filter(|key| MeshView::holds(views[0].mesh(), key)));
    if !keys.iter().all(|key| LIMITING_KINDS.contains(&key.kind)) {
        return None;
    }
    let [before, after] = views.map(|view| view.find_policy_destinations(&keys));
    Some(before?.union(&after?).map(|kri| kri.with_section("").to_string()).collect())
}

/// The calls that work in the first view, and exceed a limit of the second.
pub fn list_exceeded_limits(views: [&MeshView; 2], traffic: &MeasuredTraffic) -> Vec<BrokenCalls> {
    let mut workloads = BTreeMap::<_, Vec<_>>::new();
    views[0].dataplanes().for_each(|entry| workloads.entry(workload(entry)).or_default().push(&**entry));
    let recent = Vec::from_iter(traffic.recent.iter().map(|(seconds, ports)| (*seconds, sum_calls(ports))));
    let hour = sum_calls(&traffic.hour);
    let mut broken = Vec::new();
    let mut rules = BTreeMap::new();
    for (key @ (reported, caller), tally) in &hour {
        let Some((service, port)) = find_port(views[0], reported) else { continue };
        let kri = service.port_kri(port);
        let proxies = match caller {
            Some(caller) => {
                Vec::from_iter(workloads.get(*caller).into_iter().flatten().map(|it| (*it, Side::Outbound(&kri))))
            }
            None => list_servers(views[0], service, port),
        };
        let Some(&(entry, side)) = proxies.first() else { continue };
        let own = rules.entry(entry.name()).or_insert_with(|| views.map(|view| match_rules(view, entry)));
        let limits = own.each_ref().map(|rules| Limits::read(rules, entry, side));
        if limits[0] == limits[1] {
            continue;
        }
        let recent = recent.iter().filter_map(|(seconds, sums)| Some((*seconds, sums.get(key)?.clone())));
        let measurement = Measurement { hour: tally.clone(), recent: recent.collect(), proxies: proxies.len() };
        let Some((share, message)) = measurement.find_excess(limits) else { continue };
        let callers = hour.range((*reported, None)..).take_while(|((port, _), _)| port == reported);
        let names = callers.filter_map(|((_, name), _)| name.filter(|name| caller.is_none_or(|own| own == *name)));
        let to_caller = |name: &str, foreign| AffectedCaller { name: name.to_owned(), foreign, calls_per_second: None };
        let mut callers = Vec::from_iter(names.map(|name| to_caller(name, false)));
        if callers.is_empty() {
            callers.push(to_caller(crate::callers::WITHOUT_PROXY, true));
        }
        broken.push(BrokenCalls {
            service: describe_port(service, port).name,
            service_kri: service.kri.to_string(),
            requests: Excerpt::default(),
            percent: (100.0 * share).ceil().clamp(1.0, 100.0) as u8,
            message,
            callers: Excerpt::whole(callers),
            calls_per_second: None,
            measured: true,
        });
    }
    broken
}

/// The calls by the port that was called, and by the caller. Without a caller they are those that the port has received.
pub(super) fn sum_calls(ports: &[PortSnapshot]) -> BTreeMap<(&ReportedPort, Option<&str>), CallTally> {
    let mut sums = BTreeMap::<_, CallTally>::new();
    for snapshot in ports {
        for (subject, timeline) in &snapshot.series {
            let key = match subject {
                SeriesSubject::Caller(caller, called) => {
                    (&**called.as_ref().unwrap_or(&snapshot.port), Some(&*caller.name))
                }
                SeriesSubject::Received => (&*snapshot.port, None),
                _ => continue,
            };
            sums.entry(key).or_default().add(&timeline.sum_since(0));
        }
    }
    sums
}

fn find_port<'a>(view: &'a MeshView, reported: &ReportedPort) -> Option<(&'a Destination, &'a Port)> {
    let service = view.destination(&Kri::parse(&reported.service)?)?;
    Some((service, service.port(&reported.section)?))
}

fn list_servers<'a>(view: &'a MeshView, service: &Destination, port: &Port) -> Vec<(&'a DataplaneEntry, Side<'a>)> {
    let entries = instances(view, service, port).into_values().filter_map(|it| view.dataplane(it.entry.name()));
    let servers = entries.filter_map(|entry| {
        let mut served = view.list_served_ports(entry).into_iter();
        let (.., inbound) = served.find(|(own, at, _)| own.key == service.key && at.number == port.number)?;
        Some((&**entry, Side::Inbound(inbound)))
    });
    servers.collect()
}

/// The rules of [`LIMITING_KINDS`] for a proxy.
fn match_rules(view: &MeshView, entry: &DataplaneEntry) -> Vec<Rules> {
    let all = LIMITING_KINDS.into_iter().filter_map(|kind| view.policies().rules_for(kind));
    all.map(|all| all.rules(&entry.subject, Shadow::Excluded)).collect()
}

fn read_conf<T>(rules: &[Rules], entry: &DataplaneEntry, side: Side<'_>, kind: Kind) -> Arc<T>
where
    T: DeserializeOwned + Default + Send + Sync + 'static,
{
    let conf = rules.iter().find(|rules| rules.kind == kind).and_then(|rules| match side {
        Side::Outbound(port) => rules.to.compute(port)?.conf.typed().ok(),
        Side::Inbound(number) => {
            let (key, _) = entry.subject.inbounds().find(|(key, _)| key.port == number)?;
            rules.inbound(&key.address, number)?.catch_all().typed().ok()
        }
    });
    conf.unwrap_or_default()
}

impl Limits {
    fn read(rules: &[Rules], entry: &DataplaneEntry, side: Side<'_>) -> Self {
        let timeouts = read_conf::<TimeoutConf>(rules, entry, side, MESH_TIMEOUT).http.clone().unwrap_or_default();
        let breaker = read_conf::<CircuitBreakerConf>(rules, entry, side, MESH_CIRCUIT_BREAKER);
        let breaker = breaker.connection_limits.as_ref();
        let rates = read_conf::<RateLimitConf>(rules, entry, side, MESH_RATE_LIMIT);
        let http = rates.local.as_ref().and_then(|it| it.http.as_ref()).filter(|it| it.disabled != Some(true));
        let tcp = rates.local.as_ref().and_then(|it| it.tcp.as_ref()).filter(|it| it.disabled != Some(true));
        let retries = read_conf::<RetryConf>(rules, entry, side, MESH_RETRY);
        let of_grpc = retries.grpc.as_ref().and_then(|it| it.per_try_timeout);
        let default_timeout = matches!(side, Side::Outbound(_)).then_some(DEFAULT_REQUEST_TIMEOUT);
        let to_millis = |duration: Option<GoDuration>| {
            duration.filter(|it| !it.is_zero()).map_or(f64::INFINITY, |it| it.to_std().as_secs_f64() * 1000.0)
        };
        let to_rate = |rate: Option<&Rate>| {
            rate.map_or(f64::INFINITY, |it| f64::from(it.num) / it.interval.to_std().as_secs_f64())
        };
        Self {
            request_ms: to_millis(timeouts.request_timeout.or(default_timeout)),
            stream_ms: to_millis(timeouts.max_stream_duration),
            attempt_ms: to_millis(retries.http.as_ref().and_then(|it| it.per_try_timeout).or(of_grpc)),
            connections: breaker.and_then(|it| it.max_connections).map_or(f64::INFINITY, f64::from),
            open_requests: breaker.and_then(|it| it.max_requests).map_or(f64::INFINITY, f64::from),
            requests_per_second: to_rate(http.and_then(|it| it.request_rate.as_ref())),
            connections_per_second: to_rate(tcp.and_then(|it| it.connection_rate.as_ref())),
        }
    }
}

impl Measurement {
    /// The share of the calls that would fail, and why. `limits` are those before and after.
    fn find_excess(&self, [old, new]: [Limits; 2]) -> Option<(f64, String)> {
        let interval_s = f64::from(PENDING_INTERVAL_S);
        let open_requests = |tally: &CallTally| interval_s * (tally.streaming + tally.waiting) as f64;
        let open_connections = |tally: &CallTally| interval_s * tally.open_connections as f64;
        let found = [
            self.compare_durations("request timeout", [old.request_ms, new.request_ms], true),
            self.compare_durations("maximum stream duration", [old.stream_ms, new.stream_ms], true),
            self.compare_durations("timeout for each attempt", [old.attempt_ms, new.attempt_ms], false),
            self.compare_load("open connections", [old.connections, new.connections], open_connections),
            self.compare_load("open requests", [old.open_requests, new.open_requests], open_requests),
            self.compare_load("requests per second", [old.requests_per_second, new.requests_per_second], |it| {
                it.requests as f64
            }),
            self.compare_load(
                "new connections per second",
                [old.connections_per_second, new.connections_per_second],
                |it| it.connections as f64,
            ),
        ];
        found.into_iter().flatten().next()
    }

    /// Calls that have outlasted the previous timeout are not subject to it, such as those of a route with its own.
    fn compare_durations(&self, name: &str, [old, new]: [f64; 2], ends_streams: bool) -> Option<(f64, String)> {
        let [late, long] = self.hour.count_longer(&(new..old));
        let timeout = format!("the {name} of {:?}", std::time::Duration::try_from_secs_f64(new / 1000.0).ok()?);
        let share = |count: u64| (count as f64 / self.hour.responses().max(1.0)).min(1.0);
        if late >= SLOW_CALLS_MIN && share(late) >= SLOW_SHARE_MIN {
            let all = self.hour.responses();
            return Some((
                share(late),
                format!("{late} of {all} responses in the last hour took longer than {timeout}"),
            ));
        }
        // One endless stream matters, however many short requests there are.
        let are_streams_cut =
            long > 0 && self.hour.streaming > 0 || long >= SLOW_CALLS_MIN && share(long) >= SLOW_SHARE_MIN;
        (ends_streams && are_streams_cut)
            .then(|| (share(long), format!("streams in the last hour stayed open for longer than {timeout}")))
    }

    /// `sum` gives the sum over a window, whose average for each second and proxy is compared.
    fn compare_load(&self, name: &str, [old, new]: [f64; 2], sum: impl Fn(&CallTally) -> f64) -> Option<(f64, String)> {
        let averages =
            self.recent.iter().map(|(seconds, tally)| sum(tally) / f64::from(*seconds) / self.proxies as f64);
        let load = averages.reduce(f64::max)?;
        let [shown, limit] =
            [load, new].map(|value| if value < 10.0 { (10.0 * value).round() / 10.0 } else { value.round() });
        (new < old && load > MARGIN * new)
            .then(|| (1.0 - new / load, format!("each proxy has about {shown} {name}, and the limit would be {limit}")))
    }
}
