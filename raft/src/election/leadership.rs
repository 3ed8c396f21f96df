//! Publishes the current leader, for writers and for the controllers that run only on the leader.

use std::time::Duration;

use openraft::{RaftMetrics, ServerState};
use store::Leadership;
use tokio::sync::watch;
use tokio::time::Instant;

use super::silent_leader;
use super::timeouts::ElectionTimeouts;
use crate::format::raft_types::{Raft, Replica, ReplicaId};
use crate::health::STALLED_AFTER;
use crate::pipeline::AppendNotifier;
use crate::status::Contact;

/// The leader's grace period is the quorum loss timeout divided by this number, and starts when that timeout expires. The
/// timeout may have expired only because the leader's own process was paused. The grace period gives such a leader time to
/// reach its followers again.
const GRACE_DIVISOR: u32 = 4;

/// A leader that has lost its quorum pauses between messages to a follower. The pause is the quorum loss timeout multiplied
/// by this number, which is longer than the election timeout. So the followers time out and elect a new leader, even if they
/// can still receive the old leader's messages.
const PROBE_FACTOR: u32 = 2;

/// The watch channels that publish whether this replica is the leader, and which leader it is in contact with.
#[derive(Debug)]
pub(crate) struct Watches {
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) contact: watch::Receiver<Contact>,
}

/// Starts the task that publishes whether this replica is the leader. An elected replica counts as the leader only after it
/// has applied all entries of earlier terms, so that a controller sees all acknowledged writes. The replica stops counting
/// as the leader when a majority no longer responds.
pub(crate) fn start(raft: &Raft, timeouts: ElectionTimeouts, notifier: AppendNotifier) -> Watches {
    let mut metrics = raft.metrics();
    let mut silent = silent_leader::watch(raft.clone(), timeouts.clone());
    let (sender, leadership) = watch::channel(Leadership { term: 0, leads: false });
    let (contacts, contact) = watch::channel(Contact::none());
    tokio::spawn(background::named("Raft leadership", async move {
        let mut tracker = Tracker::default();
        let mut stalled_for = Duration::ZERO;
        loop {
            let silence = timeouts.quorum_loss();
            let (now, leader) = {
                let metrics = metrics.borrow_and_update();
                let is_stalled_follower = !stalled_for.is_zero() && metrics.state != ServerState::Leader;
                let is_heard = *silent.borrow_and_update() != Some(metrics.vote) && !is_stalled_follower;
                (
                    tracker.observe(&Observation::from_metrics(&metrics, stalled_for), silence),
                    metrics.current_leader.filter(|_| is_heard),
                )
            };
            let lost_quorum = tracker.lost_quorum();
            notifier.hold(lost_quorum.then_some(silence * PROBE_FACTOR));
            contacts.send_if_modified(|known| {
                let leader = leader.filter(|_| !lost_quorum);
                let changed = (known.leader, known.lost_quorum) != (leader, lost_quorum);
                if changed {
                    let since = if known.leader == leader { known.since } else { Instant::now() };
                    *known = Contact { leader, since, lost_quorum };
                }
                changed
            });
            let changed = sender.send_if_modified(|known| std::mem::replace(known, now) != now);
            if changed {
                tracing::info!(term = now.term, leads = now.leads, lost_quorum, "leadership changed");
            }
            // openraft updates its metrics with each heartbeat, unless it is blocked on the disk. So a long time without an
            // update means that this replica is stalled.
            let timeout = if stalled_for.is_zero() { STALLED_AFTER.max(silence) } else { silence };
            let changed;
            (changed, stalled_for) = tokio::select! {
                biased;
                changed = metrics.changed() => (changed, Duration::ZERO),
                Ok(()) = silent.changed() => (Ok(()), stalled_for),
                () = tokio::time::sleep(timeout) => (Ok(()), stalled_for + timeout),
            };
            if changed.is_err() || sender.is_closed() {
                let term = now.term;
                sender.send_replace(Leadership { term, leads: false });
                return;
            }
        }
    }));
    Watches { leadership, contact }
}

/// The values from openraft's metrics that the [`Tracker`] uses to decide whether this replica is the leader.
struct Observation {
    at: Instant,
    term: u64,
    elected: bool,
    last: Option<u64>,
    applied: Option<u64>,
    /// How long ago a majority last answered; `None` before the first answer.
    answered: Option<Duration>,
}

impl Observation {
    /// `age` is the time since openraft has published the metrics.
    fn from_metrics(metrics: &RaftMetrics<ReplicaId, Replica>, age: Duration) -> Self {
        // The only voter of a group cannot be replaced, so it stays the leader even while it is stalled.
        let age = if metrics.membership_config.voter_ids().count() > 1 { age } else { Duration::ZERO };
        Self {
            at: Instant::now(),
            term: metrics.current_term,
            elected: metrics.state == ServerState::Leader && metrics.running_state.is_ok(),
            last: metrics.last_log_index,
            applied: metrics.last_applied.map(|id| id.index),
            answered: metrics.millis_since_quorum_ack.map(|millis| Duration::from_millis(millis) + age),
        }
    }
}

/// A term in which this replica leads.
#[derive(Clone, Copy)]
struct Term {
    term: u64,
    /// The last log index when the term began. The leader must apply the log up to here before it counts as the leader.
    target: Option<u64>,
    since: Instant,
    /// When the tracker first observed that the quorum loss timeout had expired. The grace period starts at this time.
    silent_since: Option<Instant>,
}

/// Decides from openraft's metrics whether this replica leads.
#[derive(Default)]
struct Tracker {
    elected: Option<Term>,
    lost_quorum: bool,
}

impl Tracker {
    fn lost_quorum(&self) -> bool {
        self.lost_quorum
    }

    fn observe(&mut self, seen: &Observation, silence: Duration) -> Leadership {
        let began = Term { term: seen.term, target: seen.last, since: seen.at, silent_since: None };
        let known = self.elected.filter(|known| known.term == seen.term).unwrap_or(began);
        self.elected = seen.elected.then_some(known);
        let Some(term) = &mut self.elected else {
            self.lost_quorum = false;
            return Leadership { term: seen.term, leads: false };
        };
        let silent_for = seen.answered.unwrap_or_else(|| seen.at - term.since);
        term.silent_since = (silent_for >= silence).then(|| term.silent_since.unwrap_or(seen.at));
        let grace = silence / GRACE_DIVISOR;
        self.lost_quorum = term.silent_since.is_some_and(|since| seen.at - since >= grace);
        Leadership { term: seen.term, leads: seen.applied >= term.target && !self.lost_quorum }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SILENCE: Duration = Duration::from_secs(1);

    #[test]
    fn a_new_leader_leads_after_applying_earlier_terms() {
        let mut tracker = Tracker::default();
        let at = Instant::now();
        let mut see = |term, elected, last, applied| {
            let answered = Some(Duration::ZERO);
            tracker
                .observe(
                    &Observation { at, term, elected, last: Some(last), applied: Some(applied), answered },
                    SILENCE,
                )
                .leads
        };
        assert!(!see(1, false, 7, 5));
        assert!(!see(2, true, 8, 5));
        assert!(!see(2, true, 9, 7));
        assert!(see(2, true, 9, 8));
        assert!(see(2, true, 20, 8));
        assert!(!see(3, true, 21, 8));
        assert!(!see(3, false, 21, 21));
    }

    #[test]
    fn a_leader_without_quorum_does_not_lead() {
        let mut tracker = Tracker::default();
        let start = Instant::now();
        let mut see = |ms, answered: Option<u64>| {
            let seen = Observation {
                at: start + Duration::from_millis(ms),
                term: 2,
                elected: true,
                last: Some(1),
                applied: Some(1),
                answered: answered.map(Duration::from_millis),
            };
            let leads = tracker.observe(&seen, SILENCE).leads;
            assert_ne!(leads, tracker.lost_quorum());
            leads
        };
        assert!(see(0, None));
        assert!(see(900, None), "it was elected by a majority");
        assert!(see(1000, None), "it has time to ask again");
        assert!(!see(1250, None));
        assert!(see(1300, Some(20)));
        assert!(see(9000, Some(7700)), "it was asleep itself");
        assert!(see(9100, Some(80)));
        assert!(see(11_000, Some(1000)));
        assert!(!see(11_300, Some(1300)));
    }
}
