//! The impact of a write beyond acknowledgements: affected proxies that are offline, and what it leaves unapplied.

use std::collections::{BTreeMap, BTreeSet};

use model::kinds::dataplane::{Dataplane, Inbound};
use model::{Change, Key, UnappliedReason, registry};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use xds::{MeshView, Touched};

use super::list::UnappliedList;
use super::outages::Outages;
use super::written;
use crate::control_plane::{RunningControlPlane, UnappliedStatus};
use crate::settings::ApiState;

/// The impact of a write on one replica, or the sum of several.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct Impact {
    /// Number of affected proxies that are connected.
    pub(crate) online: usize,
    /// Affected proxies that are not.
    pub(crate) offline: BTreeSet<ProxyName>,
    /// Those of them whose Pods are ready. They are known to run, with endpoints that are no longer updated.
    #[serde(rename = "disconnectedPods", skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) disconnected_pods: BTreeSet<ProxyName>,
    #[serde(flatten)]
    pub(crate) outages: Outages,
    /// Errors that keep the write from taking effect, or that it caused.
    pub(crate) unapplied: BTreeSet<UnappliedStatus>,
    /// The same for warnings.
    pub(crate) warnings: BTreeSet<UnappliedStatus>,
    /// Whether calls that were allowed before the write are now denied. Connections that are open keep the old permissions until
    /// their server has drained them.
    #[serde(rename = "deniesCalls", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) denies_calls: bool,
    /// Whether it covers all resources, because those of the write are unknown or too many.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) unfiltered: bool,
}

/// The name of a proxy's Dataplane.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub(crate) struct ProxyName {
    /// Only set by a global control plane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) zone: String,
    pub(crate) mesh: String,
    pub(crate) name: String,
}

impl ProxyName {
    fn new(mesh: &str, name: &str) -> Self {
        Self { zone: String::new(), mesh: mesh.to_owned(), name: name.to_owned() }
    }
}

fn is_ready_pod(state: &store::State, proxy: &ProxyName) -> bool {
    let dataplane = state.get(&Key::new(registry::DATAPLANE, &proxy.mesh, &proxy.name));
    let of_pod = dataplane.filter(|dataplane| dataplane.label(model::labels::SERVICE_ACCOUNT).is_some());
    of_pod.and_then(|it| it.spec::<Dataplane>()).is_some_and(|spec| spec.inbounds().iter().any(Inbound::is_ready))
}

impl Impact {
    /// The impact on this replica of the last changes of these resources; without any, of all resources.
    pub(crate) fn of(api: &ApiState, running: &dyn RunningControlPlane, keys: &[Key]) -> Self {
        let (state, mut list) = (api.store.snapshot(), UnappliedList::of_this_replica(api));
        let changes = keys.iter().filter_map(|key| written::last_change(&state, key, state.revision()));
        let undo: Vec<_> = changes.map(|(_, it)| Change { key: it.key, before: it.after, after: it.before }).collect();
        let (mut affected, mut caused) = (BTreeSet::new(), BTreeSet::new());
        let mut denies_calls = false;
        for (view, _) in state.list_kind(registry::MESH).filter_map(|mesh| running.view(&mesh.key.name)) {
            let mut touched = if keys.is_empty() { Touched::All } else { Touched::None };
            if undo.iter().any(|change| MeshView::holds(view.mesh(), &change.key)) {
                let before;
                (before, touched) = view.fold(&undo);
                denies_calls = denies_calls || has_denied_calls(&state, &view, &undo);
                if !list.items.is_empty() {
                    caused.extend(new_errors(&before, &view));
                }
            }
            let names = view.dataplanes().map(|entry| entry.name()).filter(|name| touched.contains(name));
            affected.extend(names.map(|name| ProxyName::new(view.mesh(), name)));
        }
        list.retain(|item| {
            let is_affected = || affected.contains(&ProxyName::new(&item.mesh, &item.dataplane));
            keys.is_empty() || names_any(item, keys) || caused.contains(item) || is_affected() && obstructs(item, keys)
        });
        let connected = running.proxies();
        let online = connected.iter().filter(|it| affected.remove(&ProxyName::new(&it.id.mesh, &it.id.name))).count();
        let (unapplied, warnings) = (list.items.into_iter().collect(), list.warnings.into_iter().collect());
        let outages = Outages::of(&state, &connected.iter().map(|it| &*it.id.mesh).collect(), keys);
        let disconnected_pods = affected.iter().filter(|proxy| is_ready_pod(&state, proxy)).cloned().collect();
        Self {
            online,
            offline: affected,
            disconnected_pods,
            outages,
            unapplied,
            warnings,
            denies_calls,
            unfiltered: keys.is_empty(),
        }
    }

    /// Whether the write is in effect, apart from proxies that have not acknowledged it.
    pub(crate) fn is_applied(&self) -> bool {
        self.unapplied.is_empty()
            && (self.online > 0 || self.offline.is_empty() && self.outages.offline_meshes.is_empty())
    }

    /// Adds the report of another replica. A proxy is offline if it is connected to none.
    pub(crate) fn add_replica(&mut self, other: Self) {
        self.online = self.online.saturating_add(other.online);
        self.denies_calls |= other.denies_calls;
        self.offline.retain(|proxy| other.offline.contains(proxy));
        self.disconnected_pods.retain(|proxy| other.offline.contains(proxy));
        self.outages.add_replica(&other.outages);
        self.unapplied.extend(other.unapplied);
        self.warnings.extend(other.warnings);
    }

    /// Adds the report of a zone.
    pub(crate) fn add_zone(&mut self, zone: &str, other: Self) {
        let in_zone = |item| UnappliedStatus { zone: zone.to_owned(), ..item };
        self.online = self.online.saturating_add(other.online);
        self.denies_calls |= other.denies_calls;
        let of_zone = |proxy| ProxyName { zone: zone.to_owned(), ..proxy };
        self.offline.extend(other.offline.into_iter().map(of_zone));
        self.disconnected_pods.extend(other.disconnected_pods.into_iter().map(of_zone));
        self.outages.add_zone(zone, other.outages);
        self.unapplied.extend(other.unapplied.into_iter().map(in_zone));
        self.warnings.extend(other.warnings.into_iter().map(in_zone));
    }

    /// Keeps what concerns these resources, if a zone has reported on all of its own.
    pub(crate) fn narrow_to(&mut self, keys: &[Key]) {
        if self.unfiltered && !keys.is_empty() {
            self.outages.narrow_to(keys);
            self.unapplied.retain(|item| names_any(item, keys) || obstructs(item, keys));
            self.warnings.retain(|item| names_any(item, keys));
        }
    }
}

/// Later permissions are undone too: of two writes that deny the same call, neither makes a difference alone.
fn has_denied_calls(state: &store::State, view: &MeshView, undo: &[Change]) -> bool {
    let is_permission = |it: &&Change| [registry::MESH_TRAFFIC_PERMISSION, registry::MESH_TLS].contains(&it.key.kind);
    let own = undo.iter().filter(is_permission).filter_map(|it| written::last_change(state, &it.key, state.revision()));
    let first = own.map(|(revision, _)| revision).min().unwrap_or(state.revision());
    let later =
        state.recent_batches().take_while(|batch| batch.revision > first).flat_map(|batch| batch.changes.iter());
    let mut former = BTreeMap::new();
    // The newest change comes first, so the oldest version stays.
    former.extend(later.filter(is_permission).map(|it| (&it.key, &it.before)));
    former.extend(undo.iter().map(|it| (&it.key, &it.after)));
    let undo = former.into_iter().map(|(key, it)| Change {
        key: key.clone(),
        before: view.resource(key).cloned(),
        after: it.clone(),
    });
    let undo: Vec<_> = undo.collect();
    let (before, touched) = view.fold(&undo);
    answers::preview::denies_calls([&before, view], &undo, &touched)
}

/// The errors of a view whose resource did not have that reason before.
fn new_errors(before: &MeshView, after: &MeshView) -> impl Iterator<Item = UnappliedStatus> + use<> {
    let known: BTreeSet<_> = before.unapplied().into_iter().map(|item| (item.key, item.reason)).collect();
    let errors = after.unapplied().into_iter().filter(|item| !item.reason.is_warning());
    errors.filter(move |item| !known.contains(&(item.key.clone(), item.reason))).map(|item| (&item).into())
}

fn names_any(item: &UnappliedStatus, keys: &[Key]) -> bool {
    item.origins.iter().any(|origin| keys.iter().any(|key| origin.is(key)))
}

/// Whether an error of a proxy may keep these resources from it. Policies of a kind are merged, and only one of them is named
/// if the result is invalid. If the Dataplane is named, a listener or cluster is missing for an unknown policy.
pub(super) fn obstructs(item: &UnappliedStatus, keys: &[Key]) -> bool {
    let is_related = |kind: &str| kind == registry::DATAPLANE.name || keys.iter().any(|key| key.kind.name == kind);
    item.reason.blocks_proxy()
        || item.reason == UnappliedReason::InvalidConfiguration && item.origins.iter().any(|it| is_related(&it.kind))
}
