//! The zones that are connected to this instance.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use actors::Lockouts;
use model::kinds::zone_insight::ZoneInsight;
use model::{Expiry, Unapplied};
use serde::{Deserialize, Serialize};
use store::State;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;
use wire::zone_link::AdminQuestion;
use wire::zone_link::request::Question;

use super::questions::{CountedAnswer, QuestionError};
use crate::kds::AdminStream;
use crate::link::{RefusedResource, SentRevisions, is_same_store};

/// How many questions may wait for a zone.
const QUESTIONS_MAX: usize = 64;

/// How a zone does, as the instance knows that holds its connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ZoneStatus {
    /// Version of its control plane.
    pub version: String,
    /// Replicas of its control plane.
    pub replicas: u32,
    /// Proxies that are connected to them.
    pub proxies: u32,
    /// The last revision of this control plane with something for the zone.
    pub sent: u64,
    /// The last of these that the zone has stored.
    pub received: u64,
    /// The last of these that all its proxies run.
    pub acknowledged: u64,
    /// How many revisions with something for the zone it has not stored yet.
    pub behind: u64,
    /// Resources that the zone did not take of this control plane.
    pub refused_by_zone: Vec<RefusedResource>,
    /// Resources of the zone that this control plane did not take.
    pub refused_by_global: Vec<RefusedResource>,
    /// See [`crate::flow::ZonePeer::checks_requests`].
    #[serde(skip)]
    pub checks_requests: bool,
    /// The token of a zone of Kuma. Other zones report theirs, because they know whether it was renewed.
    #[serde(skip)]
    pub token: Option<Expiry>,
}

/// A question, and where its answer goes.
#[derive(Debug)]
pub(super) struct AskedQuestion {
    pub(super) question: Question,
    pub(super) reply: oneshot::Sender<Result<CountedAnswer, QuestionError>>,
}

/// The zones that are connected to this instance. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct ConnectedZones {
    zones: Arc<Mutex<BTreeMap<Arc<str>, ConnectedZone>>>,
    /// Zones of Kuma answer on streams of their own, which may end at other instances than the rest.
    admin_streams: Arc<Mutex<AdminStreams>>,
    pub(super) lockouts: Arc<Lockouts>,
}

/// Who answers, by zone and stream.
type AdminStreams = BTreeMap<(Arc<str>, AdminStream), mpsc::Sender<AskedQuestion>>;

#[derive(Clone, Debug)]
struct ConnectedZone {
    /// Identifier of the zone's store; none of a zone of Kuma.
    store: Option<String>,
    status: watch::Sender<ZoneStatus>,
    sent: watch::Sender<SentRevisions>,
    questions: mpsc::Sender<AskedQuestion>,
    closing: CancellationToken,
}

/// The place of a zone that is connected; it is free again when this is dropped.
#[derive(Debug)]
pub(super) struct ZoneSlot {
    zones: ConnectedZones,
    pub(super) zone: Arc<str>,
    pub(super) status: watch::Sender<ZoneStatus>,
    /// Which revisions of this control plane have something for it.
    pub(super) sent: watch::Sender<SentRevisions>,
    /// Cancelled when another connection of the zone took the place.
    pub(super) closing: CancellationToken,
}

impl ConnectedZones {
    /// Gives a zone its place. An earlier connection of the same zone is closed: its leader has changed. `None`
    /// when another zone has the same name. Zones of Kuma cannot be told apart, so their earlier connection must end
    /// by itself.
    pub(super) fn enter(&self, zone: &str, store: Option<&str>) -> Option<(ZoneSlot, mpsc::Receiver<AskedQuestion>)> {
        let zone: Arc<str> = zone.into();
        let (status, sent) = (watch::Sender::new(ZoneStatus::default()), watch::Sender::default());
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

    /// Whether a zone is connected here by the link, and so is no zone of Kuma.
    pub(super) fn is_linked(&self, zone: &str) -> bool {
        self.lock().get(zone).is_some_and(|entry| entry.store.is_some())
    }

    /// Gives the place of a stream on which a zone of Kuma answers. `None` when there is such a stream.
    pub(super) fn enter_admin(&self, zone: &str, stream: AdminStream) -> Option<mpsc::Receiver<AskedQuestion>> {
        let (questions, questions_receiver) = mpsc::channel(QUESTIONS_MAX);
        let mut streams = self.admin_streams.lock().unwrap_or_else(PoisonError::into_inner);
        streams.retain(|_, questions| !questions.is_closed());
        match streams.entry((zone.into(), stream)) {
            Entry::Vacant(place) => place.insert(questions),
            Entry::Occupied(_) => return None,
        };
        Some(questions_receiver)
    }

    /// Changes what is shown of a zone, if it is connected.
    pub(super) fn note(&self, zone: &str, change: impl FnOnce(&mut ZoneStatus)) {
        if let Some(entry) = self.lock().get(zone) {
            entry.status.send_modify(change);
        }
    }

    /// The zones that this instance refuses.
    pub fn lockouts(&self, state: &State) -> Vec<Unapplied> {
        self.lockouts.report(|zone| state.spec(&ZoneInsight::key(&zone.name)).is_some_and(ZoneInsight::is_online))
    }

    /// How each connected zone does.
    pub fn status(&self) -> BTreeMap<String, ZoneStatus> {
        self.lock().iter().map(|(zone, entry)| (zone.to_string(), entry.status.borrow().clone())).collect()
    }

    /// How a connected zone does, now and later, and which revisions have something for it. That is not known of a
    /// zone of Kuma.
    pub(super) fn watch(
        &self,
        zone: &str,
    ) -> Option<(Option<watch::Receiver<SentRevisions>>, watch::Receiver<ZoneStatus>)> {
        let zones = self.lock();
        let entry = zones.get(zone)?;
        Some((entry.store.is_some().then(|| entry.sent.subscribe()), entry.status.subscribe()))
    }

    /// Asks a zone.
    ///
    /// # Errors
    /// When the zone is not connected to this instance, or cannot answer.
    pub async fn ask(&self, zone: &str, question: Question) -> Result<Vec<u8>, QuestionError> {
        let not_connected = || QuestionError::NotConnected(zone.to_owned());
        let questions = self.who_answers(zone, &question).ok_or_else(not_connected)?;
        let (reply, answer) = oneshot::channel();
        questions.send(AskedQuestion { question, reply }).await.map_err(|_| not_connected())?;
        answer.await.map_err(|_| not_connected())?.map(|answer| answer.body)
    }

    fn who_answers(&self, zone: &str, question: &Question) -> Option<mpsc::Sender<AskedQuestion>> {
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
        // A cancelled slot belongs to a later connection by now.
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
        // The second word differs between the replicas of a zone on Kubernetes.
        let earlier = zones.enter("east", Some("its-store 1")).unwrap().0;
        assert!(zones.enter("east", Some("another-store 1")).is_none() && zones.enter("east", None).is_none());
        assert!(!earlier.closing.is_cancelled() && zones.is_linked("east"));
        let later = zones.enter("east", Some("its-store 2")).unwrap().0;
        assert!(earlier.closing.is_cancelled());
        drop(earlier);
        assert_eq!(zones.status().len(), 1);
        drop(later);
        assert!(zones.status().is_empty(), "the place is free again");
    }
}
