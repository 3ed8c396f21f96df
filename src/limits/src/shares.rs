//! Semaphores of which one client cannot take all permits.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use crate::gate::{Client, lock};

/// So many permits for each address.
#[derive(Debug)]
pub(crate) struct ByAddress<const PERMITS: usize>(SharesByKey<IpAddr, PERMITS>);

impl<const PERMITS: usize> ByAddress<PERMITS> {
    pub(crate) const fn new() -> Self {
        Self(SharesByKey::new())
    }

    /// Waits for permits of the client's address. `None` does not occur: the semaphores are never closed.
    pub(crate) async fn take(&self, client: &Client, count: u32) -> Option<OwnedSemaphorePermit> {
        self.0.of(&client.address()).acquire_many_owned(count).await.ok()
    }
}

/// So many permits for each address, and a limit for all together.
#[derive(Debug)]
pub struct Shares<const PERMITS: usize> {
    all: Semaphore,
    by_address: ByAddress<PERMITS>,
    /// Only one request of an address waits for `all`, so that addresses take turns.
    turns: ByAddress<1>,
}

/// Permits that are given back when this is dropped.
#[derive(Debug)]
pub struct Share {
    _own: Option<OwnedSemaphorePermit>,
    _of_all: Option<SemaphorePermit<'static>>,
}

impl<const PERMITS: usize> Shares<PERMITS> {
    /// Enough for so many addresses that take their whole share.
    pub const fn for_addresses(count: usize) -> Self {
        Self { all: Semaphore::const_new(count * PERMITS), by_address: ByAddress::new(), turns: ByAddress::new() }
    }

    /// Waits for permits: at most `PERMITS`.
    pub async fn take(&'static self, client: &Client, count: u32) -> Share {
        let own = self.by_address.take(client, count).await;
        let _turn = self.turns.take(client, 1).await;
        Share { _own: own, _of_all: self.all.acquire_many(count).await.ok() }
    }
}

/// So many permits for each key. A key is forgotten when nobody has its semaphore or a permit of it.
#[derive(Debug)]
pub struct SharesByKey<K, const PERMITS: usize>(Mutex<BTreeMap<K, Arc<Semaphore>>>);

impl<K, const PERMITS: usize> Default for SharesByKey<K, PERMITS> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K, const PERMITS: usize> SharesByKey<K, PERMITS> {
    pub const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }
}

impl<K: Clone + Ord, const PERMITS: usize> SharesByKey<K, PERMITS> {
    /// The semaphore of a key.
    pub fn of(&self, key: &K) -> Arc<Semaphore> {
        let mut all = lock(&self.0);
        all.retain(|_, share| Arc::strong_count(share) > 1);
        Arc::clone(all.entry(key.clone()).or_insert_with(|| Arc::new(Semaphore::new(PERMITS))))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_address_leaves_room_for_others() {
        static SHARES: Shares<3> = Shares::for_addresses(2);
        let client = Client::default();
        let _all_of_its_own = SHARES.take(&client, 3).await;
        assert!(tokio::time::timeout(Duration::from_secs(1), SHARES.take(&client, 1)).await.is_err());
        assert_eq!(SHARES.all.available_permits(), 3);
        let gate = crate::Gate::new("test", crate::GateLimits::default());
        for last in 0..=255 {
            let other = gate.admit((), [10, 0, 0, last].into()).unwrap();
            assert!(
                tokio::time::timeout(Duration::from_secs(1), SHARES.take(other.client(), 3)).await.is_ok(),
                "{last}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn addresses_take_turns_when_all_permits_are_taken() {
        static SHARES: Shares<32> = Shares::for_addresses(1);
        let gate = crate::Gate::new("test", crate::GateLimits::default());
        let [first, flooding, other] = [1, 2, 3].map(|last| gate.admit((), [10, 0, 0, last].into()).unwrap());
        let taken = [SHARES.take(first.client(), 2).await, SHARES.take(first.client(), 30).await];
        for client in std::iter::repeat_n(flooding.client().clone(), 32) {
            tokio::spawn(async move { std::mem::forget(SHARES.take(&client, 1).await) });
        }
        let mut waiting = std::pin::pin!(SHARES.take(other.client(), 1));
        let idle = || tokio::time::timeout(Duration::from_secs(1), std::future::pending::<()>());
        assert!(idle().await.is_err() && tokio::time::timeout(Duration::ZERO, &mut waiting).await.is_err());
        let [two, _rest] = taken;
        drop(two);
        assert!(tokio::time::timeout(Duration::from_secs(1), waiting).await.is_ok());
    }
}
