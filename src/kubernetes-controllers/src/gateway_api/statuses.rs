//! Writes the statuses of HTTPRoutes beside their conversion. No webhook sees these objects, and their author can make each write take
//! until its timeout. That must not delay other routes, or the end of a ReferenceGrant.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use kubernetes_api::ApiError;

use super::cluster::Owner;
use crate::queue::{FairQueue, OfNamespace};

/// So many namespaces have a write running at most.
const RUNNING_MAX: usize = 16;

/// A write that has not begun.
pub(super) type StatusWrite = BoxFuture<'static, Result<(), ApiError>>;

/// Namespaces take turns, and each has one write running at a time.
#[derive(Default)]
pub(super) struct StatusWrites {
    waiting: BTreeMap<Owner, StatusWrite>,
    order: FairQueue<Owner>,
    running: FuturesUnordered<BoxFuture<'static, (Owner, Result<(), ApiError>)>>,
    busy_namespaces: BTreeSet<String>,
}

impl StatusWrites {
    /// Replaces the write that waits for this route. `None` if its status is right.
    pub(super) fn set(&mut self, owner: Owner, write: Option<StatusWrite>) {
        let Some(write) = write else { return drop(self.waiting.remove(&owner)) };
        self.waiting.insert(owner.clone(), write);
        self.order.extend([owner]);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.running.is_empty()
    }

    /// Runs the writes until one has ended. Cancel-safe.
    pub(super) async fn next(&mut self) -> (Owner, Result<(), ApiError>) {
        while self.running.len() < RUNNING_MAX
            && let Some((owner, _)) = self.order.pop_where(|namespace, _| !self.busy_namespaces.contains(namespace))
        {
            let Some(write) = self.waiting.remove(&owner) else { continue };
            self.busy_namespaces.insert(owner.namespace().to_owned());
            self.running.push(write.map(|written| (owner, written)).boxed());
        }
        let Some(ended) = self.running.next().await else { return std::future::pending().await };
        self.busy_namespaces.remove(ended.0.namespace());
        ended
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[test]
    fn a_slow_status_keeps_only_its_namespace_waiting() {
        let (mut writes, owner) = (StatusWrites::default(), |name: &str| Owner(name.to_owned()));
        for n in 0..100 {
            writes.set(owner(&format!("evil_{n}")), Some(pending().boxed()));
        }
        for name in ["shop_right-again", "shop_a"] {
            writes.set(owner(name), Some(ready(Ok(())).boxed()));
        }
        writes.set(owner("shop_right-again"), None);
        assert_eq!(writes.next().now_or_never().unwrap().0, owner("shop_a"));
        assert!(writes.next().now_or_never().is_none() && writes.running.len() == 1);
    }
}
