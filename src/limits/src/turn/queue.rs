//! The order in which connections get their turns: weighted fair queueing. Each address or user gets the same share,
//! however many connections it has, and short turns come before long ones. Nobody waits for ever.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::oneshot;

use super::TURN_BYTES_MIN;
use crate::gate::lock;

/// Turns begin together until their costs add up to this, which are 4 long ones. Then all other tasks run.
const BATCH_COST: u64 = 64 << 10;
/// The most turns that begin together. With fewer, proxies that connect at once would wait for the updates that the first
/// of them cause.
const BATCH_TURNS: u64 = 64;

/// Whose share a turn counts against.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Owner {
    Address(IpAddr),
    User(Arc<str>),
}

/// The virtual time at which a turn is due, and a number that keeps equal ones in order.
type Place = (u64, u64);

/// The cost of a turn, and what lets it begin.
type Turn = (u64, oneshot::Sender<()>);

/// The turns of one server. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct TurnQueue(Arc<Mutex<Queue>>);

#[derive(Debug, Default)]
struct Queue {
    /// Each owner that waits stands here once, so it cannot have many turns fall due together.
    order: BTreeMap<Place, Owner>,
    owners: BTreeMap<Owner, OwnTurns>,
    /// The virtual time of the last turn that began.
    now: u64,
    /// How many turns were asked for.
    count: u64,
    is_served: bool,
    /// With this, turns begin one at a time, and each byte that is read in one delays the next by so much.
    byte_time: Option<Duration>,
    /// The bytes that have not delayed a turn yet.
    read_len: usize,
}

/// The turns that one owner waits for.
#[derive(Debug)]
struct OwnTurns {
    /// Its place among the owners.
    place: Place,
    waiting: BTreeMap<Place, Turn>,
    /// The virtual time among its own turns.
    now: u64,
}

/// Leaves the queue when it is dropped.
struct Waiter {
    queue: TurnQueue,
    owner: Owner,
    place: Place,
}

impl TurnQueue {
    pub(crate) fn new(byte_time: Option<Duration>) -> Self {
        Self(Arc::new(Mutex::new(Queue { byte_time, ..Queue::default() })))
    }

    /// Counts bytes that were read. The cost of a turn cannot do that: it is that of the former one, and a client can leave after any.
    pub(crate) fn count(&self, len: usize) {
        lock(&self.0).read_len += len;
    }

    /// Waits for a turn. `cost` is in bytes. Cancel-safe.
    pub(crate) async fn wait(self, owner: Owner, cost: usize) {
        let (begin, begun) = oneshot::channel();
        let (place, was_served) = {
            let mut queue = lock(&self.0);
            (queue.add(&owner, cost as u64, begin), std::mem::replace(&mut queue.is_served, true))
        };
        if !was_served {
            tokio::spawn(self.clone().serve());
        }
        let _waiter = Waiter { queue: self, owner, place };
        drop(begun.await);
    }

    /// Begins turns until nobody waits.
    async fn serve(self) {
        while self.begin_turns() {
            tokio::task::yield_now().await;
            // The first pause is the time in which the connection reads.
            let mut len = TURN_BYTES_MIN;
            while let Some(pause) = self.take_pause(std::mem::take(&mut len)) {
                tokio::time::sleep(pause).await;
            }
        }
    }

    /// The pause for the bytes that were read, and so many more. `None` if there is none.
    fn take_pause(&self, more: usize) -> Option<Duration> {
        let mut queue = lock(&self.0);
        let len = u32::try_from(std::mem::take(&mut queue.read_len) + more).unwrap_or(u32::MAX);
        Some(queue.byte_time? * len).filter(|pause| !pause.is_zero())
    }

    fn begin_turns(&self) -> bool {
        let mut queue = lock(&self.0);
        queue.is_served = !queue.order.is_empty();
        let mut spent = 0;
        while spent < BATCH_COST
            && let Some((cost, begin)) = queue.pop()
        {
            spent += if queue.byte_time.is_some() { BATCH_COST } else { cost.max(BATCH_COST / BATCH_TURNS) };
            // Its connection may have ended just now.
            begin.send(()).unwrap_or_default();
        }
        queue.is_served
    }
}

impl Queue {
    /// Returns the place of the turn among those of its owner.
    fn add(&mut self, owner: &Owner, cost: u64, begin: oneshot::Sender<()>) -> Place {
        self.count += 1;
        let own = self.owners.entry(owner.clone()).or_insert_with(|| {
            let place = (self.now + cost, self.count);
            self.order.insert(place, owner.clone());
            OwnTurns { place, waiting: BTreeMap::new(), now: 0 }
        });
        // Times the number of those that wait: with equal costs, this is the end of the queue.
        let place = (own.now + cost * (own.waiting.len() as u64 + 1), self.count);
        own.waiting.insert(place, (cost, begin));
        place
    }

    fn pop(&mut self) -> Option<Turn> {
        let ((due, _), owner) = self.order.pop_first()?;
        let own = self.owners.get_mut(&owner)?;
        let ((own_due, _), turn) = own.waiting.pop_first()?;
        (self.now, own.now) = (due, own_due);
        if let Some((&(_, number), (cost, _))) = own.waiting.first_key_value() {
            own.place = (due + cost, number);
            self.order.insert(own.place, owner);
        } else {
            self.owners.remove(&owner);
        }
        Some(turn)
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let Queue { order, owners, .. } = &mut *lock(&self.queue.0);
        let Some(own) = owners.get_mut(&self.owner) else { return };
        own.waiting.remove(&self.place);
        if own.waiting.is_empty() {
            order.remove(&own.place);
            owners.remove(&self.owner);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn who_has_left_is_forgotten() {
        let queue = TurnQueue::default();
        let wait = || queue.clone().wait(Owner::User("john".into()), 1);
        tokio::select! {
            biased;
            () = wait() => panic!("others run first"),
            () = async { assert!(!lock(&queue.0).order.is_empty()) } => {}
        }
        assert!(lock(&queue.0).order.is_empty());
        wait().await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        let left = lock(&queue.0);
        assert!(left.owners.is_empty() && !left.is_served);
    }

    #[test]
    fn turns_of_one_owner_do_not_fall_due_together() {
        let (mut queue, mut receivers) = (Queue::default(), Vec::new());
        let costs = (1..=1000).map(|n| ("evil", 600_000 / n));
        let mut add = |queue: &mut Queue, (name, cost): (&str, u64)| {
            let (begin, begun) = oneshot::channel();
            queue.add(&Owner::User(name.into()), cost, begin);
            receivers.push(begun);
        };
        costs.for_each(|turn| add(&mut queue, turn));
        queue.pop();
        add(&mut queue, ("john", 512));
        queue.pop();
        assert!(!queue.owners.contains_key(&Owner::User("john".into())));
    }

    #[test]
    fn short_turns_begin_in_larger_batches_than_long_ones() {
        for (cost, expected) in [(1, 64), (16 << 10, 4), (1 << 20, 1)] {
            let (queue, owner) = (TurnQueue::default(), Owner::User("john".into()));
            for _ in 0..100 {
                lock(&queue.0).add(&owner, cost, oneshot::channel().0);
            }
            queue.begin_turns();
            assert_eq!(100 - lock(&queue.0).owners[&owner].waiting.len(), expected);
        }
    }
}
