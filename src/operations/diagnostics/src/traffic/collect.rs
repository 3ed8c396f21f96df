//! Runs the queries of one answer, and keeps track of what they lack.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use analysis::traffic::{MeshDirectory, TrafficClock, TrafficFacts};
use api_types::{ProxyCoverage, UnreachablePeer};
use call_stats::{
    MeshCoverage, PASSTHROUGH, PortSnapshot, RETENTION_S, ReportedPort, SeriesFilter, TrafficGap, TrafficQuery,
    TrafficSnapshot, TrafficThresholds, UnixSeconds,
};
use findings::LedgerReader;
use model::Kri;
use model::labels::Site;
use model::registry::DATAPLANE;
use status::{CallReader, Gathered};
use store::{State, Store};

use super::cache::ProblemCache;
use super::callers::CallerReviewer;
use super::changes::ChangeFinder;
use super::remedies::RemedyPreviewer;
use super::reporting::ProxyEvents;
use crate::explain::Explainer;

pub(super) struct TrafficCollector<'a> {
    inspector: &'a TrafficInspector,
    /// The times of the changes that may have stopped calls.
    pub(super) change_times: Vec<UnixSeconds>,
    /// How far histories go back.
    pub(super) history_s: u32,
    pub(super) clock: TrafficClock,
    /// The proxies that the first query has covered.
    coverage: Option<MeshCoverage>,
    /// When each gap last occurred in each zone.
    gaps: BTreeMap<(Arc<str>, TrafficGap), UnixSeconds>,
    pub(super) events: ProxyEvents,
    pub(super) unreachable: Vec<UnreachablePeer>,
}

/// Reports the rates of calls, and finds their problems. Clones share the cached problems.
#[derive(Clone)]
pub struct TrafficInspector {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    pub(crate) calls: CallReader,
    /// The open findings have the baselines of their calls.
    pub(crate) ledger: LedgerReader,
    pub(crate) changes: ChangeFinder,
    pub(crate) callers: CallerReviewer,
    pub(crate) explainer: Explainer,
    /// Without it, no rollback is advised.
    pub(crate) remedies: Option<Arc<dyn RemedyPreviewer>>,
    /// When calls count as failing or slow.
    pub(crate) thresholds: TrafficThresholds,
    /// The names of services whose failed calls are only warnings.
    pub(crate) tolerated_services: Vec<String>,
    pub(crate) problem_cache: ProblemCache,
}

impl TrafficInspector {
    pub(super) fn start_collecting(&self) -> TrafficCollector<'_> {
        TrafficCollector {
            inspector: self,
            change_times: Vec::new(),
            history_s: RETENTION_S,
            clock: read_clock(),
            coverage: None,
            gaps: BTreeMap::new(),
            events: ProxyEvents::default(),
            unreachable: Vec::new(),
        }
    }

    /// Adds the baselines of the open findings of this zone. A global control plane gets them with the answers of its zones.
    pub(crate) fn attach_baselines(&self, snapshot: &mut TrafficSnapshot) {
        self.ledger.read(&self.store.snapshot()).attach_baselines(&mut snapshot.ports, clock::now());
    }
}

impl TrafficCollector<'_> {
    /// The ports with calls, each with the zone that reported them. `None` selects all meshes or services.
    pub(super) async fn query(
        &mut self,
        mesh: Option<&str>,
        services: Option<&BTreeSet<String>>,
        series: SeriesFilter,
    ) -> Vec<(Arc<str>, PortSnapshot)> {
        self.clock = read_clock();
        let query = TrafficQuery {
            mesh: mesh.map(str::to_owned),
            services: services.cloned(),
            changes: self.change_times.clone(),
            history_s: self.history_s,
            ..TrafficQuery::new(series, self.clock.now)
        };
        let Gathered { answers, mut unreachable } = self.inspector.calls.collect_traffic(query).await;
        unreachable.retain(|peer| !self.unreachable.contains(peer));
        self.unreachable.extend(unreachable);
        let mut ports = Vec::new();
        let mut coverage = MeshCoverage::default();
        for (zone, mut snapshot) in answers {
            snapshot.ports.retain(|it| is_in_mesh(&it.port, mesh.unwrap_or(&it.port.mesh)));
            self.inspector.attach_baselines(&mut snapshot);
            let zone = Arc::<str>::from(zone);
            for (all, events) in
                [(&mut self.events.lost, snapshot.lost), (&mut self.events.overloaded, snapshot.overloaded)]
            {
                let wanted = events.into_iter().filter(|proxy| mesh.is_none_or(|mesh| *proxy.mesh == *mesh));
                all.extend(wanted.map(|proxy| (Arc::clone(&zone), proxy)));
            }
            let dropping = snapshot.dropping.into_iter().filter(|it| mesh.is_none_or(|mesh| *it.proxy.mesh == *mesh));
            self.events.dropping.extend(dropping.map(|it| (Arc::clone(&zone), it)));
            let notices = snapshot.notices.into_iter().filter(|(it, _)| mesh.is_none_or(|mesh| *it.mesh == *mesh));
            self.events.notices.extend(notices.map(|(proxy, notice)| (Arc::clone(&zone), proxy, notice)));
            coverage.add(&snapshot.coverage);
            self.gaps.extend(snapshot.gaps.into_iter().map(|(gap, time)| ((Arc::clone(&zone), gap), time)));
            ports.extend(snapshot.ports.into_iter().map(|port| (Arc::clone(&zone), port)));
        }
        self.coverage.get_or_insert(coverage);
        ports
    }

    /// Combines the answers to queries.
    pub(super) fn combine<'a>(
        &self,
        directory: &'a MeshDirectory,
        ports: Vec<(Arc<str>, PortSnapshot)>,
    ) -> TrafficFacts<'a> {
        TrafficFacts::new(directory, self.inspector.thresholds, self.clock, ports)
    }

    /// The proxies of a mesh, or of all.
    pub(super) fn count_proxies(&self, state: &State, mesh: Option<&str>) -> ProxyCoverage {
        let MeshCoverage { reporting, unsupported, .. } = self.coverage.clone().unwrap_or_default();
        let all = state.list_kind(DATAPLANE).filter(|it| mesh.is_none_or(|mesh| *it.key.mesh == *mesh));
        ProxyCoverage { reporting, unsupported, offline: all.filter(|it| !state.is_proxy_online(&it.key)).count() }
    }

    /// Whether no calls of the last `window_s` seconds are missing.
    pub(super) fn is_complete(&self, state: &State, mesh: &str, window_s: u32) -> bool {
        // Counting visits all proxies, and matters only if none reports.
        let has_reports = self.coverage.as_ref().is_some_and(|it| it.reporting > 0);
        let proxies = if has_reports { ProxyCoverage::default() } else { self.count_proxies(state, Some(mesh)) };
        self.describe_gaps(window_s, proxies).is_empty()
    }

    /// Why calls of the last `window_s` seconds are missing, as sentences.
    pub(super) fn describe_gaps(&self, window_s: u32, proxies: ProxyCoverage) -> Vec<String> {
        let of_zone = |zone: &str| {
            if self.inspector.site.zone().is_some() { String::new() } else { format!(" of zone {zone}") }
        };
        let mut notes = Vec::from_iter(self.unreachable.iter().map(|peer| match peer {
            UnreachablePeer::Zone { zone, why, .. } => format!("The calls of zone {zone} are missing: {why}."),
            UnreachablePeer::Replica { zone, address, why, .. } => {
                format!("The calls that replica {address}{} keeps are missing: {why}.", of_zone(zone))
            }
        }));
        for ((zone, gap), time) in &self.gaps {
            let zone = of_zone(zone);
            let age_s = self.clock.now.saturating_sub(*time);
            notes.extend((age_s < window_s).then(|| match gap {
                TrafficGap::Restart => format!("A replica{zone} started or stopped {age_s}s ago, so earlier calls are missing."),
                TrafficGap::Disconnected => format!("Proxies{zone} could not report their calls until {age_s}s ago."),
                TrafficGap::TableFull => {
                    format!("The table of a replica{zone} is full, so callers and instances are missing: raise traffic.maxSeries.")
                }
                TrafficGap::Truncated => format!("Some callers and instances{zone} do not fit into the answer: select fewer services."),
            }));
        }
        if let Some(MeshCoverage { unsupported: count @ 1.., examples, .. }) = &self.coverage {
            let names = examples.join(", ");
            notes.push(format!(
                "Proxies that run Kuma's kuma-dp or an older release report no calls: {count}, such as {names:.300}."
            ));
        } else if proxies.reporting == 0 && proxies.offline > 0 {
            notes.push("No proxy is connected, so none reports its calls.".to_owned());
        }
        notes
    }
}

/// The services and instances of a mesh, which give names to its calls.
pub(crate) fn read_directory(site: &Site, state: &State, mesh: &str) -> MeshDirectory {
    MeshDirectory::new(site.zone(), MeshDirectory::KINDS.into_iter().flat_map(|kind| state.in_mesh(kind, mesh)))
}

fn read_clock() -> TrafficClock {
    TrafficClock { now: status::read_traffic_clock(), system: clock::now() }
}

fn is_in_mesh(port: &ReportedPort, mesh: &str) -> bool {
    *port.mesh == *mesh
        && (port.service == PASSTHROUGH || Kri::parse(&port.service).is_some_and(|it| *it.mesh == *mesh))
}
