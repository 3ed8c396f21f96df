//! Asks all replicas and zones what is not in effect.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api_types::{UnappliedList, UnappliedStatus};
use futures::future::join_all;
use model::labels::{GATEWAY, ZONE};
use model::registry::DATAPLANE;
use model::{FaultReason, Key};
use policy::selection::{Selection, select};
use policy::{Policy, ProxySubject};
use serde::{Deserialize, Serialize};
use store::State;

use super::outdated_replicas::list_ignored;
use super::own::FaultCollector;
use crate::error::StatusError;
use crate::questions::filter::StatusFilter;
use crate::questions::peers::ReplicaAddress;
use crate::questions::question::{Gathered, NoAnswer, Question};
use crate::questions::zone_questions::ZoneFaultsQuestion;

/// Asks a replica for [`FaultCollector::own_faults`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReplicaFaultsQuestion;

impl Question for ReplicaFaultsQuestion {
    type Answer = UnappliedList;
    const NAME: &'static str = "unapplied";
    const TIMEOUT: Duration = Duration::from_secs(2);
}

/// Asks a replica for some of its faults.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FilteredReplicaFaultsQuestion(pub(crate) StatusFilter);

impl Question for FilteredReplicaFaultsQuestion {
    type Answer = UnappliedList;
    const NAME: &'static str = "filteredUnapplied";
    const TIMEOUT: Duration = ReplicaFaultsQuestion::TIMEOUT;
}

/// Asks a zone for some of its faults.
#[derive(Debug, Serialize, Deserialize)]
pub struct FilteredZoneFaultsQuestion(pub StatusFilter);

impl Question for FilteredZoneFaultsQuestion {
    type Answer = UnappliedList;
    const NAME: &'static str = "filteredFaults";
    const TIMEOUT: Duration = ZoneFaultsQuestion::TIMEOUT;
}

impl FaultCollector {
    /// The faults that the replicas of this control plane know.
    pub async fn collect_replica_faults(self: &Arc<Self>) -> UnappliedList {
        self.collect_replica_faults_for(None).await
    }

    /// Like [`Self::collect_replica_faults`], but the list may lack the faults that do not match the filter.
    pub async fn collect_replica_faults_for(self: &Arc<Self>, filter: Option<&StatusFilter>) -> UnappliedList {
        let Gathered { answers, unreachable } = self.ask_replicas_for_faults(filter).await;
        let mut list = UnappliedList { unknown: unreachable, ..self.read_own_faults(filter.cloned()).await };
        for (peer, mut other) in answers {
            other.replicas.iter_mut().for_each(|replica| replica.peer = Some(peer.clone()));
            list.append(other);
        }
        list.items.extend(list_ignored(&self.store.snapshot(), &list.replicas).iter().map(UnappliedStatus::from));
        if filter.is_none_or(|filter| !filter.proxies.is_empty()) {
            list.items.extend(self.denials.list_denied_routes(&self.store.snapshot(), &[]));
        }
        // Every replica reports the stored resources.
        for items in [&mut list.items, &mut list.warnings] {
            items.sort();
            items.dedup();
        }
        UnappliedList { total: list.items.len(), ..list }
    }

    /// The faults that all replicas and the zones in `state` know. If `key` is a Dataplane, only its zone is asked.
    ///
    /// # Errors
    /// If this process has neither proxies nor zones.
    pub async fn collect_faults(
        self: &Arc<Self>,
        state: &State,
        key: Option<&Key>,
        filter: Option<&StatusFilter>,
    ) -> Result<UnappliedList, StatusError> {
        if self.running.is_none() && self.peers.zones.is_none() {
            return Err(StatusError::NoProxies);
        }
        let dataplane = key.filter(|key| key.kind == DATAPLANE && self.peers.zones.is_some());
        let zones = match dataplane.and_then(|key| state.get(key)?.label(ZONE)) {
            Some(zone) => vec![zone.to_owned()],
            None => self.peers.zone_names(state),
        };
        let asked = join_all(zones.iter().map(|zone| self.ask_zone_for_faults(zone, filter)));
        let (mut list, answers) = futures::join!(self.collect_replica_faults_for(filter), asked);
        for (zone, answer) in zones.iter().zip(answers) {
            match answer {
                Ok(answer) => list.append(set_zone(answer, zone)),
                Err(why) => list.unknown.push(why.for_zone(zone)),
            }
        }
        let is_gateway = |key: &Key| state.get(key).is_some_and(|it| it.label(GATEWAY).is_some());
        if dataplane.map_or(filter.is_none(), is_gateway) {
            let mut denied = self.denials.collect_denied_routes(state, &[], &list.unknown).await;
            // Zones have reported the denials of their own backends, and several zones can serve one backend.
            let mut known = BTreeSet::from_iter(&list.items);
            denied.items = denied.items.iter().filter(|item| known.insert(item)).cloned().collect();
            list.append(denied);
        }
        list.unknown.sort_by(|a, b| a.zone().cmp(b.zone()));
        Ok(list)
    }

    async fn ask_replicas_for_faults(&self, filter: Option<&StatusFilter>) -> Gathered<UnappliedList, ReplicaAddress> {
        match filter {
            Some(filter) => self.peers.ask_replicas(&FilteredReplicaFaultsQuestion(filter.clone())).await,
            None => self.peers.ask_replicas(&ReplicaFaultsQuestion).await,
        }
    }

    async fn ask_zone_for_faults(&self, zone: &str, filter: Option<&StatusFilter>) -> Result<UnappliedList, NoAnswer> {
        match filter {
            Some(filter) => self.peers.ask_zone(zone, &FilteredZoneFaultsQuestion(filter.clone())).await,
            None => self.peers.ask_zone(zone, &ZoneFaultsQuestion).await,
        }
    }
}

/// The list of a zone as the global control plane shows it.
fn set_zone(mut list: UnappliedList, zone: &str) -> UnappliedList {
    // The global control plane lists these itself.
    list.retain(|item| item.reason != FaultReason::RefusedByZoneSync);
    list.all_mut().for_each(|item| zone.clone_into(&mut item.zone));
    list.replicas.iter_mut().for_each(|replica| zone.clone_into(&mut replica.zone));
    list.unknown = list.unknown.into_iter().map(|peer| peer.in_zone(zone)).collect();
    list
}

/// Whether an item names the proxy, or is about a policy that selects it.
pub fn is_on_proxy(state: &State, dataplane: &Key, item: &UnappliedStatus) -> bool {
    let selects = || {
        let key = item.origins.first()?.key().filter(|key| key.kind.is_policy)?;
        let policy = Policy::read(state.get(&key)?).ok()?;
        let subject = ProxySubject::read(state.get(dataplane)?).ok()?;
        Some(select(&policy, &subject) != Selection::None)
    };
    item.mesh == *dataplane.mesh
        && (item.dataplane == *dataplane.name || item.dataplane.is_empty() && selects() == Some(true))
}
