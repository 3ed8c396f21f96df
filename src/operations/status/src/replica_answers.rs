//! The questions that a replica answers for the others.

use std::future::ready;

use model::registry::peer_schema::PeerSchema;
use serde_json::{Value, json};

use crate::ask::ForwardToZone;
use crate::connections::live_insights::ReplicaStreamsQuestion;
use crate::connections::load::LoadQuestion;
use crate::connections::lost_proxies::ConnectedProxiesQuestion;
use crate::error::StatusError;
use crate::faults::collect::{FilteredReplicaFaultsQuestion, ReplicaFaultsQuestion};
use crate::faults::outdated_replicas::SchemaQuestion;
use crate::propagation::own::ReplicaPropagationQuestion;
use crate::questions::dispatch::Dispatcher;
use crate::questions::wire::{ReplicaRefusal, ZoneReply};
use crate::reports::callers::ReplicaCallersQuestion;
use crate::reports::charts::ArchiveQuestion;
use crate::reports::monitors::{MonitorQuestion, MonitorRole};
use crate::reports::stage::ReplicaStageQuestion;
use crate::reports::traffic::ReplicaTrafficQuestion;
use crate::service::StatusService;
use crate::zone_vitals::ConnectedZonesQuestion;

impl StatusService {
    /// Answers a message of another replica, or says why there is no answer.
    pub async fn answer_replica(&self, message: &Value) -> Value {
        let running = self.running.as_ref();
        let zones = self.peers.zones.as_deref();
        let dispatcher = Dispatcher::new(message.to_string())
            .on(|_: ReplicaFaultsQuestion| self.faults.read_own_faults(None))
            .on(|FilteredReplicaFaultsQuestion(filter)| self.faults.read_own_faults(Some(filter)))
            .on(|_: SchemaQuestion| ready(PeerSchema::Current.list_names()))
            .on(|ReplicaStreamsQuestion(proxies)| ready(self.streams.find_own_streams(&proxies)))
            .on(|_: ConnectedProxiesQuestion| ready(self.streams.list_own_proxies()))
            .on(|_: LoadQuestion| ready(self.load.read_own_load()))
            .on(|_: MonitorQuestion| {
                ready(MonitorRole { leads: self.store.leadership().borrow().leads, has_receivers: self.has_receivers })
            })
            .on(|ReplicaTrafficQuestion(query)| self.calls.read_own_traffic(query))
            .on(|_: ArchiveQuestion| self.calls.edit_charts(|charts| charts.zone.clone()))
            .on(|ReplicaCallersQuestion(mesh)| ready(self.calls.read_recent_callers(&mesh, &|_| true)))
            .try_on(|question: ReplicaStageQuestion| self.calls.read_own_stage(question))
            .try_on(|question: ReplicaPropagationQuestion| async move {
                Ok::<_, StatusError>(question.answer(&self.faults, running.ok_or(StatusError::NoProxies)?).await)
            })
            .try_on(|_: ConnectedZonesQuestion| ready(zones.map(|zones| zones.vitals()).ok_or(StatusError::NoZones)))
            .on(|forwarded: ForwardToZone| async move {
                let Some(zones) = zones else { return ZoneReply::NotConnected };
                forwarded.question.send(zones, &forwarded.zone).await
            });
        dispatcher.finish().await.unwrap_or_else(|error| {
            tracing::warn!(?error, "could not answer a message of another replica");
            json!(ReplicaRefusal::from(error))
        })
    }
}
