//! Answers the controller of rollouts, which runs in this zone or in its global control plane.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use analysis::preview::list_seen_breaks;
use api_types::MeshEffect;
use call_stats::{CallViewpoint, StageQuery};
use model::kinds::dataplane::ListenerType;
use model::kinds::mesh_rollout::{
    MeshRollout, RolloutPolicy, RolloutStatus, StagedPolicy, UnstagedPolicy, find_stop, list_changes,
};
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::kri::display_name;
use model::labels::{Site, ZONE};
use model::registry::{DATAPLANE, MESH, MESH_ROLLOUT, MESH_ZONE_ADDRESS};
use model::{Change, Key, Labels, Timestamp};
use rollouts::{
    DrainStage, RolloutBaseline, RolloutZones, StageFacts, StageObservation, StageRequest, ZoneCandidates, ZoneResults,
    rate_candidates,
};
use serde::{Deserialize, Serialize};
use status::{CallReader, PeerClient, Question, StageReport, StatusError, run_blocking};
use store::{Store, Txn};
use xds::MeshView;
use xds::generators::dataplane::{inbounds, zone_listeners};
use xds::view::{DataplaneEntry, Details, PolicyReach, name_workload};
use zones::flow::{ZonePeer, copy_staged_policies};

use crate::preview::{PreviewQuestion, Previewer, add_exceeded_limits, changes_limits};
use crate::traffic::collect::TrafficInspector;
use crate::views::MeshViews;

const BASELINE_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks a zone which of its proxies these policies would change, and which calls they would break.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CandidatesQuestion {
    mesh: String,
    policies: Vec<(RolloutPolicy, StagedPolicy)>,
    /// Whether they are from the global control plane.
    copies: bool,
}

impl Question for CandidatesQuestion {
    type Answer = ZoneCandidates;
    const NAME: &'static str = "candidates";
    const TIMEOUT: Duration = PreviewQuestion::TIMEOUT;
}

/// Asks a zone about a stage. One without proxies in it still has calls to those of other zones.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StageQuestion(pub(crate) StageRequest);

impl Question for StageQuestion {
    type Answer = StageObservation;
    const NAME: &'static str = "stage";
    const TIMEOUT: Duration = Duration::from_secs(5);
}

/// The policies of a rollout, compared with those in effect.
struct RolloutPreview {
    /// Before and after.
    views: [Arc<MeshView>; 2],
    changes: Vec<Change>,
    effect: MeshEffect,
}

/// Why a zone cannot say anything about a rollout.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StageError {
    #[error("it has not received this stage yet")]
    NotReceived,
    #[error("it first finishes rollout {0}")]
    OtherRollout(String),
    #[error(transparent)]
    Policy(#[from] UnstagedPolicy),
    #[error(transparent)]
    Status(#[from] StatusError),
    #[error(transparent)]
    Decode(#[from] xds::json::JsonError),
}

/// Collects the evidence on which the controller of rollouts decides.
#[derive(Clone)]
pub struct RolloutObserver {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    pub(crate) peers: PeerClient,
    pub(crate) calls: CallReader,
    pub(crate) views: MeshViews,
    pub(crate) traffic: TrafficInspector,
    pub(crate) previewer: Previewer,
}

impl RolloutZones for RolloutObserver {
    async fn list_candidates(
        &self,
        mesh: &str,
        spec: &MeshRollout,
        policies: &[StagedPolicy],
    ) -> ZoneResults<ZoneCandidates> {
        let copies = self.site.zone().is_none();
        let staged = if copies { copy_staged_policies(mesh, policies, &ZonePeer::new("")) } else { policies.to_vec() };
        let policies = spec.policies.iter().cloned().zip(staged).collect();
        self.ask_all(CandidatesQuestion { mesh: mesh.to_owned(), policies, copies }, |it| self.list_own_candidates(it))
            .await
    }

    async fn observe_stage(&self, request: StageRequest) -> ZoneResults<StageObservation> {
        self.ask_all(StageQuestion(request), |it| self.observe_own_stage(it.0)).await
    }
}

impl RolloutObserver {
    /// Asks all zones of a global control plane. A zone asks only itself.
    async fn ask_all<Q: Question, F>(&self, question: Q, answer: impl FnOnce(Q) -> F) -> ZoneResults<Q::Answer>
    where
        F: Future<Output = Result<Q::Answer, StageError>>,
    {
        let Some(zone) = self.site.zone().map(str::to_owned) else {
            let all = self.peers.ask_zones(self.peers.zone_names(&self.store.snapshot()), &question).await;
            let missing = all.unreachable.iter().map(|peer| (peer.zone().to_owned(), peer.why().to_owned()));
            return ZoneResults { missing: missing.collect(), answers: all.answers };
        };
        match answer(question).await {
            Ok(answer) => ZoneResults { answers: [(zone, answer)].into(), missing: BTreeMap::new() },
            Err(why) => ZoneResults { answers: BTreeMap::new(), missing: [(zone, why.to_string())].into() },
        }
    }

    pub(crate) async fn list_own_candidates(&self, question: CandidatesQuestion) -> Result<ZoneCandidates, StageError> {
        let observer = self.clone();
        let RolloutPreview { views, changes, mut effect } =
            run_blocking(move || observer.preview_policies(question)).await?;
        let changed = effect.changed_proxies.iter().filter_map(|name| views[0].dataplane(name));
        let proxies = changed.map(|entry| with_workload(entry)).collect();
        let query = StageQuery { mesh: views[0].mesh().to_string(), proxies, ..StageQuery::default() };
        let (report, traffic) = futures::join!(
            self.calls.collect_stage(query.clone(), None),
            self.traffic.measure_traffic(&query.mesh, None)
        );
        let report = report?;
        let traffic = Arc::new(traffic);
        if changes_limits(&changes) {
            add_exceeded_limits(&mut effect, views.clone(), Arc::clone(&traffic)).await;
        }
        let rate = move || {
            let reach = list_reach([&views[0], &views[1]], &changes);
            let mut candidates =
                rate_candidates(&query, &report.traffic, &reach, |it| report.answered.contains_key(it));
            candidates.broken = list_seen_breaks(&effect, &traffic.hour);
            candidates
        };
        Ok(run_blocking(rate).await)
    }

    fn preview_policies(&self, question: CandidatesQuestion) -> Result<RolloutPreview, StageError> {
        let CandidatesQuestion { mesh, policies, copies } = question;
        let state = self.store.snapshot();
        let view = self.views.mesh_view(&state, &mesh);
        let namespace = self.store.namespace_of_copies().filter(|_| copies);
        let changes = list_changes(&mesh, policies.iter().map(|(new, staged)| (new, staged)), namespace, |key| {
            view.resource(key)
        })?;
        let comparison =
            self.previewer.compare_mesh(&state, &view, &changes, analysis::preview::PreviewDetail::Everything)?;
        Ok(RolloutPreview { views: [view, Arc::new(comparison.after)], changes, effect: comparison.effect })
    }

    pub(crate) async fn observe_own_stage(&self, request: StageRequest) -> Result<StageObservation, StageError> {
        let state = self.store.snapshot();
        let view = self.views.mesh_view(&state, &request.mesh);
        let named = view.list_kind(MESH_ROLLOUT).filter(|it| display_name(it) == request.rollout);
        if let Some(stop) = named.filter_map(|copy| find_stop(copy, view.list_kind(MESH_ROLLOUT))).last() {
            return Ok(StageObservation::from_stop(&RolloutStatus::from_rollout(stop)));
        }
        let members = request.members.get(&*view.settings().zone).cloned();
        let staged = match (&members, view.staged()) {
            (None, _) => None,
            (Some(_), Some(other)) if display_name(&other.rollout) != request.rollout => {
                return Err(StageError::OtherRollout(display_name(&other.rollout).to_owned()));
            }
            (Some(members), Some(staged)) if *staged.members == *members => Some(staged.clone()),
            (Some(_), _) => return Err(StageError::NotReceived),
        };
        let members = members.unwrap_or_default();
        let thresholds = self.traffic.thresholds;
        let compared = (Arc::clone(&view), staged.clone());
        let reach = run_blocking(move || compared.1.map(|it| list_reach([&compared.0, &it.view], &it.changes)))
            .await
            .unwrap_or_default();
        let is_affected = |name: &str| {
            members.proxies.contains(name) || members.all && reach.iter().any(|it| it.proxies.contains(name))
        };
        let entries = Vec::from_iter(view.dataplanes().filter(|entry| is_affected(entry.name())).cloned());
        let served = list_served(&view, &entries);
        let mut query = build_query(&view, &request, &entries);
        if reach.iter().any(|it| it.inbound) {
            query.served.clone_from(&served);
        }
        let drain = staged.as_ref().and_then(|it| DrainStage::from_changes(&it.changes, &view.settings().zone));
        let mut report = self.calls.collect_stage(query.clone(), staged.as_ref().map(|it| &it.rollout.key)).await?;
        if let Some(staged) = &staged {
            let created = staged.rollout.meta.creation_time;
            match state.record(&RolloutBaseline::record(&request.mesh)).filter(|it| it.creation_time == created) {
                Some(baseline) => baseline.restore(&mut report.traffic),
                None => self.keep_baseline(&view, &request, &reach, created).await?,
            }
        }
        let observe = move || {
            let StageReport { traffic, answered, rejections } = report;
            let facts = StageFacts {
                request: &request,
                query: &query,
                members: &members,
                traffic: &traffic,
                reach: &reach,
                answered: &answered,
                rejections,
                served,
                others: view.dataplanes().count() - entries.len(),
                is_online: &|name| state.is_proxy_online(&Key::new(DATAPLANE, &query.mesh, name)),
                thresholds,
                drain,
            };
            facts.observe()
        };
        Ok(run_blocking(observe).await)
    }

    /// Stores the earlier calls of all proxies that a rollout will change. If that fails, the next observation tries again.
    async fn keep_baseline(
        &self,
        view: &MeshView,
        request: &StageRequest,
        reach: &[PolicyReach],
        creation_time: Timestamp,
    ) -> Result<(), StageError> {
        let changed = view.dataplanes().filter(|entry| reach.iter().any(|it| it.proxies.contains(entry.name())));
        let entries = Vec::from_iter(changed.cloned());
        let query = StageQuery { served: list_served(view, &entries), ..build_query(view, request, &entries) };
        let baseline = RolloutBaseline::new(creation_time, &self.calls.collect_stage(query, None).await?.traffic);
        let record = RolloutBaseline::record(&request.mesh);
        let Ok(spec) = record.encode(&baseline) else { return Ok(()) };
        let txn = Txn::new().put_owned(record.key(), Labels::new(), spec, Key::global(MESH, &request.mesh));
        // A zone without a quorum must still judge its stage.
        if !tokio::time::timeout(BASELINE_TIMEOUT, self.store.commit(txn)).await.is_ok_and(|it| it.is_ok()) {
            tracing::debug!(mesh = request.mesh, "could not store the calls from before a rollout");
        }
        Ok(())
    }
}

fn with_workload(entry: &DataplaneEntry) -> (Arc<str>, Arc<str>) {
    (Arc::clone(entry.name()), name_workload(&entry.labels, entry.name()).into())
}

fn list_reach(views: [&MeshView; 2], changes: &[Change]) -> Vec<PolicyReach> {
    changes.iter().map(|change| PolicyReach::compare(views, &change.key)).collect()
}

fn build_query(view: &MeshView, request: &StageRequest, members: &[Arc<DataplaneEntry>]) -> StageQuery {
    let StageRequest { rollout_age_s, stage_age_s, .. } = *request;
    let mut query = StageQuery { mesh: request.mesh.clone(), rollout_age_s, stage_age_s, ..StageQuery::default() };
    for entry in members {
        let (name, workload) = with_workload(entry);
        let egresses =
            zone_listeners(&entry.spec, ListenerType::ZoneEgress).into_iter().map(|it| (it.address, it.port));
        for (ip, port) in inbounds(&entry.spec).into_iter().map(|it| (it.address, it.port)).chain(egresses) {
            let group = (CallViewpoint::Reached, Arc::clone(&workload));
            query.addresses.extend(ip.parse().map(|ip| (SocketAddr::new(ip, port), group)));
        }
        query.proxies.insert(name, workload);
    }
    for address in view.list_kind(MESH_ZONE_ADDRESS).filter(|address| !address.is_local()) {
        let Some(zone) = address.label(ZONE) else { continue };
        let ingresses = address.spec().into_iter().flat_map(MeshZoneAddress::endpoints);
        query.addresses.extend(ingresses.map(|ingress| (ingress.into(), (CallViewpoint::ReachedZone, zone.into()))));
    }
    query
}

/// The services whose calls pass through these proxies. A zone ingress has all.
fn list_served(view: &MeshView, members: &[Arc<DataplaneEntry>]) -> BTreeSet<String> {
    let has_ingress = members.iter().any(|entry| entry.spec.has_listener(ListenerType::ZoneIngress));
    let own =
        BTreeSet::from_iter(members.iter().flat_map(|it| view.list_served_ports(it)).map(|(service, ..)| &service.kri));
    let served = view.destinations().filter(|service| match &service.details {
        Details::MultiZone(parts) => has_ingress || parts.iter().any(|part| own.contains(part)),
        Details::Service { .. } | Details::External(_) => has_ingress || own.contains(&service.kri),
    });
    served.map(|service| service.kri.to_string()).collect()
}
