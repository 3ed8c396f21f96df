//! Finds the changes that can have caused a problem: they came just before it, and reached its proxies.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use api_types::RecentChange;
use call_stats::FailureCause::{self, *};
use call_stats::{PASSTHROUGH, REPORT_INTERVAL_MAX_S, ReportedPort, SeriesSubject, Symptom, UnixSeconds};
use model::kinds::dataplane::Dataplane;
use model::kinds::target_ref::TargetRef;
use model::registry::{
    self, DATAPLANE, KINDS, MESH, MESH_CIRCUIT_BREAKER, MESH_EXTERNAL_AUTHORIZATION, MESH_EXTERNAL_SERVICE,
    MESH_FAULT_INJECTION, MESH_IDENTITY, MESH_PASSTHROUGH, MESH_RATE_LIMIT, MESH_SCOPE, MESH_TIMEOUT,
    MESH_TRAFFIC_PERMISSION, MESH_TRUST, ROUTES,
};
use model::{Kind, Kri, Resource};
use policy::selection::matches_labels;
use policy::target_ref::{includes, service_kind};
use policy::{Policy, ProxySubject};

use super::directory::MeshDirectory;
use super::facts::{TrafficFacts, ZoneSeries};
use super::problems::CallProblem;

/// The changes that are cited, by the seconds from them to the start of a problem. That start is only known roughly.
const LEAD_S: std::ops::RangeInclusive<i64> = -5..=300;

/// A change that may have caused a problem.
pub(super) struct CitedChange {
    pub(super) change: RecentChange,
    /// The seconds from it to the start of the problem.
    pub(super) lead_s: i64,
    /// Whether its kind of policy is known to decide about the calls.
    pub(super) is_decisive: bool,
}

/// The proxies and services through which some calls pass.
struct CallPath<'a> {
    directory: &'a MeshDirectory,
    port: &'a ReportedPort,
    /// Either list is empty if its proxies are unknown.
    callers: Vec<PathProxy<'a>>,
    servers: Vec<PathProxy<'a>>,
    /// The names and numbers of the inbounds at which the calls arrive; empty if they are unknown.
    inbounds: BTreeSet<String>,
    is_from_gateway: bool,
    /// The identifiers of the services that the callers call, or that get their calls.
    services: BTreeSet<String>,
    zones: BTreeSet<&'a str>,
}

struct PathProxy<'a> {
    dataplane: &'a Resource,
    subject: ProxySubject,
}

impl<'a> PathProxy<'a> {
    fn read(dataplane: &'a Arc<Resource>) -> Option<Self> {
        Some(Self { dataplane, subject: ProxySubject::read(dataplane).ok()? })
    }
}

impl TrafficFacts<'_> {
    /// The most likely change, or the last two if none stands out. `changes` are the writes in the mesh.
    pub(super) fn cite_changes(&self, problem: &CallProblem<'_>, changes: &[RecentChange]) -> Vec<CitedChange> {
        let mut cited = self.rank_changes(problem, changes);
        cited.truncate(if cited.first().is_some_and(|it| it.is_decisive) { 1 } else { 2 });
        cited
    }

    /// The changes that can have caused a problem, the most likely first.
    pub(super) fn rank_changes(&self, problem: &CallProblem<'_>, changes: &[RecentChange]) -> Vec<CitedChange> {
        let symptom = problem.episode.symptom;
        let since = self.clock.to_timestamp(problem.episode.since);
        let measure_lead_s = |time: model::Timestamp| since.as_second() - time.as_second();
        // The last report of stopped calls can precede their change.
        let earliest_s = if symptom == Symptom::Stopped { -i64::from(REPORT_INTERVAL_MAX_S) } else { *LEAD_S.start() };
        let is_in_time = |change: &RecentChange| {
            (earliest_s..=*LEAD_S.end()).contains(&measure_lead_s(change.time))
                && change.revert_time.is_none_or(|time| measure_lead_s(time) <= REPORT_INTERVAL_MAX_S.into())
        };
        let path = LazyCell::new(|| self.trace_path(problem.port, &problem.series));
        let candidates = changes.iter().filter(|it| is_in_time(it) && can_cause(&it.resource.kind, symptom));
        let mut changes = Vec::from_iter(candidates.filter(|change| path.is_reached_by(change)));
        problem.remove_fixes(&mut changes, since);
        let instances = self.list_new_instances(&problem.port.service);
        let failing = problem.endpoints.iter().filter(|(_, has_symptom)| **has_symptom);
        let failing = Vec::from_iter(failing.filter_map(|(it, _)| self.directory.find_dataplane(&it.zone, &it.name)));
        let is_failing =
            |change: &RecentChange| failing.is_empty() || failing.iter().any(|it| change.resource.is(&it.key));
        changes.extend(instances.iter().filter(|change| is_in_time(change) && is_failing(change)));
        let cite = |change: &RecentChange| CitedChange {
            change: change.clone(),
            lead_s: measure_lead_s(change.time),
            is_decisive: problem.policy_kinds.contains(&change.resource.kind)
                || list_deciding_kinds(symptom).iter().any(|kind| kind.name == change.resource.kind),
        };
        let mut cited = Vec::from_iter(changes.into_iter().map(cite));
        let is_proven = |change: &RecentChange| {
            problem
                .safe_rollback
                .as_ref()
                .is_some_and(|(revision, key)| change.revision == Some(*revision) && change.resource.is(key))
        };
        cited.sort_by_key(|it| Reverse((is_proven(&it.change), it.is_decisive, it.change.time)));
        cited
    }

    /// The times of the changes of policies that can have stopped the calls of a workload that still runs. There are none if a
    /// route changed at that time too, because a route moves calls to another backend on purpose.
    pub(super) fn list_stopping_changes(
        &self,
        port: &ReportedPort,
        series: &ZoneSeries,
        changes: &[RecentChange],
    ) -> Vec<UnixSeconds> {
        let Some(last_report) = series.timeline.0.last().map(|bucket| bucket.start) else { return Vec::new() };
        let path = LazyCell::new(|| self.trace_path(port, &[series]));
        let can_stop = |change: &&RecentChange| {
            call_stats::can_stop_calls(self.clock.to_table_time(change.time), last_report)
                && change.revert_time.is_none()
                && !change.versions.is_empty()
                && !path.callers.is_empty()
                && path.is_reached_by(change)
        };
        let stopping = Vec::from_iter(changes.iter().filter(can_stop));
        if stopping.iter().flat_map(|change| &change.versions).any(|policy| ROUTES.contains(&policy.key.kind)) {
            return Vec::new();
        }
        stopping.iter().map(|change| self.clock.to_table_time(change.time)).collect()
    }

    /// If none of `series` has a caller, all callers of the port count.
    fn trace_path<'a>(&'a self, port: &'a ReportedPort, series: &[&'a ZoneSeries]) -> CallPath<'a> {
        let directory = self.directory;
        let serving = self.list_serving(port);
        let all = || serving.iter().flat_map(|(port, facts)| facts.series.iter().map(move |series| (*port, series)));
        let mut calling = Vec::from_iter(series.iter().copied().filter(|it| it.subject.workload().is_some()));
        if calling.is_empty() {
            calling.extend(all().map(|(_, series)| series).filter(|it| it.subject.workload().is_some()));
        }
        let workloads = BTreeSet::from_iter(calling.iter().filter_map(|it| Some((&*it.zone, it.subject.workload()?))));
        let callers = workloads.iter().flat_map(|(zone, workload)| directory.list_workload(zone, &workload.name));
        let endpoints = all().filter_map(|(port, it)| directory.identify(&port.service, &it.zone, &it.subject));
        let endpoints = BTreeSet::from_iter(endpoints);
        let servers = endpoints.iter().filter_map(|it| directory.find_dataplane(&it.zone, &it.name));
        let targets = serving
            .iter()
            .filter_map(|(it, _)| directory.find_destination(&it.service)?.port(&it.section)?.target.as_ref());
        let targets = Vec::from_iter(targets);
        let inbounds = servers.clone().filter_map(|it| it.spec::<Dataplane>()).flat_map(Dataplane::inbounds);
        let inbounds = inbounds.filter(|inbound| targets.iter().any(|target| inbound.is_target_port(target)));
        let called = calling.iter().filter_map(|it| match &it.subject {
            SeriesSubject::Caller(_, routed_from) => Some(routed_from.as_ref()?.service.clone()),
            _ => None,
        });
        let reporting = all().map(|(_, series)| series).filter(|it| it.subject == SeriesSubject::Received);
        CallPath {
            directory,
            port,
            callers: callers.filter_map(PathProxy::read).collect(),
            servers: servers.filter_map(PathProxy::read).collect(),
            inbounds: inbounds.flat_map(|it| [it.name.clone(), it.port.to_string()]).collect(),
            is_from_gateway: workloads.iter().flat_map(|(_, it)| &it.services).any(|it| directory.is_gateway(it)),
            services: directory.add_related(&called.chain([port.service.clone()]).collect()),
            zones: series.iter().copied().chain(calling).chain(reporting).map(|it| &*it.zone).collect(),
        }
    }
}

impl CallPath<'_> {
    /// A change counts if nothing shows that it is for other calls.
    fn is_reached_by(&self, RecentChange { resource, versions, zone, .. }: &RecentChange) -> bool {
        let Some(kind) = registry::by_name(&resource.kind) else { return true };
        if zone.as_ref().is_some_and(|zone| !self.zones.contains(zone.as_str())) {
            false
        } else if kind.is_destination {
            let mut services = self.services.iter().map(|id| (self.directory.describe(id), Kri::parse(id)));
            services.any(|(service, kri)| {
                service.kind == kind.name
                    && (service.name == resource.name
                        || kri.is_some_and(|kri| {
                            [crate::namespaced_name(&kri), kri.name.to_string()].contains(&resource.name)
                        }))
            })
        } else if kind == DATAPLANE {
            let mut dataplanes = self.callers.iter().chain(&self.servers).map(|it| it.dataplane);
            dataplanes.any(|it| *it.key.name == resource.name || model::kri::display_name(it) == resource.name)
        } else if !kind.is_policy || kind == MESH_IDENTITY {
            // Calls outside the mesh use no certificates or Secrets.
            self.port.service != PASSTHROUGH || kind == MESH
        } else {
            versions.is_empty()
                || versions.iter().any(|it| Policy::read(it).map_or(true, |policy| self.applies(&policy)))
        }
    }

    fn applies(&self, policy: &Policy) -> bool {
        let selects = |proxies: &[PathProxy<'_>]| {
            proxies.is_empty() || proxies.iter().any(|it| matches_labels(policy, &it.subject))
        };
        let at_callers = selects(&self.callers);
        let has_inbound =
            policy.spec.target_ref.section().is_none_or(|it| self.inbounds.is_empty() || self.inbounds.contains(it));
        let at_servers = self.port.service != PASSTHROUGH && selects(&self.servers) && has_inbound;
        // A zone egress applies `to` for an external service, and a gateway applies `rules` to the requests that it passes on.
        let is_external = Kri::parse(&self.port.service).is_some_and(|kri| kri.kind == MESH_EXTERNAL_SERVICE);
        let is_for_callers = [MESH_SCOPE, MESH_PASSTHROUGH].contains(&policy.resource.key.kind);
        let spec = &policy.spec;
        let has_destination = spec.to.iter().any(|item| self.leads_to(&item.target_ref));
        (has_destination && (at_callers || (is_external && at_servers)))
            || (!spec.rules.is_empty() && (at_servers || (self.is_from_gateway && at_callers)))
            || (spec.default.is_some() && (at_callers || (at_servers && !is_for_callers)))
    }

    fn leads_to(&self, target: &TargetRef) -> bool {
        let Some(kind) = service_kind(&target.kind) else { return true };
        let mut services = self.services.iter().filter(|id| Kri::parse(id).is_some_and(|kri| kri.kind == kind));
        services.any(|id| {
            let known = self.directory.find_destination(id).zip(target.labels.as_ref());
            known.is_none_or(|(service, wanted)| includes(&service.labels, wanted))
        })
    }
}

/// The policies that decide whether a call has the symptom, also by their absence.
fn list_deciding_kinds(symptom: Symptom) -> Vec<Kind> {
    match symptom {
        Symptom::Failing(Denied) => KINDS.iter().copied().filter(|kind| kind.fails_closed).collect(),
        Symptom::Failing(AuthorizationUnavailable | AuthorizationSkipped) => vec![MESH_EXTERNAL_AUTHORIZATION],
        Symptom::Failing(Blocked) => vec![MESH_SCOPE, MESH_PASSTHROUGH],
        Symptom::Failing(NameNotResolved) | Symptom::Stopped => vec![MESH_SCOPE],
        Symptom::Failing(NoRoute) => ROUTES.to_vec(),
        _ => Vec::new(),
    }
}

/// Whether a change of this kind of resource can have the symptom. Some policies fail calls only in their own way.
fn can_cause(kind: &str, symptom: Symptom) -> bool {
    const OF_MTLS: &[FailureCause] = &[Tls, Denied, ConnectionReset, NoConnection, NoInstance];
    let causes: [(Kind, &[FailureCause]); 7] = [
        (MESH_IDENTITY, OF_MTLS),
        (MESH_TRUST, OF_MTLS),
        (MESH_TRAFFIC_PERMISSION, &[Denied, Blocked, Tls]),
        (MESH_TIMEOUT, &[Timeout, NoConnection, NoResponse, ConnectionReset]),
        (MESH_CIRCUIT_BREAKER, &[CircuitBreaker, NoInstance]),
        (MESH_RATE_LIMIT, &[RateLimit]),
        (MESH_FAULT_INJECTION, &[InjectedFault, Timeout, NoResponse]),
    ];
    let cause = match symptom {
        Symptom::Failing(cause) => cause,
        Symptom::ClientErrors => ClientError,
        Symptom::Waiting | Symptom::Cancelled | Symptom::Stalled | Symptom::Slow => NoResponse,
        Symptom::Unreachable | Symptom::Unanswered | Symptom::Stopped => return true,
    };
    causes.iter().all(|(policy, causes)| policy.name != kind || causes.contains(&cause))
}
