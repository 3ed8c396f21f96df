//! The order in which connections get their turns: weighted fair queueing. Each address or user gets the same share,
//! however many connections it has, and short turns come before long ones. Nobody waits for ever.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use tokio::sync::oneshot;

use crate::gate::lock;

/// So many turns begin at once. Then all other tasks run.
const TURNS_AT_ONCE: usize = 4;

/// Whose share a turn counts against.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Owner {
    Address(IpAddr),
    User(Arc<str>),
}

/// The virtual time at which a turn is due, and a number that keeps equal ones in order.
type Place = (u64, u64);

/// The turns of one server. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct TurnQueue(Arc<Mutex<Queue>>);

#[derive(Debug, Default)]
struct Queue {
    waiting: BTreeMap<Place, oneshot::Sender<()>>,
    /// How many turns each owner waits for.
    counts: BTreeMap<Owner, u64>,
    /// The place of the last turn that began, and the number for the next one that waits.
    now: Place,
    is_served: bool,
}

/// Leaves the queue when it is dropped.
struct Waiter {
    queue: TurnQueue,
    owner: Owner,
    place: Place,
}

impl TurnQueue {
    /// Waits for a turn. `cost` is in bytes. Cancel-safe.
    pub(crate) async fn wait(self, owner: Owner, cost: usize) {
        let (begin, begun) = oneshot::channel();
        let (place, was_served) = {
            let mut queue = lock(&self.0);
            let count = *queue.counts.entry(owner.clone()).and_modify(|count| *count += 1).or_insert(1);
            let place = (queue.now.0.saturating_add(count * cost as u64), queue.now.1);
            queue.now.1 += 1;
            queue.waiting.insert(place, begin);
            (place, std::mem::replace(&mut queue.is_served, true))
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
        }
    }

    fn begin_turns(&self) -> bool {
        let mut queue = lock(&self.0);
        queue.is_served = !queue.waiting.is_empty();
        for _ in 0..TURNS_AT_ONCE {
            let Some(((due, _), begin)) = queue.waiting.pop_first() else { break };
            queue.now.0 = due;
            // Its connection may have ended just now.
            begin.send(()).unwrap_or_default();
        }
        queue.is_served
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let mut queue = lock(&self.queue.0);
        queue.waiting.remove(&self.place);
        match queue.counts.get_mut(&self.owner) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(queue.counts.remove(&self.owner)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn who_has_left_is_forgotten() {
        let queue = TurnQueue::default();
        let wait = || queue.clone().wait(Owner::User("john".into()), 1);
        tokio::select! {
            biased;
            () = wait() => panic!("others run first"),
            () = async { assert!(!lock(&queue.0).waiting.is_empty()) } => {}
        }
        assert!(lock(&queue.0).waiting.is_empty());
        wait().await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        let left = lock(&queue.0);
        assert!(left.counts.is_empty() && !left.is_served);
    }
}
