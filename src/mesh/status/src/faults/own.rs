//! Collects what is not in effect from the components of this replica.

use controllers::identities::zone_trust;
use model::{Expiry, Key, Scope, Unapplied, UnappliedReason, registry};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::State;

use super::credentials::CredentialGroup;
use crate::control_plane::{UnappliedStatus, reports};
use crate::response::silent::Silent;
use crate::settings::ApiState;
use crate::zones::zone_question::{ZoneRefusal, ZoneVitals};

/// What is not in effect: the body of `GET /faults`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct UnappliedList {
    /// The number of `items`.
    pub(super) total: usize,
    /// The errors.
    pub items: Vec<UnappliedStatus>,
    /// What may be intended, see [`UnappliedReason::is_warning`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<UnappliedStatus>,
    /// Replicas and zones that did not answer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unknown: Vec<Silent>,
    /// Replicas that answered. Only control planes exchange this, for `GET /check`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(skip)]
    pub(crate) replicas: Vec<ReplicaHealth>,
}

/// What a replica says about itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReplicaHealth {
    /// Only set by a global control plane.
    #[serde(skip)]
    pub(crate) zone: String,
    pub(crate) instance: String,
    pub(crate) release: String,
    /// Its clock, in seconds.
    pub(crate) unix_time: i64,
    /// Without Raft, only the leader knows.
    pub(crate) knows_leader: bool,
    /// The voters of its Raft group; 0 with other stores.
    pub(crate) voters: usize,
    /// Its ID and address, if it is another replica of this control plane.
    #[serde(skip)]
    pub(crate) peer: Option<(u64, String)>,
    /// Release 0.1.0 does not report them.
    pub(crate) credentials: Option<Vec<CredentialGroup>>,
}

impl ReplicaHealth {
    fn of(api: &ApiState, expiries: &[Expiry]) -> Self {
        let now = model::Timestamp::now();
        let group = api.group.as_ref().map(|group| group.status());
        Self {
            zone: String::new(),
            instance: api.settings.instance_id.clone(),
            release: model::version::RELEASE.to_owned(),
            unix_time: now.as_second(),
            knows_leader: group
                .as_ref()
                .map_or_else(|| api.store.leadership().borrow().leads, |it| it.leader.is_some()),
            voters: group.map_or(0, |group| group.voters()),
            peer: None,
            credentials: Some(CredentialGroup::merge(expiries.iter().map(|expiry| CredentialGroup::of(expiry, now)))),
        }
    }
}

impl UnappliedList {
    /// What this replica knows: about stored resources, its proxies and its zones.
    pub fn of_this_replica(api: &ApiState) -> Self {
        let mut resources = api.store.ignored();
        resources.extend(without_mesh(&api.store.snapshot()));
        resources.extend(api.unapplied_sources.iter().flat_map(|source| source()));
        resources.extend(api.running.iter().flat_map(|running| running.unapplied()));
        let expiries: Vec<_> = api.expiry_sources.iter().flat_map(|source| source()).collect();
        let health = ReplicaHealth::of(api, &expiries);
        resources.extend(expiring(expiries));
        if api.store.leadership().borrow().leads {
            resources.extend(api.trust_waits.borrow().iter().cloned());
        }
        resources.extend(api.zones.iter().flat_map(|_| zone_trust::missing(&api.store.snapshot())));
        if api.settings.is_federated_zone() {
            resources.extend(super::zone_ingresses::missing(&api.store.snapshot()));
        }
        let of_proxies = api.running.iter().flat_map(|running| reports::unapplied(&running.proxies()));
        let of_zones = api.zones.iter().flat_map(|zones| zones.vitals()).flat_map(refused_copies);
        let all = resources.iter().map(UnappliedStatus::from).chain(of_proxies).chain(of_zones);
        let (warnings, items): (Vec<_>, Vec<_>) = all.partition(|item| item.reason.is_warning());
        Self { total: items.len(), items, warnings, unknown: Vec::new(), replicas: vec![health] }
    }

    /// Whether everybody answered.
    pub fn is_complete(&self) -> bool {
        self.unknown.is_empty()
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.items.extend(other.items);
        self.warnings.extend(other.warnings);
        self.unknown.extend(other.unknown);
        self.replicas.extend(other.replicas);
        self.total = self.items.len();
    }

    pub(crate) fn retain(&mut self, keeps: impl Fn(&UnappliedStatus) -> bool) {
        self.items.retain(&keeps);
        self.warnings.retain(&keeps);
        self.total = self.items.len();
    }

    /// The errors and the warnings.
    pub(crate) fn all_mut(&mut self) -> impl Iterator<Item = &mut UnappliedStatus> {
        self.items.iter_mut().chain(&mut self.warnings)
    }
}

/// The credentials that have expired or expire soon.
fn expiring(mut all: Vec<Expiry>) -> Vec<Unapplied> {
    /// A whole fleet can share one token. Those that expire first are listed, and the others counted.
    const LISTED_MAX: usize = 100;
    let now = model::Timestamp::now();
    all.sort_by_key(|expiry| expiry.expires);
    let mut items = all.iter().filter_map(|expiry| expiry.report(now));
    let mut listed: Vec<_> = items.by_ref().take(LISTED_MAX).collect();
    if let (Some(first), more @ 1..) = (listed.first_mut(), items.count()) {
        first.message += &format!(" ({more} more credentials are not listed)");
    }
    listed
}

/// Policies and services of meshes that do not exist. Kubernetes stores them while the webhooks are not installed.
fn without_mesh(state: &State) -> impl Iterator<Item = Unapplied> {
    let kinds =
        registry::KINDS.iter().filter(|kind| kind.scope == Scope::Mesh && (kind.is_policy || kind.is_destination));
    let has_no_mesh = |key: &&Key| state.get(&Key::global(registry::MESH, &key.mesh)).is_none();
    let first = kinds.flat_map(|kind| state.first_in_each_mesh(*kind)).filter(has_no_mesh);
    first.flat_map(|key| state.in_mesh(key.kind, &key.mesh)).map(|resource| &resource.key).map(|key| {
        Unapplied::new(key, UnappliedReason::UnresolvedReference, format!("the mesh {:?} does not exist", key.mesh))
    })
}

fn refused_copies((zone, vitals): (String, ZoneVitals)) -> impl Iterator<Item = UnappliedStatus> {
    let by_zone = vitals.refused_by_zone.into_iter().map(|refusal| ("the zone", refusal));
    let by_global = vitals.refused_by_global.into_iter().map(|refusal| ("the global control plane", refusal));
    by_zone.chain(by_global).map(move |(by, ZoneRefusal { resource, reason })| UnappliedStatus {
        zone: zone.clone(),
        mesh: resource.mesh.clone(),
        reason: UnappliedReason::RefusedByZoneSync,
        origins: vec![resource],
        message: format!("{by} refused it: {reason}"),
        ..UnappliedStatus::default()
    })
}
