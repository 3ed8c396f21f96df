//! Collects what is not in effect from the components of this replica.

use std::sync::Arc;

use api_types::{GroupStatus, ReplicaHealth, UnappliedList, UnappliedStatus, ZoneRefusal, ZoneVitals};
use controllers::identities::zone_trust;
use model::labels::{Site, ZONE};
use model::registry::peer_schema::PeerSchema;
use model::{Expiry, Fault, FaultReason, Key, Resource, Scope, registry};
use store::{ReconnectPeriod, State, Store};
use tokio::sync::watch;

use super::gateway_denials::DenialFinder;
use super::{credentials, gateways, rollouts, zone_ingresses};
use crate::ask::PeerClient;
use crate::blocking::run_blocking;
use crate::components::all::{ExpirySource, UnappliedSource};
use crate::components::group::Group;
use crate::components::reports;
use crate::components::running::RunningControlPlane;
use crate::questions::filter::StatusFilter;

/// Collects the resources that are not in effect: on this replica, on the others, and in the zones.
pub struct FaultCollector {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    pub(crate) instance_id: String,
    /// When this replica has started.
    pub(crate) started: model::Timestamp,
    /// `None` if this process serves no proxies.
    pub(crate) running: Option<Arc<dyn RunningControlPlane>>,
    pub(crate) group: Option<Arc<dyn Group>>,
    pub(crate) peers: PeerClient,
    pub(crate) denials: DenialFinder,
    pub(crate) unapplied_sources: Vec<UnappliedSource>,
    pub(crate) expiry_sources: Vec<ExpirySource>,
    /// The joins that this replica has refused.
    pub refused_joins: Arc<join_server::RefusedJoins>,
    /// The steps of new CAs and of transitions that wait for somebody. The list is current only on the leader.
    pub(crate) waiting_steps: watch::Sender<Vec<Fault>>,
}

impl FaultCollector {
    /// The faults that this replica knows, of stored resources, its proxies and its zones. The call does not wait for the store.
    pub fn own_faults(&self) -> UnappliedList {
        self.list_own_faults(None)
    }

    /// Lists these faults on a blocking thread, because that can check the whole mesh.
    pub(crate) async fn read_own_faults(self: &Arc<Self>, filter: Option<StatusFilter>) -> UnappliedList {
        let collector = Arc::clone(self);
        run_blocking(move || collector.list_own_faults(filter.as_ref())).await
    }

    pub(crate) fn list_own_faults(&self, filter: Option<&StatusFilter>) -> UnappliedList {
        let state = self.store.snapshot();
        let mut resources = self.store.ignored();
        resources.extend(list_without_mesh(&state));
        resources.extend(rbac::list_unresolved(&state));
        resources.extend(list_waiting_meshes(&state));
        resources.extend(rollouts::list_open(&state, &self.site));
        resources.extend(gateways::list_offline(&state, &self.site));
        resources.extend(gateways::list_unattached_policies(&state, &self.site, |_| true));
        resources.extend(self.refused_joins.report(&state));
        resources.extend(self.unapplied_sources.iter().flat_map(|source| source()));
        resources.extend(self.running.iter().flat_map(|running| match filter {
            Some(filter) => running.list_unapplied_for(&filter.mesh, &filter.list_keys(&state)),
            None => running.unapplied(),
        }));
        // Services have no credentials.
        let sources = self.expiry_sources.iter().filter(|_| filter.is_none_or(|it| !it.proxies.is_empty()));
        let is_wanted = |key: &Key| filter.is_none_or(|it| it.has_proxy(&key.mesh, &key.name));
        let expiries: Vec<_> = sources.flat_map(|source| source()).filter(|it| is_wanted(&it.key)).collect();
        let health = self.own_health(&expiries);
        resources.extend(list_expiring(expiries));
        resources.extend(list_expiring(self.find_invalid_certificates(&state, filter)));
        if self.store.leadership().borrow().leads {
            resources.extend(self.waiting_steps.borrow().iter().cloned());
        }
        resources.extend(self.peers.zones.iter().flat_map(|_| zone_trust::missing(&state)));
        if self.site.is_federated_zone() {
            resources.extend(zone_ingresses::list_missing(&state));
        }
        // Any proxy can report a fault of a service.
        let on_proxies = self.running.iter().flat_map(|running| reports::list_unapplied(&running.proxies(None)));
        let in_zones = self.peers.zones.iter().flat_map(|zones| zones.vitals()).flat_map(list_refused_copies);
        let all = resources.iter().map(UnappliedStatus::from).chain(on_proxies).chain(in_zones);
        let all = all.filter(|item| filter.is_none_or(|it| it.matches(&state, item)));
        let (warnings, items): (Vec<_>, Vec<_>) = all.partition(|item| item.reason.is_warning());
        UnappliedList { total: items.len(), items, warnings, unknown: Vec::new(), replicas: vec![health] }
    }

    /// The workload certificates that are invalid by the clock of this replica. It includes those that other replicas and its
    /// connected zones have issued, because they cannot see that their own clocks are wrong.
    fn find_invalid_certificates(&self, state: &State, filter: Option<&StatusFilter>) -> Vec<Expiry> {
        let now = clock::now();
        let zones = self.peers.zones.as_ref().map(|zones| zones.vitals());
        let is_current = |insight: &&Arc<Resource>| {
            zones.as_ref().is_none_or(|zones| insight.label(ZONE).is_some_and(|zone| zones.contains_key(zone)))
        };
        let insights: Vec<_> = match filter {
            Some(it) => it
                .proxies
                .iter()
                .filter_map(|name| state.get(&Key::new(registry::DATAPLANE_INSIGHT, &it.mesh, name)))
                .collect(),
            None => state.list_kind(registry::DATAPLANE_INSIGHT).collect(),
        };
        let certificates = insights
            .into_iter()
            .filter(is_current)
            .filter_map(|insight| credentials::read_workload_certificate(insight));
        certificates.filter(|it| credentials::is_invalid_at(it, now)).collect()
    }

    fn own_health(&self, expiries: &[Expiry]) -> ReplicaHealth {
        let now = clock::now();
        let group = self.group.as_ref().map(|group| group.status());
        ReplicaHealth {
            zone: String::new(),
            instance: self.instance_id.clone(),
            release: model::version::RELEASE.to_owned(),
            unix_time: now.as_second(),
            knows_leader: group
                .as_ref()
                .map_or_else(|| self.store.leadership().borrow().leads, |it| it.leader.is_some()),
            voters: group.as_ref().map_or(0, GroupStatus::voters),
            problem: group.and_then(|group| group.problem),
            disk: self.group.as_ref().and_then(|group| group.disk_space()),
            peer: None,
            features: PeerSchema::Current.list_names(),
            credentials: credentials::merge(expiries.iter().map(|expiry| credentials::describe(expiry, now))),
        }
    }
}

/// The credentials that are invalid or expire soon.
fn list_expiring(mut all: Vec<Expiry>) -> Vec<Fault> {
    /// A whole fleet can share one token. Those that expire first are listed, and the others counted.
    const LISTED_MAX: usize = 100;
    let now = clock::now();
    all.sort_by_key(|expiry| expiry.expires);
    let mut items = all.iter().filter_map(|expiry| expiry.report(now));
    let mut listed: Vec<_> = items.by_ref().take(LISTED_MAX).collect();
    if let (Some(first), more @ 1..) = (listed.first_mut(), items.count()) {
        first.message += &format!(" ({more} more credentials are not listed)");
    }
    listed
}

/// Policies and services of meshes that do not exist. Kubernetes stores them while the webhooks are not installed.
fn list_without_mesh(state: &State) -> impl Iterator<Item = Fault> {
    let kinds =
        registry::KINDS.iter().filter(|kind| kind.scope == Scope::Mesh && (kind.is_policy || kind.is_destination));
    let has_no_mesh = |key: &&Key| state.get(&Key::global(registry::MESH, &key.mesh)).is_none();
    let first = kinds.flat_map(|kind| state.first_in_each_mesh(*kind)).filter(has_no_mesh);
    first
        .flat_map(|key| state.in_mesh(key.kind, &key.mesh))
        .map(|resource| &resource.key)
        .map(|key| Fault::new(key, FaultReason::UnresolvedReference, format!("the mesh {:?} does not exist", key.mesh)))
}

/// The meshes whose changes wait for the end of a [`ReconnectPeriod`].
fn list_waiting_meshes(state: &State) -> impl Iterator<Item = Fault> {
    const MESSAGE: &str =
        "running proxies and other control planes keep their configuration until the rest have reconnected";
    let meshes = ReconnectPeriod::find(state).into_iter().flat_map(|_| state.list_kind(registry::MESH));
    meshes.map(|mesh| Fault::new(&mesh.key, FaultReason::WaitingForReconnects, MESSAGE))
}

fn list_refused_copies((zone, vitals): (String, ZoneVitals)) -> impl Iterator<Item = UnappliedStatus> {
    let by_zone = vitals.refused_by_zone.into_iter().map(|refusal| ("the zone", refusal));
    let by_global = vitals.refused_by_global.into_iter().map(|refusal| ("the global control plane", refusal));
    by_zone.chain(by_global).map(move |(by, ZoneRefusal { resource, reason })| UnappliedStatus {
        zone: zone.clone(),
        mesh: resource.mesh.clone(),
        reason: FaultReason::RefusedByZoneSync,
        origins: vec![resource],
        message: format!("{by} refused it: {reason}"),
        ..UnappliedStatus::default()
    })
}
