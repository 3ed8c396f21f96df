//! The rates of services, callers and instances.

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet};

use api_types::checks::CheckSeverity;
use api_types::{
    CauseRate, FailedCall, InstanceTraffic, LatencyPercentiles, NamedResource, ProblemScope, RecentChange,
    RouteTraffic, ServiceTraffic, StatusRate, TcpRates, TrafficEdge, TrafficPoint, TrafficRates,
};
use call_stats::{
    CallTally, CallingWorkload, FailureCause, PASSTHROUGH, PENDING_INTERVAL_S, RETENTION_S, ReportedPort,
    SeriesSubject, UnixSeconds,
};

use super::facts::{TrafficFacts, ZoneSeries};

/// Callers stand for all calls to a service if they report this share of what its instances got.
const COVERED_SHARE: f64 = 0.8;
const FAILED_CALLS_MAX: usize = 50;

impl TrafficFacts<'_> {
    /// The services, the worst first. The passthrough is left out if it is idle.
    pub fn list_services(&self, services: &BTreeSet<String>, window_s: u32) -> Vec<ServiceTraffic> {
        let start = self.clock.start_of(window_s);
        let shown = services.iter().filter(|id| *id != PASSTHROUGH || self.ports_of(id).next().is_some());
        let rows = shown.map(|id| {
            let total = self.sum_totals(id, |time| (time >= start).then_some(start)).remove(&start).unwrap_or_default();
            ServiceTraffic {
                service: self.directory.describe(id),
                severity: self.find_severity(|scope| scope.services.contains(id)),
                traffic: self.to_rates(&total, window_s),
                history: Vec::new(),
            }
        });
        sort_worst_first(rows, |row| (row.severity, &row.traffic))
    }

    /// The periods of `step_s` seconds in which a service had calls.
    pub fn list_points(&self, service: &str, step_s: u32) -> Vec<TrafficPoint> {
        let mut periods = self.sum_totals(service, |time| Some(time - time % step_s));
        // In the first seconds of a period, only some proxies have reported.
        if periods.len() > 1 {
            periods.retain(|start, _| self.clock.now.saturating_sub(*start) >= PENDING_INTERVAL_S);
        }
        let point = |(start, tally)| TrafficPoint {
            time: self.clock.to_timestamp(start),
            traffic: self.divide(&tally, self.clock.now.saturating_sub(start).min(step_s)),
        };
        periods.into_iter().map(point).collect()
    }

    /// Only callers see the calls that never arrive, and only instances see those of clients that do not report.
    fn sum_totals(
        &self,
        service: &str,
        group: impl Fn(UnixSeconds) -> Option<UnixSeconds>,
    ) -> BTreeMap<UnixSeconds, CallTally> {
        let mut sums = BTreeMap::<_, [CallTally; 2]>::new();
        for series in self.ports_of(service).flat_map(|(_, facts)| &facts.series).filter(|it| it.subject.is_total()) {
            for (start, tally) in series.timeline.0.iter().filter_map(|it| Some((group(it.start)?, &it.tally))) {
                sums.entry(start).or_default()[usize::from(series.subject == SeriesSubject::Received)].add(tally);
            }
        }
        let combine = |[sent, mut received]: [CallTally; 2]| {
            if count_reported(&sent) + sent.retries as f64 >= COVERED_SHARE * count_reported(&received) {
                return CallTally {
                    waiting: sent.waiting.max(received.waiting),
                    stalled: sent.stalled.max(received.stalled),
                    ..sent
                };
            }
            for failure in &sent.failures {
                let known = received.failed(|cause| cause == failure.cause) as u64;
                received.add_failures(failure.cause, failure.count.saturating_sub(known));
            }
            CallTally { retries: sent.retries, failed_connects: sent.failed_connects, ..received }
        };
        sums.into_iter().map(|(start, both)| (start, combine(both))).collect()
    }

    /// The calls to these services, also if a route led them elsewhere.
    pub fn list_callers(&self, services: &BTreeSet<String>, window_s: u32) -> Vec<TrafficEdge> {
        self.list_edges(window_s, |_, ports| ports.iter().any(|port| services.contains(&port.service)))
    }

    /// The calls of the instances of these services.
    pub fn list_outgoing(&self, services: &BTreeSet<String>, window_s: u32) -> Vec<TrafficEdge> {
        self.list_edges(window_s, |workload, _| workload.services.iter().any(|own| services.contains(own)))
    }

    /// Each series of a caller, with the port that it called and the port that got the calls.
    fn iter_callers(&self) -> impl Iterator<Item = (&ZoneSeries, &CallingWorkload, [&ReportedPort; 2])> {
        let all = self.ports.iter().flat_map(|(port, facts)| facts.series.iter().map(move |series| (&**port, series)));
        all.filter_map(|(port, series)| {
            let SeriesSubject::Caller(workload, routed_from) = &series.subject else { return None };
            // A call to the address of an instance is shown as one to its service.
            let called = routed_from.as_deref().filter(|_| !series.subject.is_direct());
            Some((series, &**workload, [called.unwrap_or(port), port]))
        })
    }

    fn list_edges(
        &self,
        window_s: u32,
        is_meant: impl Fn(&CallingWorkload, [&ReportedPort; 2]) -> bool,
    ) -> Vec<TrafficEdge> {
        let mut found = BTreeMap::<_, (BTreeSet<_>, CallTally)>::new();
        for (series, workload, ports) in self.iter_callers().filter(|(_, workload, ports)| is_meant(workload, *ports)) {
            for bucket in series.timeline.since(self.clock.start_of(window_s)) {
                let (services, tally) = found.entry((&workload.name, &series.zone, ports)).or_default();
                services.extend(workload.services.iter().flat_map(|own| self.directory.with_parents(own)));
                tally.add(&bucket.tally);
            }
        }
        let edges = found.into_iter().map(|((caller, zone, [called, port]), (services, tally))| TrafficEdge {
            caller: caller.clone(),
            zone: zone.to_string(),
            caller_services: services.into_iter().cloned().collect(),
            service: self.directory.describe(&port.service),
            port: port.section.to_string(),
            severity: self.find_severity(|scope| scope.port == *port && scope.affects(zone, caller)),
            routed_from: (called != port).then(|| self.directory.describe(&called.service)),
            traffic: self.to_rates(&tally, window_s),
        });
        sort_worst_first(edges, |edge| (edge.severity, &edge.traffic))
    }

    /// The calls of a workload to a port, wherever routes led them.
    pub fn sum_calls(&self, zone: &str, caller: &str, called: &ReportedPort, window_s: u32) -> TrafficRates {
        let own =
            self.iter_callers().filter(|(it, by, [port, _])| *it.zone == *zone && by.name == caller && *port == called);
        let buckets = own.flat_map(|(series, ..)| series.timeline.since(self.clock.start_of(window_s)));
        self.to_rates(&CallTally::sum(buckets.map(|bucket| &bucket.tally)), window_s)
    }

    /// Each endpoint as it saw its calls, or as callers did if more of theirs failed.
    pub fn list_instances(&self, services: &BTreeSet<String>, window_s: u32) -> Vec<InstanceTraffic> {
        let mut found = BTreeMap::<_, [CallTally; 2]>::new();
        for (port, facts) in services.iter().flat_map(|service| self.ports_of(service)) {
            for ZoneSeries { zone, subject, timeline, .. } in &facts.series {
                let Some(endpoint) = self.directory.identify(&port.service, zone, subject) else { continue };
                for bucket in timeline.since(self.clock.start_of(window_s)) {
                    found.entry(endpoint.clone()).or_default()
                        [usize::from(matches!(subject, SeriesSubject::Instance(_)))]
                    .add(&bucket.tally);
                }
            }
        }
        let related = self.directory.add_related(services);
        let rows = found.into_iter().map(|(endpoint, [seen, own])| {
            let is_own = |(zone, name): &(String, String)| *zone == endpoint.zone && *name == endpoint.name;
            let rank = |tally: &CallTally| (tally.failed(|_| true) + tally.waiting as f64, tally.calls());
            let failed_connects = seen.failed_connects;
            // Retries count where the last attempt went, which says nothing about that endpoint.
            let tally = CallTally { failed_connects, retries: 0, ..if rank(&seen) > rank(&own) { seen } else { own } };
            InstanceTraffic {
                dataplane: self
                    .directory
                    .find_dataplane(&endpoint.zone, &endpoint.name)
                    .map(|it| it.key.name.to_string()),
                severity: self
                    .find_severity(|it| related.contains(&it.port.service) && it.endpoints.iter().any(is_own)),
                plaintext: self.directory.lacks_sidecar(&endpoint),
                name: endpoint.name,
                role: endpoint.role,
                zone: endpoint.zone,
                traffic: self.to_rates(&tally, window_s),
            }
        });
        sort_worst_first(rows, |row| (row.severity, &row.traffic))
    }

    /// The requests to these services by method and path pattern.
    pub fn list_routes(&self, services: &BTreeSet<String>, window_s: u32) -> Vec<RouteTraffic> {
        let mut found = BTreeMap::<_, CallTally>::new();
        for series in services.iter().flat_map(|service| self.ports_of(service)).flat_map(|(_, facts)| &facts.series) {
            let Some(route) = series.subject.route() else { continue };
            for bucket in series.timeline.since(self.clock.start_of(window_s)) {
                found.entry(route).or_default().add(&bucket.tally);
            }
        }
        let related = self.directory.add_related(services);
        let rows = found.into_iter().map(|(route, tally)| RouteTraffic {
            route: route.to_string(),
            severity: self.find_severity(|it| related.contains(&it.port.service) && it.routes.contains(route)),
            traffic: self.to_rates(&tally, window_s),
        });
        sort_worst_first(rows, |row| (row.severity, &row.traffic))
    }

    /// The severity of the worst known problem of some calls.
    fn find_severity(&self, is_meant: impl Fn(&ProblemScope) -> bool) -> Option<CheckSeverity> {
        let problems = self.known_problems.iter().filter(|problem| problem.scope.as_deref().is_some_and(&is_meant));
        problems.map(|problem| problem.severity).min()
    }

    /// The newest samples. Those of an instance are left out if callers report the same failure at it.
    pub fn list_failed_calls(&self, services: &BTreeSet<String>) -> Vec<FailedCall> {
        let mut calls = Vec::new();
        for (port, facts) in services.iter().flat_map(|service| self.ports_of(service)) {
            calls.extend(facts.failures.iter().map(|(zone, failure)| {
                let sample = failure.sample.clone();
                let place = match failure.caller {
                    None if sample.address.is_empty() => Some(SeriesSubject::Instance(failure.proxy.clone())),
                    _ => sample.address.parse().ok().map(SeriesSubject::Endpoint),
                };
                let instance = place.and_then(|place| self.directory.identify(&port.service, zone, &place));
                FailedCall {
                    time: self.clock.to_timestamp(failure.time),
                    caller: failure
                        .caller
                        .as_ref()
                        .map(|_| self.directory.qualify(&failure.proxy, zone))
                        .unwrap_or_default(),
                    workload: failure.caller.as_ref().map(ToString::to_string).unwrap_or_default(),
                    instance: instance.map(|it| self.directory.qualify(&it.name, &it.zone)).unwrap_or_default(),
                    status: (sample.status > 0).then_some(sample.status),
                    cause: sample.cause(),
                    label: sample.cause().label().to_owned(),
                    method: sample.method,
                    path: sample.path,
                    detail: sample.detail,
                }
            }));
        }
        let of_callers = calls.iter().filter(|call| !call.caller.is_empty());
        let of_callers: BTreeSet<_> = of_callers.map(|call| (call.cause, call.instance.clone())).collect();
        calls.retain(|call| !call.caller.is_empty() || !of_callers.contains(&(call.cause, call.instance.clone())));
        calls.sort_by_key(|call| Reverse(call.time));
        calls.truncate(FAILED_CALLS_MAX);
        calls
    }

    /// The instances of a service that were added in the last hour, as by a deployment.
    pub fn list_new_instances(&self, service: &str) -> Vec<RecentChange> {
        let series = self.ports_of(service).flat_map(|(_, facts)| &facts.series);
        let endpoints: BTreeSet<_> =
            series.filter_map(|it| self.directory.identify(service, &it.zone, &it.subject)).collect();
        let changes = endpoints.iter().filter_map(|endpoint| {
            let dataplane = self.directory.find_dataplane(&endpoint.zone, &endpoint.name)?;
            let description = format!("instance {} was added", self.directory.qualify(&endpoint.name, &endpoint.zone));
            Some(RecentChange::new(dataplane.meta.creation_time, description, NamedResource::from(&dataplane.key)))
        });
        changes.filter(|change| change.time >= self.clock.to_timestamp(self.clock.start_of(RETENTION_S))).collect()
    }

    fn to_rates(&self, tally: &CallTally, window_s: u32) -> TrafficRates {
        self.divide(tally, self.clock.now - self.clock.start_of(window_s))
    }

    fn divide(&self, tally: &CallTally, seconds: u32) -> TrafficRates {
        let seconds = f64::from(seconds.max(1));
        let rate = |count: u64| count as f64 / seconds;
        let causes = tally.failures.iter().map(|it| CauseRate {
            cause: it.cause,
            label: it.cause.label().to_owned(),
            rate: rate(it.count),
        });
        let mut causes: Vec<_> = causes.collect();
        causes.sort_by(|a, b| b.rate.total_cmp(&a.rate));
        let statuses = tally.statuses.iter().map(|(status, count)| StatusRate {
            status: status.to_string(),
            class: status.class(),
            rate: rate(*count),
        });
        let mut statuses: Vec<_> = statuses.collect();
        statuses.sort_by(|a, b| b.rate.total_cmp(&a.rate));
        let average = |count: u64| rate(count) * f64::from(PENDING_INTERVAL_S);
        let unsuccessful = tally.failed(|_| true) + tally.client_errors as f64;
        let [p50_ms, p95_ms, p99_ms] =
            [0.5, 0.95, 0.99].map(|share| tally.latency_ms(share).unwrap_or_default() as u32);
        TrafficRates {
            requests: (tally.requests > 0).then(|| rate(tally.requests)),
            connections: (tally.connections > 0).then(|| rate(tally.connections)),
            errors: tally.failed(|cause| !cause.is_denial()) / seconds,
            denied: tally.failed(FailureCause::is_denial) / seconds,
            error_threshold: tally.calls() * self.thresholds.failure_percent / 100.0 / seconds,
            client_errors: rate(tally.client_errors),
            cancelled: rate(tally.cancelled),
            retries: rate(tally.retries),
            failed_connects: rate(tally.failed_connects),
            waiting: average(tally.waiting),
            stalled: average(tally.stalled),
            tcp: (tally.connections > 0 || tally.open_connections > 0).then(|| TcpRates {
                open: average(tally.open_connections),
                client_bytes: rate(tally.client_bytes),
                server_bytes: rate(tally.server_bytes),
            }),
            success_percent: (tally.requests > 0).then(|| (100.0 - 100.0 * unsuccessful / tally.calls()).max(0.0)),
            causes,
            statuses,
            latency: (tally.responses() > 0.0).then_some(LatencyPercentiles { p50_ms, p95_ms, p99_ms }),
        }
    }
}

/// A pool of connections may make no new call for hours.
fn count_reported(tally: &CallTally) -> f64 {
    tally.calls() + tally.open_connections as f64
}

fn sort_worst_first<T>(
    rows: impl Iterator<Item = T>,
    read: fn(&T) -> (Option<CheckSeverity>, &TrafficRates),
) -> Vec<T> {
    let rank = |row: &T| {
        let (severity, it) = read(row);
        (severity.map(Reverse), it.errors + it.denied + it.failed_connects, it.waiting, it.calls())
    };
    let mut rows: Vec<_> = rows.collect();
    rows.sort_by(|a, b| rank(b).partial_cmp(&rank(a)).unwrap_or(Ordering::Equal));
    rows
}
