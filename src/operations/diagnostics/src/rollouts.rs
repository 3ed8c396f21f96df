//! Answers the controller of rollouts, which runs in this zone or in its global control plane.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use call_stats::{CallViewpoint, StageQuery};
use model::kinds::dataplane::ListenerType;
use model::kinds::mesh_rollout::{MeshRollout, RolloutPolicy, StagedPolicy, UnstagedPolicy, list_changes};
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::kri::display_name;
use model::labels::ZONE;
use model::registry::{DATAPLANE, MESH_ZONE_ADDRESS};
use model::{Change, Key};
use rollouts::{
    RolloutZones, StageFacts, StageObservation, StageRequest, ZoneCandidates, ZoneResults, rate_candidates,
};
use serde::{Deserialize, Serialize};
use status::{Question, StageReport, StatusError, run_blocking};
use xds::MeshView;
use xds::generators::dataplane::{inbounds, zone_listeners};
use xds::view::{DataplaneEntry, Details, PolicyReach, name_workload};
use zones::flow::{ZonePeer, copy_staged_policies};

use crate::config::read_metadata;
use crate::inspector::Inspector;
use crate::preview::PreviewQuestion;

/// Asks a zone which of its proxies these policies would change.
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

impl RolloutZones for Inspector {
    async fn list_candidates(
        &self,
        mesh: &str,
        spec: &MeshRollout,
        policies: &[StagedPolicy],
    ) -> ZoneResults<ZoneCandidates> {
        let copies = self.status.site.zone().is_none();
        let staged = if copies { copy_staged_policies(mesh, policies, &ZonePeer::new("")) } else { policies.to_vec() };
        let policies = spec.policies.iter().cloned().zip(staged).collect();
        self.ask_all(CandidatesQuestion { mesh: mesh.to_owned(), policies, copies }, |it| self.list_own_candidates(it))
            .await
    }

    async fn observe_stage(&self, request: StageRequest) -> ZoneResults<StageObservation> {
        self.ask_all(StageQuestion(request), |it| self.observe_own_stage(it.0)).await
    }
}

impl Inspector {
    /// Asks all zones of a global control plane. A zone asks only itself.
    async fn ask_all<Q: Question, F>(&self, question: Q, answer: impl FnOnce(Q) -> F) -> ZoneResults<Q::Answer>
    where
        F: Future<Output = Result<Q::Answer, StageError>>,
    {
        let Some(zone) = self.status.site.zone().map(str::to_owned) else {
            let all = self.status.ask_zones(self.status.zone_names(&self.status.store.snapshot()), &question).await;
            let missing = all.unreachable.iter().map(|peer| (peer.zone().to_owned(), peer.why().to_owned()));
            return ZoneResults { missing: missing.collect(), answers: all.answers };
        };
        match answer(question).await {
            Ok(answer) => ZoneResults { answers: [(zone, answer)].into(), missing: BTreeMap::new() },
            Err(why) => ZoneResults { answers: BTreeMap::new(), missing: [(zone, why.to_string())].into() },
        }
    }

    pub(crate) async fn list_own_candidates(&self, question: CandidatesQuestion) -> Result<ZoneCandidates, StageError> {
        let zone = self.clone();
        let (query, reach) = run_blocking(move || zone.find_changed(question)).await?;
        let report = self.status.collect_stage(query.clone(), None).await?;
        Ok(run_blocking(move || {
            rate_candidates(&query, &report.traffic, &reach, |it| report.answered.contains_key(it))
        })
        .await)
    }

    /// The proxies that a preview finds.
    fn find_changed(&self, question: CandidatesQuestion) -> Result<(StageQuery, Vec<PolicyReach>), StageError> {
        let (CandidatesQuestion { mesh, policies, copies }, state) = (question, self.status.store.snapshot());
        let (view, namespace) =
            (self.mesh_view(&state, &mesh), self.status.store.namespace_of_copies().filter(|_| copies));
        let changes = list_changes(&mesh, policies.iter().map(|(new, staged)| (new, staged)), namespace, |key| {
            view.resource(key)
        })?;
        let metadata = |name: &str| read_metadata(&state, &Key::new(DATAPLANE, &mesh, name)).unwrap_or_default();
        let changed = analysis::preview::compare(&view, &changes, metadata, |_| false)?.effect.changed_proxies;
        let proxies =
            changed.iter().filter_map(|name| view.dataplane(name)).map(|entry| with_workload(entry)).collect();
        let reach = list_reach([&view, &view.fold(&changes).0], &changes);
        Ok((StageQuery { mesh, proxies, ..StageQuery::default() }, reach))
    }

    pub(crate) async fn observe_own_stage(&self, request: StageRequest) -> Result<StageObservation, StageError> {
        let state = self.status.store.snapshot();
        let view = self.mesh_view(&state, &request.mesh);
        let members = request.members.get(&*view.settings().zone).cloned();
        let staged = match (&members, view.staged()) {
            (None, _) => None,
            (Some(_), Some(other)) if display_name(&other.rollout) != request.rollout => {
                return Err(StageError::OtherRollout(display_name(&other.rollout).to_owned()));
            }
            (Some(members), Some(staged)) if *staged.members == *members => Some(staged.clone()),
            (Some(_), _) => return Err(StageError::NotReceived),
        };
        let (members, thresholds) = (members.unwrap_or_default(), self.traffic_thresholds);
        let entries = Vec::from_iter(view.dataplanes().filter(|entry| members.contains(entry.name())).cloned());
        let query = build_query(&view, &request, &entries);
        let report = self.status.collect_stage(query.clone(), staged.as_ref().map(|it| &it.rollout.key)).await?;
        let observe = move || {
            let StageReport { traffic, answered, rejections } = report;
            let facts = StageFacts {
                query: &query,
                members: &members,
                traffic: &traffic,
                reach: &staged.map(|it| list_reach([&view, &it.view], &it.changes)).unwrap_or_default(),
                answered: &answered,
                rejections,
                served: list_served(&view, &entries),
                others: view.dataplanes().count() - entries.len(),
                is_online: &|name| state.is_proxy_online(&Key::new(DATAPLANE, &query.mesh, name)),
                thresholds,
            };
            facts.observe()
        };
        Ok(run_blocking(observe).await)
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
        let Some(zone) = address.label(ZONE).filter(|zone| request.members.contains_key(*zone)) else { continue };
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
