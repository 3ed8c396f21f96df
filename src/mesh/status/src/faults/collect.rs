//! Asks all replicas and zones what is not in effect.

use std::collections::BTreeSet;
use std::time::Duration;

use api_types::{UnappliedList, UnappliedStatus};
use model::labels::ZONE;
use model::registry::DATAPLANE;
use model::{Key, UnappliedReason};
use policy::selection::{Selection, select};
use policy::{Policy, ProxySubject};
use serde::{Deserialize, Serialize};
use store::State;

use super::features::list_ignored;
use crate::questions::question::{Gathered, Question};
use crate::questions::zone_questions::ZoneFaultsQuestion;
use crate::service::{StatusError, StatusService};

/// Asks a replica for [`StatusService::own_faults`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReplicaFaultsQuestion;

impl Question for ReplicaFaultsQuestion {
    type Answer = UnappliedList;
    const NAME: &'static str = "unapplied";
    const TIMEOUT: Duration = Duration::from_secs(2);
}

impl StatusService {
    /// What the replicas of this control plane know.
    pub async fn collect_replica_faults(&self) -> UnappliedList {
        let Gathered { answers, unreachable } = self.ask_replicas(&ReplicaFaultsQuestion).await;
        let mut list = UnappliedList { unknown: unreachable, ..self.own_faults() };
        for (peer, mut other) in answers {
            other.replicas.iter_mut().for_each(|replica| replica.peer = Some(peer.clone()));
            list.append(other);
        }
        list.items.extend(list_ignored(&self.store.snapshot(), &list.replicas).iter().map(UnappliedStatus::from));
        list.items.extend(self.list_denied_routes(&self.store.snapshot(), &[]));
        // Every replica reports the stored resources.
        for items in [&mut list.items, &mut list.warnings] {
            items.sort();
            items.dedup();
        }
        UnappliedList { total: list.items.len(), ..list }
    }

    /// What all replicas and the zones in `state` know. If `key` is a Dataplane, only its zone is asked.
    ///
    /// # Errors
    /// If this process has neither proxies nor zones.
    pub async fn collect_faults(&self, state: &State, key: Option<&Key>) -> Result<UnappliedList, StatusError> {
        if self.running.is_none() && self.zones.is_none() {
            return Err(StatusError::NoProxies);
        }
        let dataplane = key.filter(|key| key.kind == DATAPLANE && self.zones.is_some());
        let zones = match dataplane.and_then(|key| state.get(key)?.label(ZONE)) {
            Some(zone) => vec![zone.to_owned()],
            None => self.zone_names(state),
        };
        let (mut list, gathered) =
            futures::join!(self.collect_replica_faults(), self.ask_zones(zones, &ZoneFaultsQuestion));
        list.unknown.extend(gathered.unreachable);
        gathered.answers.into_iter().for_each(|(zone, answer)| list.append(set_zone(answer, &zone)));
        if dataplane.is_none() {
            let mut denied = self.collect_denied_routes(state, &[], &list.unknown).await;
            // Zones have reported the denials of their own backends, and several zones can serve one backend.
            let mut known = BTreeSet::from_iter(&list.items);
            denied.items = denied.items.iter().filter(|item| known.insert(item)).cloned().collect();
            list.append(denied);
        }
        list.unknown.sort_by(|a, b| a.zone().cmp(b.zone()));
        Ok(list)
    }
}

/// The list of a zone as the global control plane shows it.
fn set_zone(mut list: UnappliedList, zone: &str) -> UnappliedList {
    // The global control plane lists these itself.
    list.retain(|item| item.reason != UnappliedReason::RefusedByZoneSync);
    list.all_mut().for_each(|item| zone.clone_into(&mut item.zone));
    list.replicas.iter_mut().for_each(|replica| zone.clone_into(&mut replica.zone));
    list.unknown = list.unknown.into_iter().map(|peer| peer.in_zone(zone)).collect();
    list
}

/// Whether an item names the proxy, or is about a policy that selects it.
pub fn is_on_proxy(state: &State, dataplane: &Key, item: &UnappliedStatus) -> bool {
    let selects = || {
        let key = item.origins.first()?.key().filter(|key| key.kind.is_policy)?;
        let (policy, subject) = (Policy::read(state.get(&key)?).ok()?, ProxySubject::read(state.get(dataplane)?).ok()?);
        Some(select(&policy, &subject) != Selection::None)
    };
    item.mesh == *dataplane.mesh
        && (item.dataplane == *dataplane.name || item.dataplane.is_empty() && selects() == Some(true))
}
