//! Where requests wait. Anonymous clients have their own queues, so they cannot delay users.

use identity::User;
use server::limits::{BlockingPool, Client, PoolError, RequestQueue};
use tracing::Instrument;

/// Where a route gets its answer. It decides in which queue anonymous reads wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// From this replica alone.
    Local,
    /// From other replicas, zones or proxies too.
    Forwarded,
    /// The same, but it mostly waits for a change.
    LongPoll,
}

/// The queues of one API server. Clones share them.
#[derive(Clone)]
pub(crate) struct Queues {
    users: BlockingPool,
    anonymous: BlockingPool,
    /// Anonymous reads that are forwarded to replicas, zones or proxies. Their responses can be large.
    forwarded: RequestQueue,
    /// Anonymous long polls. They are mostly idle, so more of them may run at a time.
    long_polls: RequestQueue,
}

impl Default for Queues {
    fn default() -> Self {
        Self {
            users: BlockingPool::new("api"),
            anonymous: BlockingPool::new("api_anonymous"),
            forwarded: RequestQueue::new("api_anonymous_forwarded", 6, 3),
            long_polls: RequestQueue::new("api_anonymous_long_polls", 64, 8),
        }
    }
}

impl Queues {
    /// The pool for the CPU-bound work of a request, and its key there.
    pub(crate) fn pool(&self, user: &User, client: &Client) -> (BlockingPool, String) {
        if user.is_anonymous() {
            (self.anonymous.clone(), client.address().to_string())
        } else {
            (self.users.clone(), user.name.clone())
        }
    }

    /// The queue for an anonymous read, if it is forwarded. A consistent read asks the leader.
    pub(crate) fn forwarding(&self, reach: Reach, is_consistent: bool) -> Option<RequestQueue> {
        match reach {
            Reach::Local if !is_consistent => None,
            Reach::Local | Reach::Forwarded => Some(self.forwarded.clone()),
            Reach::LongPoll => Some(self.long_polls.clone()),
        }
    }
}

/// Runs a read in a pool. One that is forwarded continues when its client disconnects, because the other side does too.
pub(crate) async fn run_read<T: Send + 'static>(
    (pool, key): (BlockingPool, String),
    forwarding: Option<RequestQueue>,
    read: impl Future<Output = T> + Send + 'static,
) -> Result<T, PoolError> {
    let Some(queue) = forwarding else { return pool.run_future(&key, read).await };
    let permit = queue.acquire(&key).await?;
    let with_permit = async move {
        let _permit = permit;
        pool.run_future(&key, read).await
    };
    tokio::spawn(with_permit.in_current_span()).await?
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use axum::response::Response;
    use futures::FutureExt;

    use super::*;
    use crate::response::errors::Problem;

    #[tokio::test(start_paused = true)]
    async fn an_anonymous_flood_gets_429_even_if_it_disconnects_and_users_are_served() {
        let queues = Queues::default();
        let client = Client::default();
        let read = || {
            run_read(
                queues.pool(&User::anonymous(), &client),
                queues.forwarding(Reach::Forwarded, false),
                pending::<()>(),
            )
        };
        assert!((0..10).all(|_| read().now_or_never().is_none()));
        let response = Response::from(Problem::from(read().await.unwrap_err()));
        assert!(response.status() == 429 && response.headers().contains_key("retry-after"));
        run_read(queues.pool(&User::admin(), &client), None, async {}).await.unwrap();
    }
}
