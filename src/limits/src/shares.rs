//! Semaphores of which one client cannot take all permits.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, LazyLock, Mutex};

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::gate::{Client, lock};

/// Number of queues for clients. Addresses share them by chance.
const QUEUES: usize = 64;

/// Assigns addresses to queues, in a way that clients cannot predict.
static QUEUE_HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// So many permits for each address.
#[derive(Debug)]
pub(crate) struct ByAddress<const PERMITS: usize>([Semaphore; QUEUES]);

impl<const PERMITS: usize> ByAddress<PERMITS> {
    pub(crate) const fn new() -> Self {
        Self([const { Semaphore::const_new(PERMITS) }; QUEUES])
    }

    pub(crate) fn of(&self, client: &Client) -> &Semaphore {
        &self.0[QUEUE_HASHER.hash_one(client.source()) as usize % QUEUES]
    }
}

/// So many permits for each address, and a limit for all together.
#[derive(Debug)]
pub struct Shares<const PERMITS: usize> {
    all: Semaphore,
    by_address: ByAddress<PERMITS>,
}

/// Permits that are given back when this is dropped.
#[derive(Debug)]
pub struct Share {
    _permits: [Option<SemaphorePermit<'static>>; 2],
}

impl<const PERMITS: usize> Shares<PERMITS> {
    /// Enough for so many addresses that take their whole share.
    pub const fn for_addresses(count: usize) -> Self {
        Self { all: Semaphore::const_new(count * PERMITS), by_address: ByAddress::new() }
    }

    /// Waits for permits: at most `PERMITS`.
    pub async fn take(&'static self, client: &Client, count: u32) -> Share {
        // The semaphores are never closed.
        let own = self.by_address.of(client).acquire_many(count).await.ok();
        Share { _permits: [own, self.all.acquire_many(count).await.ok()] }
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
    }
}
