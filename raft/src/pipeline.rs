//! Sends new log entries to the followers while the leader is still writing them to its own disk.
//!
//! openraft sends an entry only after the leader has synced it, so every write would wait for two disk syncs in
//! sequence. To avoid this delay, the log store passes new entries to the [`AppendNotifier`], which immediately sends
//! them to every follower that is up to date. Such a request is called an *early request*. When openraft later asks the
//! [`Pipeline`] to send the same entries, the pipeline returns the response to the early request instead. An entry
//! still counts as stored on a replica only after that replica has synced the entry.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::error::{NetworkError, RPCError, RaftError, Unreachable};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::format::raft_types::{Entry, LogId, Replica, ReplicaId, TypeConfig, Vote};

/// A follower's response to an AppendEntries request, or the error of the call.
pub(crate) type AppendResult =
    Result<AppendEntriesResponse<ReplicaId>, RPCError<ReplicaId, Replica, RaftError<ReplicaId>>>;

/// A connection to one follower.
pub(crate) trait FollowerLink: Clone + Send + Sync + 'static {
    /// Sends log entries and waits for the response.
    fn append(&self, rpc: AppendEntriesRequest<TypeConfig>) -> impl Future<Output = AppendResult> + Send + 'static;
}

/// Identifies an AppendEntries request by the leader's vote, the ID of the preceding log entry, and the ID of the
/// request's last entry (`None` in a heartbeat).
type Span = (Vote, Option<LogId>, Option<LogId>);

fn span(rpc: &AppendEntriesRequest<TypeConfig>) -> Span {
    (rpc.vote, rpc.prev_log_id, rpc.entries.last().map(|entry| entry.log_id))
}

/// An AppendEntries request that was sent before openraft asked for it, with the task that waits for the response.
#[derive(Debug)]
struct InFlight {
    span: Span,
    answer: JoinHandle<AppendResult>,
}

type Sender = Arc<dyn Fn(AppendEntriesRequest<TypeConfig>) -> JoinHandle<AppendResult> + Send + Sync>;

/// A follower that has all entries up to `last`.
struct ReadyFollower {
    vote: Vote,
    last: LogId,
    send: Sender,
    /// The request that was sent before openraft asked for it, if any.
    early: Option<InFlight>,
}

#[derive(Default)]
struct Followers {
    ready: BTreeMap<ReplicaId, ReadyFollower>,
    committed: Option<LogId>,
    /// The minimum time between two messages to a follower. Set only while the leader has no quorum.
    min_interval: Option<Duration>,
}

/// The error for a message that is not sent because the leader has no quorum.
#[derive(Debug, thiserror::Error)]
#[error("this leader has no quorum")]
struct NoQuorum;

/// Whether the entries from `first` to `last` were proposed by the elected leader that `vote` identifies.
fn proposed_under(vote: &Vote, first: &Entry, last: &Entry) -> bool {
    let leader = (vote.leader_id.term, vote.leader_id.node_id);
    let made = |entry: &Entry| (entry.log_id.leader_id.term, entry.log_id.leader_id.node_id) == leader;
    vote.committed && made(first) && made(last)
}

/// Passes newly appended entries from the log store to the followers' pipelines. Clones share the state.
#[derive(Clone, Default)]
pub(crate) struct AppendNotifier {
    followers: Arc<Mutex<Followers>>,
}

impl std::fmt::Debug for AppendNotifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AppendNotifier").finish_non_exhaustive()
    }
}

impl AppendNotifier {
    fn lock(&self) -> MutexGuard<'_, Followers> {
        self.followers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the last committed entry.
    pub(crate) fn committed(&self, last: Option<LogId>) {
        self.lock().committed = last;
    }

    /// Sets the minimum time between two messages to the same follower; `None` lifts the limit. The limit is set while
    /// the leader has no quorum. Otherwise some followers could keep receiving this leader's heartbeats, and would
    /// never elect another leader.
    pub(crate) fn hold(&self, pause: Option<Duration>) {
        self.lock().min_interval = pause;
    }

    /// Called when entries are appended to the log. If this replica proposed the entries as the leader, sends them to
    /// each follower that has all preceding entries and no pending early request.
    pub(crate) fn appended(&self, entries: &[Entry]) {
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
        let mut followers = self.lock();
        if followers.min_interval.is_some() {
            return;
        }
        let committed = followers.committed;
        for ready in followers.ready.values_mut() {
            let is_next = first.log_id.index == ready.last.index + 1;
            if ready.early.is_some() || !is_next || !proposed_under(&ready.vote, first, last) {
                continue;
            }
            let rpc = AppendEntriesRequest {
                vote: ready.vote,
                prev_log_id: Some(ready.last),
                entries: entries.to_vec(),
                leader_commit: committed,
            };
            ready.early = Some(InFlight { span: span(&rpc), answer: (ready.send)(rpc) });
        }
    }

    /// Removes the pending early request to `target`. Returns that request if it matches `asked`, which is the request
    /// that openraft now wants to send. If `asked` is a heartbeat, the early request is left in place.
    fn take(&self, target: ReplicaId, asked: &Span) -> Option<InFlight> {
        asked.2?;
        self.lock().ready.get_mut(&target)?.early.take().filter(|early| early.span == *asked)
    }

    fn forget(&self, target: ReplicaId) {
        self.lock().ready.remove(&target);
    }
}

/// The stream of entries to one follower.
pub(crate) struct Pipeline<W: FollowerLink> {
    link: W,
    target: ReplicaId,
    notifier: AppendNotifier,
    is_ready: bool,
    sent: Option<Instant>,
}

impl<W: FollowerLink> Pipeline<W> {
    pub(crate) fn new(link: W, target: ReplicaId, notifier: AppendNotifier) -> Self {
        Self { link, target, notifier, is_ready: false, sent: None }
    }

    /// Sends an AppendEntries request. If the same entries were already sent early, waits for the response to the early
    /// request instead.
    pub(crate) async fn send(&mut self, rpc: AppendEntriesRequest<TypeConfig>) -> AppendResult {
        let min_interval = self.notifier.lock().min_interval;
        if min_interval.is_some_and(|pause| self.sent.is_some_and(|sent| sent.elapsed() < pause)) {
            return Err(Unreachable::new(&NoQuorum).into());
        }
        self.sent = Some(Instant::now());
        let asked = span(&rpc);
        let early = self.notifier.take(self.target, &asked);
        let answer = match early.map_or_else(|| spawn(&self.link, rpc), |early| early.answer).await {
            Ok(answer) => answer,
            Err(gone) => Err(NetworkError::new(&gone).into()),
        };
        match (&answer, asked) {
            (Ok(AppendEntriesResponse::Success), (vote, _, Some(last))) => self.ready(vote, last),
            (Ok(AppendEntriesResponse::Success), _) => {}
            _ => self.not_ready(),
        }
        answer
    }

    fn ready(&mut self, vote: Vote, last: LogId) {
        self.is_ready = true;
        let mut followers = self.notifier.lock();
        match followers.ready.get_mut(&self.target) {
            Some(known) if known.vote == vote => known.last = last,
            _ => {
                let link = self.link.clone();
                let send: Sender = Arc::new(move |rpc| spawn(&link, rpc));
                followers.ready.insert(self.target, ReadyFollower { vote, last, send, early: None });
            }
        }
    }

    fn not_ready(&mut self) {
        if std::mem::take(&mut self.is_ready) {
            self.notifier.forget(self.target);
        }
    }
}

impl<W: FollowerLink> Drop for Pipeline<W> {
    fn drop(&mut self) {
        self.not_ready();
    }
}

fn spawn<W: FollowerLink>(link: &W, rpc: AppendEntriesRequest<TypeConfig>) -> JoinHandle<AppendResult> {
    tokio::spawn(link.append(rpc))
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

    use super::*;
    use crate::format::raft_types::{log_id, vote};
    use crate::format::record::{LogIdRecord, VoteRecord};

    const TARGET: ReplicaId = 2;

    /// A fake follower that accepts every request, and sends each request's [`Span`] to a channel.
    #[derive(Clone)]
    struct Agreeing(UnboundedSender<Span>);

    impl FollowerLink for Agreeing {
        fn append(&self, rpc: AppendEntriesRequest<TypeConfig>) -> impl Future<Output = AppendResult> + Send + 'static {
            self.0.send(span(&rpc)).unwrap();
            std::future::ready(Ok(AppendEntriesResponse::Success))
        }
    }

    fn leader(term: u64) -> Vote {
        vote(VoteRecord { term, replica: 1, committed: true })
    }

    fn at(term: u64, index: u64) -> LogId {
        log_id(LogIdRecord { term, replica: 1, index })
    }

    fn blank(term: u64, index: u64) -> Entry {
        Entry { log_id: at(term, index), payload: EntryPayload::Blank }
    }

    fn rpc(term: u64, previous: u64, entries: Vec<Entry>) -> AppendEntriesRequest<TypeConfig> {
        let prev_log_id = Some(at(term, previous));
        AppendEntriesRequest { vote: leader(term), prev_log_id, entries, leader_commit: None }
    }

    /// Creates a pipeline to a follower that has acknowledged entry 1 of term 3.
    async fn ready() -> (AppendNotifier, Pipeline<Agreeing>, UnboundedReceiver<Span>) {
        let (told, mut came) = unbounded_channel();
        let notifier = AppendNotifier::default();
        let mut pipeline = Pipeline::new(Agreeing(told), TARGET, notifier.clone());
        pipeline.send(rpc(3, 0, vec![blank(3, 1)])).await.unwrap();
        came.recv().await.unwrap();
        (notifier, pipeline, came)
    }

    #[tokio::test]
    async fn new_entries_are_sent_at_once_and_only_once() {
        let (notifier, mut pipeline, mut came) = ready().await;
        notifier.appended(&[blank(3, 2)]);
        // The notifier has already sent the entry, although openraft has not asked to send it yet.
        assert_eq!(came.recv().await.unwrap(), (leader(3), Some(at(3, 1)), Some(at(3, 2))));
        // A heartbeat does not consume the response to the early request.
        pipeline.send(rpc(3, 1, Vec::new())).await.unwrap();
        assert_eq!(came.recv().await.unwrap().2, None);
        pipeline.send(rpc(3, 1, vec![blank(3, 2)])).await.unwrap();
        assert!(came.try_recv().is_err(), "it is not sent again");
        notifier.appended(&[blank(3, 3)]);
        assert_eq!(came.recv().await.unwrap().1, Some(at(3, 2)));
    }

    #[tokio::test]
    async fn entries_that_do_not_follow_the_last_one_are_not_sent() {
        let (notifier, pipeline, mut came) = ready().await;
        // This entry comes from another leader, which this replica now follows.
        notifier.appended(&[blank(4, 2)]);
        // This entry would leave a gap, because the follower does not have entry 2.
        notifier.appended(&[blank(3, 3)]);
        drop(pipeline);
        notifier.appended(&[blank(3, 2)]);
        assert!(came.recv().await.is_none(), "nothing went out, and nobody can send any more");
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_without_quorum_sends_rarely() {
        let (notifier, mut pipeline, mut came) = ready().await;
        let pause = Duration::from_secs(2);
        notifier.hold(Some(pause));
        notifier.appended(&[blank(3, 2)]);
        let refused = pipeline.send(rpc(3, 1, Vec::new())).await;
        assert!(matches!(refused, Err(RPCError::Unreachable(_))), "{refused:?}");
        assert!(came.try_recv().is_err());
        tokio::time::advance(pause).await;
        pipeline.send(rpc(3, 1, Vec::new())).await.unwrap();
        notifier.hold(None);
        pipeline.send(rpc(3, 1, Vec::new())).await.unwrap();
        let heartbeat = (leader(3), Some(at(3, 1)), None);
        assert_eq!([came.try_recv().unwrap(), came.try_recv().unwrap()], [heartbeat, heartbeat]);
    }

    #[tokio::test]
    async fn another_range_than_sent_early_is_sent_as_requested() {
        let (notifier, mut pipeline, mut came) = ready().await;
        notifier.appended(&[blank(3, 2)]);
        came.recv().await.unwrap();
        pipeline.send(rpc(3, 1, vec![blank(3, 2), blank(3, 3)])).await.unwrap();
        assert_eq!(came.recv().await.unwrap().2, Some(at(3, 3)));
    }
}
