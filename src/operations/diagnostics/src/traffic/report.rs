//! The rates for `top`, the web interface, explanations and previews.

use std::collections::BTreeSet;
use std::ops::Range;

use analysis::explain::{ExplainError, find_dataplane};
use analysis::preview::{CallRates, MeasuredTraffic};
use analysis::traffic::{MeshDirectory, TrafficFilter, is_about_other_requests};
use api_types::{ObservedCalls, ProblemScope, RequestExplanation, ServiceTraffic, TrafficProblem, TrafficReport};
use call_stats::{ARCHIVE_S, CURRENT_S, RETENTION_S, ReportedPort, SeriesFilter, chart_step_s};
use model::Kri;
use model::registry::DATAPLANE;
use store::State;

use super::collect::{TrafficCollector, TrafficInspector, read_directory};

/// The window of the rates in previews.
const PREVIEW_WINDOW_S: u32 = 300;

/// The contents of a report about traffic.
#[derive(Clone, Copy, Debug)]
pub struct TrafficOptions {
    /// At most [`Self::WINDOW_MAX_S`].
    pub window_s: u32,
    /// How far the histories go back, at most [`Self::HISTORY_MAX_S`]; `None` for a report without them.
    pub history_s: Option<u32>,
    /// Whether a list of services has their callers.
    pub with_edges: bool,
}

impl TrafficOptions {
    /// Older calls are not kept.
    pub const WINDOW_MAX_S: u32 = RETENTION_S;
    /// Older totals are not kept.
    pub const HISTORY_MAX_S: u32 = ARCHIVE_S;
}

impl TrafficInspector {
    /// One page of the services that match, the worst first.
    pub async fn list_traffic(
        &self,
        state: &State,
        mesh: &str,
        filter: &TrafficFilter<'_>,
        page: Range<usize>,
        options: TrafficOptions,
    ) -> TrafficReport {
        let directory = read_directory(&self.site, state, mesh);
        let mut collector = self.start_collecting();
        let selected = directory.select(filter);
        let window_s = options.window_s;
        let sums = SeriesFilter::Sums { window_s, with_callers: options.with_edges };
        let (ports, problems) =
            futures::join!(collector.query(Some(mesh), Some(&selected), sums), self.list_call_problems(state, mesh));
        let facts = collector.combine(&directory, ports).with_problems(&problems);
        let all = facts.list_services(&selected, window_s);
        let callers = facts.list_callers(&selected, window_s);
        let total = all.len();
        let mut services = Vec::from_iter(all.into_iter().take(page.end).skip(page.start));
        if let Some(history_s) = options.history_s {
            add_histories(&mut collector, &directory, mesh, history_s, &mut services).await;
        }
        let problems = select_problems(&problems, |calls| selected.contains(&calls.port.service));
        let report = TrafficReport {
            total,
            services,
            callers,
            problems,
            ..self.describe_limits(state, mesh, collector, options)
        };
        self.callers.add_audit(state, mesh, (*filter != TrafficFilter::default()).then_some(selected), report).await
    }

    /// Everything about the calls of the services with this name.
    ///
    /// # Errors
    /// If there is none.
    pub async fn report_traffic(
        &self,
        state: &State,
        mesh: &str,
        name: &str,
        options: TrafficOptions,
    ) -> Result<TrafficReport, ExplainError> {
        let directory = read_directory(&self.site, state, mesh);
        let mut collector = self.start_collecting();
        let selected = directory.find_services(name)?;
        let window_s = options.window_s;
        let related = directory.add_related(&selected);
        let details = SeriesFilter::Details { with_outgoing: true };
        let (ports, problems) =
            futures::join!(collector.query(Some(mesh), Some(&related), details), self.list_call_problems(state, mesh));
        let facts = collector.combine(&directory, ports).with_problems(&problems);
        let mut services = facts.list_services(&selected, window_s);
        let mut changes = Vec::new();
        if let Some(history_s) = options.history_s {
            changes = self.changes.list_changes(state, mesh).await;
            add_histories(&mut collector, &directory, mesh, history_s, &mut services).await;
            changes.extend(selected.iter().flat_map(|service| facts.list_new_instances(service)));
            changes.sort_by_key(|change| std::cmp::Reverse(change.time));
            changes.dedup_by(|a, b| (a.time, &a.resource) == (b.time, &b.resource));
        }
        let report = TrafficReport {
            total: services.len(),
            services,
            callers: facts.list_callers(&related, window_s),
            outgoing: facts.list_outgoing(&selected, window_s),
            instances: facts.list_instances(&selected, window_s),
            routes: facts.list_routes(&selected, window_s),
            problems: select_problems(&problems, |calls| calls.involves(&related)),
            failed_calls: facts.list_failed_calls(&related),
            changes,
            ..self.describe_limits(state, mesh, collector, options)
        };
        Ok(self.callers.add_audit(state, mesh, Some(selected), report).await)
    }

    /// A report without traffic.
    fn describe_limits(
        &self,
        state: &State,
        mesh: &str,
        collector: TrafficCollector<'_>,
        options: TrafficOptions,
    ) -> TrafficReport {
        let proxies = collector.count_proxies(state, Some(mesh));
        let mut notes = collector.describe_gaps(options.window_s, proxies);
        if self.site.is_federated_zone() {
            notes.push(
                "Only the proxies of this zone are included. Ask the global control plane for all zones.".to_owned(),
            );
        }
        let partial = !notes.is_empty();
        notes.extend((proxies.offline > 0).then(|| format!("Offline proxies report no calls: {}.", proxies.offline)));
        TrafficReport {
            window_seconds: options.window_s,
            partial,
            notes,
            proxies,
            unknown: collector.unreachable,
            ..TrafficReport::default()
        }
    }

    /// The outcomes of the calls of the workload in an explanation; `None` if it calls no service.
    pub async fn observe_calls(
        &self,
        state: &State,
        mesh: &str,
        explanation: &RequestExplanation,
    ) -> Option<ObservedCalls> {
        let RequestExplanation { from, to, routes, .. } = explanation;
        let to_port = |kri: &str| {
            let kri = Kri::parse(kri)?;
            Some(ReportedPort { service: kri.with_section("").to_string(), section: kri.section, mesh: mesh.into() })
        };

        let backends = routes.iter().flat_map(|route| &route.backends).filter_map(|it| to_port(&it.service.kri));
        // A gateway reports its calls by backend.
        let called = if explanation.gateway.is_empty() { to_port(&to.kri) } else { backends.clone().next() }?;
        let ports: Vec<_> = backends.chain([called.clone()]).collect();
        let all: Vec<_> = state.in_mesh(DATAPLANE, mesh).collect();
        let dataplane = find_dataplane(&all, &from.kri, |_| true).ok()?;
        let caller = xds::view::name_workload(&dataplane.meta.labels, &from.name);

        let directory = read_directory(&self.site, state, mesh);
        let mut collector = self.start_collecting();
        let related = directory.add_related(&ports.iter().map(|port| port.service.clone()).collect());
        let details = SeriesFilter::Details { with_outgoing: true };
        let (reported, problems) =
            futures::join!(collector.query(Some(mesh), Some(&related), details), self.list_call_problems(state, mesh));
        let facts = collector.combine(&directory, reported);
        let own = problems.iter().filter(|problem| {
            problem
                .scope
                .as_ref()
                .is_some_and(|calls| ports.contains(&calls.port) && calls.affects(&from.zone, &caller))
        });
        Some(ObservedCalls {
            window_seconds: CURRENT_S,
            traffic: facts.sum_calls(&from.zone, &caller, &called, CURRENT_S),
            problems: own.filter(|problem| !is_about_other_requests(problem, explanation)).cloned().collect(),
            notes: collector.describe_gaps(CURRENT_S, collector.count_proxies(state, Some(mesh))),
        })
    }

    /// The sums of the calls in this zone to these services, or to all. The calls of a replica that does not answer are missing.
    pub(crate) async fn measure_traffic(&self, mesh: &str, services: Option<&BTreeSet<String>>) -> MeasuredTraffic {
        let sum = async |window_s: u32| {
            let mut collector = self.start_collecting();
            let ports =
                collector.query(Some(mesh), services, SeriesFilter::Sums { window_s, with_callers: true }).await;
            let seconds = collector.clock.now.saturating_sub(collector.clock.start_of(window_s)).max(1);
            (seconds, Vec::from_iter(ports.into_iter().map(|(_, port)| port)))
        };
        let ((_, hour), long, short) = futures::join!(sum(RETENTION_S), sum(PREVIEW_WINDOW_S), sum(CURRENT_S / 2));
        MeasuredTraffic { hour, recent: vec![long, short] }
    }

    /// Calls per second in this zone, by the workload of the caller and the identifier of the service that it calls. A pair
    /// without calls is left out. `None` if calls are missing.
    pub(crate) async fn collect_call_rates(&self, mesh: &str, services: BTreeSet<String>) -> Option<CallRates> {
        // The resources of the mesh only add names and outcomes to the calls.
        let directory = MeshDirectory::new(self.site.zone(), std::iter::empty());
        let mut collector = self.start_collecting();
        let mut rates = CallRates::new();
        // The current rate replaces the average, where there is one.
        for window_s in [PREVIEW_WINDOW_S, CURRENT_S / 2] {
            let ports =
                collector.query(Some(mesh), Some(&services), SeriesFilter::Sums { window_s, with_callers: true }).await;
            let mut of_window = CallRates::new();
            for edge in collector.combine(&directory, ports).list_callers(&services, window_s) {
                *of_window.entry((edge.caller, edge.routed_from.unwrap_or(edge.service).kri)).or_default() +=
                    edge.traffic.calls();
            }
            rates.extend(of_window);
        }
        collector.is_complete(&self.store.snapshot(), mesh, PREVIEW_WINDOW_S).then_some(rates)
    }
}

async fn add_histories(
    collector: &mut TrafficCollector<'_>,
    directory: &MeshDirectory,
    mesh: &str,
    history_s: u32,
    services: &mut [ServiceTraffic],
) {
    let shown = services.iter().map(|row| row.service.kri.clone()).collect();
    collector.history_s = history_s;
    let ports = collector.query(Some(mesh), Some(&shown), SeriesFilter::History).await;
    collector.history_s = RETENTION_S;
    let facts = collector.combine(directory, ports);
    services.iter_mut().for_each(|row| row.history = facts.list_points(&row.service.kri, chart_step_s(history_s)));
}

/// The problems of some calls, and their root causes.
fn select_problems(all: &[TrafficProblem], is_meant: impl Fn(&ProblemScope) -> bool) -> Vec<TrafficProblem> {
    let is_selected =
        select_with_root_causes(all.iter().filter_map(|problem| problem.scope.as_deref()).collect(), is_meant);
    all.iter().filter(|problem| problem.scope.as_deref().is_some_and(&is_selected)).cloned().collect()
}

/// A filter for the problems that `is_meant` accepts, and for their root causes among `all`.
pub(crate) fn select_with_root_causes<F>(
    all: Vec<&ProblemScope>,
    is_meant: F,
) -> impl Fn(&ProblemScope) -> bool + use<F>
where
    F: Fn(&ProblemScope) -> bool,
{
    let roots = BTreeSet::from_iter(
        all.into_iter().filter(|calls| is_meant(calls)).filter_map(|calls| calls.root_cause.clone()),
    );
    move |calls| is_meant(calls) || roots.contains(&calls.port.service)
}
