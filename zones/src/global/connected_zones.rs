//! The registry of the zones that are connected to this instance (replica) of the global control plane.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use actors::Lockouts;
use model::kinds::zone_insight::ZoneInsight;
use model::registry::peer_schema::PeerSchema;
use model::{Expiry, Fault};
use serde::{Deserialize, Serialize};
use store::State;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;
use wire::zone_link::AdminQuestion;
use wire::zone_link::request::Question;

use super::questions::{CountedAnswer, QuestionError};
use crate::kds::AdminStream;
use crate::link::{RefusedResource, SentRevisions, is_same_store};

/// The maximum number of queries that can wait to be sent to a zone.
const QUESTIONS_MAX: usize = 64;

/// The status of a zone, as seen by the instance that holds its connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ZoneStatus {
    /// The version of the zone's control plane.
    pub version: String,
    /// The number of replicas of the zone's control plane.
    pub replicas: u32,
    /// The number of proxies that are connected to the zone's replicas.
    pub proxies: u32,
    /// The latest revision of the global control plane that had changes for the zone.
    pub sent: u64,
    /// The latest revision of the global control plane that the zone has stored.
    pub received: u64,
    /// The latest revision of the global control plane that all proxies of the zone have acknowledged.
    pub acknowledged: u64,
    /// The number of revisions that the zone has not stored yet. Only revisions with changes for the zone count.
    pub behind: u64,
    /// The resources of this control plane that the zone has rejected.
    pub refused_by_zone: Vec<RefusedResource>,
    /// The resources of the zone that this control plane has rejected.
    pub refused_by_global: Vec<RefusedResource>,
    /// See [`crate::flow::ZonePeer::schema`].
    #[serde(skip)]
    pub schema: PeerSchema,
    /// The expiry of the zone token. Set only for zones that run Kuma: all other zones report the expiry themselves, because
    /// they know whether their token was renewed.
    #[serde(skip)]
    pub token: Option<Expiry>,
}

/// A query ([`Question`]) to a zone, with the channel for its answer.
#[derive(Debug)]
pub(super) struct AskedQuestion {
    pub(super) question: Question,
    pub(super) reply: oneshot::Sender<Result<CountedAnswer, QuestionError>>,
}

/// The registry of the zones that are connected to this instance. Clones share the same registry.
#[derive(Clone, Debug, Default)]
pub struct ConnectedZones {
    zones: Arc<Mutex<BTreeMap<Arc<str>, ConnectedZone>>>,
    /// Zones that run Kuma answer requests for Envoy's admin API on separate streams. These streams are registered separately,
    /// because they may connect to a different global instance than the zone's main stream does.
    admin_streams: Arc<Mutex<AdminStreams>>,
    pub(super) lockouts: Arc<Lockouts>,
}

/// The queue of queries for each admin stream, by zone and stream.
type AdminStreams = BTreeMap<(Arc<str>, AdminStream), mpsc::Sender<AskedQuestion>>;

#[derive(Clone, Debug)]
struct ConnectedZone {
    /// The identifier of the zone's store; `None` for a zone that runs Kuma.
    store: Option<String>,
    status: watch::Sender<ZoneStatus>,
    sent: watch::Sender<SentRevisions>,
    questions: mpsc::Sender<AskedQuestion>,
    closing: CancellationToken,
}

/// The registration of a connected zone in [`ConnectedZones`]. Dropping it unregisters the zone.
#[derive(Debug)]
pub(super) struct ZoneSlot {
    zones: ConnectedZones,
    pub(super) zone: Arc<str>,
    pub(super) status: watch::Sender<ZoneStatus>,
    /// Which revisions of this control plane had changes for the zone.
    pub(super) sent: watch::Sender<SentRevisions>,
    /// Cancelled when a newer connection of the same zone replaces this one.
    pub(super) closing: CancellationToken,
}

impl ConnectedZones {
    /// Registers the connection of a zone. If an earlier connection has the same store identifier, that connection comes from the
    /// zone's previous leader, and is closed. Returns `None` if a different zone with the same name is connected.
    ///
    /// Zones that run Kuma send no store identifier, so their reconnects look like a different zone. Such a reconnect is rejected
    /// until the earlier connection has ended.
    pub(super) fn register(
        &self,
        zone: &str,
        store: Option<&str>,
    ) -> Option<(ZoneSlot, mpsc::Receiver<AskedQuestion>)> {
        let zone: Arc<str> = zone.into();
        let status = watch::Sender::new(ZoneStatus::default());
        let sent = watch::Sender::default();
        let (questions, questions_receiver) = mpsc::channel(QUESTIONS_MAX);
        let closing = CancellationToken::new();
        let mut zones = self.lock();
        if let Some(earlier) = zones.get(&zone) {
            let is_same =
                earlier.store.as_deref().zip(store).is_some_and(|(earlier, store)| is_same_store(earlier, store));
            if !is_same {
                return None;
            }
            earlier.closing.cancel();
        }
        let store = store.map(str::to_owned);
        let entry =
            ConnectedZone { store, status: status.clone(), sent: sent.clone(), questions, closing: closing.clone() };
        zones.insert(Arc::clone(&zone), entry);
        drop(zones);
        Some((ZoneSlot { zones: self.clone(), zone, status, sent, closing }, questions_receiver))
    }

    /// Whether a zone is connected to this instance by the link protocol, and therefore does not run Kuma.
    pub(super) fn is_linked(&self, zone: &str) -> bool {
        self.lock().get(zone).is_some_and(|entry| entry.store.is_some())
    }

    /// Registers an admin stream of a zone that runs Kuma. Returns `None` if the zone already has this stream open.
    pub(super) fn register_admin_stream(
        &self,
        zone: &str,
        stream: AdminStream,
    ) -> Option<mpsc::Receiver<AskedQuestion>> {
        let (questions, questions_receiver) = mpsc::channel(QUESTIONS_MAX);
        let mut streams = self.admin_streams.lock().unwrap_or_else(PoisonError::into_inner);
        streams.retain(|_, questions| !questions.is_closed());
        match streams.entry((zone.into(), stream)) {
            Entry::Vacant(place) => place.insert(questions),
            Entry::Occupied(_) => return None,
        };
        Some(questions_receiver)
    }

    /// Updates the status of a zone, if it is connected.
    pub(super) fn update_status(&self, zone: &str, change: impl FnOnce(&mut ZoneStatus)) {
        if let Some(entry) = self.lock().get(zone) {
            entry.status.send_modify(change);
        }
    }

    /// Reports the zones that this instance rejects because of their tokens.
    pub fn lockouts(&self, state: &State) -> Vec<Fault> {
        self.lockouts.report(|zone| state.spec(&ZoneInsight::key(&zone.name)).is_some_and(ZoneInsight::is_online))
    }

    /// The status of each connected zone, by name.
    pub fn status(&self) -> BTreeMap<String, ZoneStatus> {
        self.lock().iter().map(|(zone, entry)| (zone.to_string(), entry.status.borrow().clone())).collect()
    }

    /// Returns two watch receivers for a connected zone: one for the revisions that had changes for the zone, and one for the
    /// zone's status. The first is `None` for a zone that runs Kuma.
    pub(super) fn watch(
        &self,
        zone: &str,
    ) -> Option<(Option<watch::Receiver<SentRevisions>>, watch::Receiver<ZoneStatus>)> {
        let zones = self.lock();
        let entry = zones.get(zone)?;
        Some((entry.store.is_some().then(|| entry.sent.subscribe()), entry.status.subscribe()))
    }

    /// Sends a query to a zone, and waits for the body of its answer.
    ///
    /// # Errors
    /// When the zone is not connected to this instance, or cannot answer.
    pub async fn ask(&self, zone: &str, question: Question) -> Result<Vec<u8>, QuestionError> {
        let not_connected = || QuestionError::NotConnected(zone.to_owned());
        let questions = self.find_question_queue(zone, &question).ok_or_else(not_connected)?;
        let (reply, answer) = oneshot::channel();
        questions.send(AskedQuestion { question, reply }).await.map_err(|_| not_connected())?;
        answer.await.map_err(|_| not_connected())?.map(|answer| answer.body)
    }

    fn find_question_queue(&self, zone: &str, question: &Question) -> Option<mpsc::Sender<AskedQuestion>> {
        if let Question::Admin(AdminQuestion { page: Some(page), .. }) = question
            && !self.is_linked(zone)
        {
            let streams = self.admin_streams.lock().unwrap_or_else(PoisonError::into_inner);
            let stream = streams.get(&(zone.into(), AdminStream::for_page(page)));
            if let Some(questions) = stream.filter(|questions| !questions.is_closed()) {
                return Some(questions.clone());
            }
        }
        self.lock().get(zone).map(|entry| entry.questions.clone())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, ConnectedZone>> {
        self.zones.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for ZoneSlot {
    fn drop(&mut self) {
        let mut zones = self.zones.lock();
        // If this slot was cancelled, the entry already belongs to a newer connection.
        if !self.closing.is_cancelled() {
            zones.remove(&self.zone);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_zone_takes_the_place_of_an_earlier_connection() {
        let zones = ConnectedZones::default();
        // On Kubernetes, the store identifiers of a zone's replicas differ only in the part after the space.
        let earlier = zones.register("east", Some("its-store 1")).unwrap().0;
        assert!(zones.register("east", Some("another-store 1")).is_none() && zones.register("east", None).is_none());
        assert!(!earlier.closing.is_cancelled() && zones.is_linked("east"));
        let later = zones.register("east", Some("its-store 2")).unwrap().0;
        assert!(earlier.closing.is_cancelled());
        drop(earlier);
        assert_eq!(zones.status().len(), 1);
        drop(later);
        assert!(zones.status().is_empty(), "the place is free again");
    }
}
