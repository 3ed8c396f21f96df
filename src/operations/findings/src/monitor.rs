//! The loop of each replica. The leader evaluates and notifies. If there is none, or it has no receivers, the replica with
//! the lowest ID among those with receivers stands in, so that the loss of a quorum pages somebody too.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use api_types::RecordedFinding;
use api_types::checks::Finding;
use futures::FutureExt;
use model::Timestamp;
use serde::{Deserialize, Serialize};
use store::Store;
use tokio::time::{Instant, sleep_until};

use crate::evaluation::Evaluation;
use crate::ledger::FindingSource;
use crate::notify::Notifier;
use crate::record::confine_to_zone;
use crate::self_check::record_failed_receiver;
use crate::stored::WorkingLedger;
use crate::tracker::Tracker;

const INTERVAL: Duration = Duration::from_secs(10);
/// The checks of replicas, proxies and resources cost more than those of calls, and run only once in so many rounds.
const STATUS_ROUNDS: u64 = 2;
/// A replica that begins to evaluate ends no finding for so many rounds, because proxies may still be reconnecting.
const TAKEOVER_ROUNDS: u64 = 4;

/// The checks of a control plane, and its view of other replicas and zones.
pub trait Evaluator: Sync {
    /// The problems of the calls in this zone; `None` if no proxy could report any.
    fn evaluate_calls(&self) -> impl Future<Output = Option<Vec<Finding>>> + Send;

    /// The problems of the replicas, proxies and resources of this control plane; `None` if they could not be checked.
    fn evaluate_status(&self) -> impl Future<Output = Option<Vec<Finding>>> + Send;

    /// The other replicas that answer.
    fn list_peers(&self) -> impl Future<Output = Vec<PeerMonitor>> + Send;

    /// The findings of each zone of a global control plane; `None` for one that does not answer.
    fn list_zone_findings(&self) -> impl Future<Output = BTreeMap<String, Option<ZoneFindings>>> + Send;
}

/// Another replica.
#[derive(Clone, Copy, Debug)]
pub struct PeerMonitor {
    pub leads: bool,
    pub has_receivers: bool,
    /// Whether its ID is lower than that of this replica.
    pub precedes: bool,
}

/// The answer of a zone to its global control plane.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ZoneFindings {
    pub items: Vec<RecordedFinding>,
    /// Whether the zone notifies somebody itself.
    pub has_receivers: bool,
}

/// The tasks of a replica in a round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Duties {
    pub(crate) evaluates: bool,
    pub(crate) notifies: bool,
}

impl Duties {
    pub(crate) fn choose(leads: bool, has_receivers: bool, peers: &[PeerMonitor]) -> Self {
        let mut others = peers.iter().filter(|peer| peer.has_receivers);
        if leads {
            // Without any receivers, it ends the finding about a receiver that has been removed.
            return Self { evaluates: true, notifies: has_receivers || others.next().is_none() };
        }
        let notifies = has_receivers && !others.any(|peer| peer.leads || peer.precedes);
        Self { evaluates: notifies && !peers.iter().any(|peer| peer.leads), notifies }
    }
}

/// Keeps the findings of a control plane.
pub struct Monitor<'a, E> {
    store: &'a dyn Store,
    evaluator: &'a E,
    notifier: Notifier,
    /// Empty on a global control plane.
    zone: String,
    ledger: WorkingLedger,
    tracker: Tracker,
    /// For how many rounds in a row it has evaluated.
    rounds: u64,
}

impl<'a, E: Evaluator> Monitor<'a, E> {
    /// `zone` is `None` on a global control plane.
    pub fn new(store: &'a dyn Store, evaluator: &'a E, notifier: Notifier, zone: Option<&str>) -> Self {
        Self {
            store,
            evaluator,
            notifier,
            zone: zone.unwrap_or_default().to_owned(),
            ledger: WorkingLedger::default(),
            tracker: Tracker::default(),
            rounds: 0,
        }
    }

    /// Runs forever.
    pub async fn run(mut self) {
        let mut next_round = Instant::now() + INTERVAL;
        loop {
            sleep_until(next_round).await;
            let started = Instant::now();
            let now = clock::now();
            let round = self.run_round(Timestamp::from_second(now.as_second()).unwrap_or(now));
            if AssertUnwindSafe(round).catch_unwind().await.is_err() {
                tracing::error!("the evaluation of findings has panicked; retrying in ten seconds");
                metrics::counter!("actor_panics_total", "actor" => "task").increment(1);
            }
            next_round = (started + INTERVAL).max(Instant::now() + INTERVAL / 5);
        }
    }

    pub(crate) async fn run_round(&mut self, now: Timestamp) {
        self.ledger.refresh(&self.store.snapshot());
        let leads = self.store.leadership().borrow().leads;
        let peers = self.list_relevant_peers(leads).await;
        let duties = Duties::choose(leads, self.notifier.has_receivers(), &peers);
        if duties.evaluates {
            let is_anybody_notified = self.notifier.has_receivers() || peers.iter().any(|peer| peer.has_receivers);
            self.evaluate(leads, is_anybody_notified, now).await;
        } else {
            self.rounds = 0;
        }
        if duties == Duties::default() {
            self.tracker = Tracker::default();
        }
        if duties.notifies {
            self.notifier.plan(&mut self.ledger.current);
        }
        // A new leader then knows what it has to deliver.
        self.save().await;
        if duties.notifies {
            self.notify(now).await;
        }
    }

    /// Asks the other replicas only if their answers can change the duties of this one.
    async fn list_relevant_peers(&self, leads: bool) -> Vec<PeerMonitor> {
        let has_receivers = self.notifier.has_receivers();
        let has_failed_receiver = self.ledger.current.open.iter().any(|open| open.source == FindingSource::Receivers);
        let are_relevant =
            if leads { !has_receivers && (self.zone.is_empty() || has_failed_receiver) } else { has_receivers };
        if are_relevant { self.evaluator.list_peers().await } else { Vec::new() }
    }

    async fn evaluate(&mut self, leads: bool, is_anybody_notified: bool, now: Timestamp) {
        let is_settled = self.rounds >= TAKEOVER_ROUNDS;
        let is_status_due = self.rounds.is_multiple_of(STATUS_ROUNDS);
        self.rounds += 1;
        let evaluator = self.evaluator;
        let (calls, status, zones) = futures::join!(
            evaluator.evaluate_calls(),
            async { if is_status_due { evaluator.evaluate_status().await } else { None } },
            self.copy_zones(is_anybody_notified, now),
        );
        if status.is_some() {
            metrics::gauge!("findings_evaluation_timestamp_seconds").set(now.as_second() as f64);
        }
        let state = self.store.snapshot();
        let own = [(FindingSource::Calls, calls), (FindingSource::Status, status)].into_iter();
        let own = own
            .filter_map(|(source, findings)| Some(Evaluation::from_checks(source, findings?, &self.zone, &state, now)));
        // A replica without a leader may be cut off from the proxies whose problems the leader has found.
        let may_end = |id: &str| is_settled && (leads || !self.ledger.base.is_open(id));
        for evaluation in own.chain(zones) {
            self.tracker.advance(&mut self.ledger.current, evaluation, may_end);
        }
    }

    /// A global control plane notifies for the zones that have no receivers. The copies of a zone that does not answer stay open.
    async fn copy_zones(&self, is_anybody_notified: bool, now: Timestamp) -> Vec<Evaluation> {
        let copied = self.ledger.current.open.iter().filter_map(|open| match &open.source {
            FindingSource::Zone(zone) => Some(zone.clone()),
            _ => None,
        });
        let copied = BTreeSet::from_iter(copied);
        if !is_anybody_notified && copied.is_empty() {
            return Vec::new();
        }
        let mut zones = self.evaluator.list_zone_findings().await;
        for deleted in copied {
            zones.entry(deleted).or_insert(Some(ZoneFindings { items: Vec::new(), has_receivers: false }));
        }
        let to_evaluation = |(zone, answer): (String, Option<ZoneFindings>)| {
            let ZoneFindings { items, has_receivers } = answer?;
            let wanted = items
                .into_iter()
                .filter(|it| it.end.is_none() && is_anybody_notified && !has_receivers && self.notifier.includes(it));
            let copies = wanted.map(|finding| confine_to_zone(&zone, finding));
            Some(Evaluation::from_records(FindingSource::Zone(zone.clone()), copies, now))
        };
        zones.into_iter().filter_map(to_evaluation).collect()
    }

    async fn notify(&mut self, now: Timestamp) {
        let before = self.ledger.current.clone();
        let failures = self.notifier.deliver(&mut self.ledger.current, now).await;
        let records =
            failures.into_iter().map(|(receiver, message)| record_failed_receiver(receiver, message, &self.zone, now));
        let evaluation = Evaluation::from_records(FindingSource::Receivers, records, now);
        self.tracker.advance(&mut self.ledger.current, evaluation, |_| true);
        if self.ledger.current != before {
            self.save().await;
        }
    }

    async fn save(&mut self) {
        if let Err(error) = self.ledger.save(self.store).await {
            tracing::warn!(%error, "could not store the findings; retrying in ten seconds");
        }
    }
}
