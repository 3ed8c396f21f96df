//! The routes of gateways whose backends deny all their requests.
//!
//! A zone decides about its own backends. A global control plane asks the zones of the gateways for their calls, and then the
//! zones of the backends for a decision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use analysis::gateways::{GatewayCall, GatewayDenial, decide_gateway_calls, list_gateway_calls};
use api_types::{NamedResource, UnappliedList, UnappliedStatus, UnreachablePeer};
use futures::future::join_all;
use model::FaultReason::UnresolvedReference;
use model::labels::{GATEWAY, Site, ZONE};
use model::registry::{DATAPLANE, MESH_GATEWAY, MESH_IDENTITY, MESH_TLS, MESH_TRAFFIC_PERMISSION, ROUTES};
use model::{Fault, Key, Kind};
use serde::{Deserialize, Serialize};
use store::{State, Store};

use crate::ask::PeerClient;
use crate::components::running::RunningControlPlane;
use crate::global_names::{GlobalNames, name_at_global};
use crate::questions::question::Question;
use crate::written::{undo_last_changes, undo_later_permissions};

/// A write of these can make any backend deny a gateway.
const DECIDING_KINDS: [Kind; 3] = [MESH_TRAFFIC_PERMISSION, MESH_TLS, MESH_IDENTITY];

/// Which denials in a mesh are wanted: those of written routes, and those that other written resources have caused.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct DenialFilter {
    mesh: String,
    /// Without any, all denials are wanted.
    written: Vec<NamedResource>,
}

impl DenialFilter {
    /// A filter for each mesh with a gateway that the written resources can cut off.
    fn list(state: &State, written: &[Key]) -> Vec<Self> {
        let is_relevant = |key: &&Key| DECIDING_KINDS.contains(&key.kind) || ROUTES.contains(&key.kind);
        let filters = state.first_in_each_mesh(MESH_GATEWAY).map(|first| Self {
            mesh: first.mesh.to_string(),
            written: written.iter().filter(|it| it.mesh == first.mesh).filter(is_relevant).map(Into::into).collect(),
        });
        filters.filter(|it| written.is_empty() || !it.written.is_empty()).collect()
    }

    fn list_deciding(&self) -> Vec<Key> {
        self.written.iter().filter_map(NamedResource::key).filter(|key| DECIDING_KINDS.contains(&key.kind)).collect()
    }

    fn includes_route(&self, route: &Key) -> bool {
        self.written.is_empty() || self.written.iter().any(|it| it.is(route))
    }

    fn report(&self, route: &Key, denial: Option<&GatewayDenial>) -> Option<UnappliedStatus> {
        let denial = denial.filter(|it| it.is_new || self.includes_route(route))?;
        Some((&Fault::new(route, UnresolvedReference, &denial.message)).into())
    }
}

/// Asks a zone for the calls of its gateways, each with its routes.
#[derive(Debug, Serialize, Deserialize)]
pub struct GatewayCallsQuestion(DenialFilter);

impl Question for GatewayCallsQuestion {
    type Answer = Vec<(GatewayCall, Vec<NamedResource>)>;
    const NAME: &'static str = "gatewayCalls";
    const TIMEOUT: Duration = Duration::from_secs(4);
}

/// Asks a zone whether its backends deny calls of gateways. The answer has an item for each call, or none if the zone lacks the mesh.
#[derive(Debug, Serialize, Deserialize)]
pub struct GatewayDenialsQuestion {
    filter: DenialFilter,
    calls: Vec<GatewayCall>,
}

impl Question for GatewayDenialsQuestion {
    type Answer = Vec<Option<GatewayDenial>>;
    const NAME: &'static str = "gatewayDenials";
    const TIMEOUT: Duration = Duration::from_secs(4);
}

/// Finds the routes of gateways that their backends deny.
#[derive(Clone)]
pub struct DenialFinder {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    /// `None` if this process serves no proxies.
    pub(crate) running: Option<Arc<dyn RunningControlPlane>>,
    pub(crate) peers: PeerClient,
}

impl DenialFinder {
    /// The denials within this zone that concern the written resources; without any, all. They are the same on all replicas.
    pub(crate) fn list_denied_routes(&self, state: &State, written: &[Key]) -> Vec<UnappliedStatus> {
        let mut found = Vec::new();
        for filter in DenialFilter::list(state, written) {
            let Some((view, _)) = self.running.as_ref().and_then(|it| it.view(&filter.mesh)) else { continue };
            let undo = undo_later_permissions(state, &view, &undo_last_changes(state, &filter.list_deciding()));
            let (calls, routes): (Vec<_>, Vec<_>) =
                list_gateway_calls(&view, |route| !undo.is_empty() || filter.includes_route(route)).into_iter().unzip();
            for (denial, routes) in decide_gateway_calls(&view, &calls, &undo).into_iter().zip(routes) {
                found.extend(routes.iter().filter_map(|route| filter.report(route, denial.as_ref())));
            }
        }
        found
    }

    /// The same within and between the zones of a global control plane. Zones that are `unreachable` are not asked again.
    pub(crate) async fn collect_denied_routes(
        &self,
        state: &State,
        written: &[Key],
        unreachable: &[UnreachablePeer],
    ) -> UnappliedList {
        let mut zones = self.peers.zone_names(state);
        let mut list = UnappliedList::default();
        zones.retain(|name| {
            !unreachable.iter().any(|it| matches!(it, UnreachablePeer::Zone { zone, .. } if zone == name))
        });
        if !zones.is_empty() {
            let filters = DenialFilter::list(state, written);
            let of_meshes =
                join_all(filters.iter().map(|filter| self.collect_mesh_denials(state, filter, &zones))).await;
            of_meshes.into_iter().for_each(|found| list.append(found));
        }
        list
    }

    async fn collect_mesh_denials(&self, state: &State, filter: &DenialFilter, zones: &[String]) -> UnappliedList {
        let with_gateway: BTreeSet<_> =
            state.in_mesh(DATAPLANE, &filter.mesh).filter_map(|it| it.label(GATEWAY).and(it.label(ZONE))).collect();
        let calling = zones.iter().filter(|zone| with_gateway.contains(zone.as_str())).cloned().collect();
        let gathered = self.peers.ask_zones(calling, &GatewayCallsQuestion(filter.clone())).await;
        let mut by_called = BTreeMap::<_, (Vec<_>, Vec<_>)>::new();
        for (from, answer) in gathered.answers {
            for (call, routes) in answer.into_iter().filter(|(call, _)| zones.contains(&call.zone)) {
                by_called.entry(call.zone.clone()).or_default().extend([(call, (from.clone(), routes))]);
            }
        }
        let asked = by_called.into_iter().map(|(zone, (calls, origins))| async move {
            let answer = self.peers.ask_zone(&zone, &GatewayDenialsQuestion { filter: filter.clone(), calls }).await;
            answer.map(|denials| (denials, origins)).map_err(|why| why.for_zone(&zone))
        });
        let mut list = UnappliedList { unknown: gathered.unreachable, ..UnappliedList::default() };
        for result in join_all(asked).await {
            let Ok((denials, origins)) = result.map_err(|zone| list.unknown.push(zone)) else { continue };
            for (denial, (zone, routes)) in denials.into_iter().zip(origins) {
                let found = routes.iter().filter_map(|route| filter.report(&route.key()?, denial.as_ref()));
                list.items.extend(found.map(|item| UnappliedStatus { zone: zone.clone(), ..item }));
            }
        }
        list
    }

    /// Answers the global control plane.
    pub fn report_gateway_calls(
        &self,
        GatewayCallsQuestion(filter): &GatewayCallsQuestion,
    ) -> Vec<(GatewayCall, Vec<NamedResource>)> {
        let Some((view, _)) = self.running.as_ref().and_then(|it| it.view(&filter.mesh)) else { return Vec::new() };
        let rename = |key: &Key| Some(Key::new(key.kind, &key.mesh, &name_at_global(&self.site, view.resource(key)?)));
        let wants_all = !filter.list_deciding().is_empty();
        let calls =
            list_gateway_calls(&view, |route| wants_all || rename(route).is_some_and(|it| filter.includes_route(&it)));
        let rename_all = |routes: BTreeSet<Key>| routes.iter().filter_map(rename).map(|key| (&key).into()).collect();
        calls.into_iter().map(|(call, routes)| (call, rename_all(routes))).collect()
    }

    /// Answers the global control plane.
    pub fn report_gateway_denials(
        &self,
        GatewayDenialsQuestion { filter, calls }: &GatewayDenialsQuestion,
    ) -> Vec<Option<GatewayDenial>> {
        let Some((view, _)) = self.running.as_ref().and_then(|it| it.view(&filter.mesh)) else { return Vec::new() };
        let names = GlobalNames { state: &self.store.snapshot(), site: &self.site };
        let copies = Vec::from_iter(filter.list_deciding().iter().filter_map(|key| names.find_copy(key)));
        let undo = undo_later_permissions(names.state, &view, &undo_last_changes(names.state, &copies));
        decide_gateway_calls(&view, calls, &undo)
    }
}
