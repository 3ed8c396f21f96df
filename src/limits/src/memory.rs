//! Memory that clients keep in use: long answers that they have not read, and requests that they have not finished.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use metrics::Counter;
use tokio_util::sync::CancellationToken;

use crate::gate::lock;
use crate::turn::Owner;

/// The size of a pool in a process with so many bytes of memory. Sizes are chosen for 1 GiB. With less they shrink in proportion, down
/// to a quarter, which still holds the longest request.
pub(crate) fn fitted(len: usize, memory: Option<u64>) -> usize {
    const FULL_MIB: usize = 1024;
    let mib = in_mib(memory).unwrap_or(FULL_MIB);
    len.saturating_mul(mib.clamp(FULL_MIB / 4, FULL_MIB)) / FULL_MIB
}

/// How many connections of strangers one server has in such a process: one for each 2 MiB. Each can take about 450 KiB that no pool counts,
/// and strangers can fill all servers at once.
pub(crate) fn fitted_connections(count: usize, least: usize, memory: Option<u64>) -> usize {
    in_mib(memory).map_or(count, |mib| count.min((mib / 2).max(least)))
}

fn in_mib(memory: Option<u64>) -> Option<usize> {
    usize::try_from(memory? >> 20).ok()
}

/// A limit for this memory. Beyond it, the oldest connections of the owner who keeps most are closed. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct MemoryPool(Arc<Mutex<Reserved>>);

#[derive(Debug)]
struct Reserved {
    owners: BTreeMap<Owner, OwnMemory>,
    /// Bytes of all owners.
    len: usize,
    len_max: usize,
    /// The number of the next reservation.
    next: u64,
    /// Counts closed connections.
    closed: Counter,
}

#[derive(Debug, Default)]
struct OwnMemory {
    len: usize,
    /// By age: the bytes, and what closes the connection.
    reservations: BTreeMap<u64, (usize, CancellationToken)>,
}

impl MemoryPool {
    pub(crate) fn new(len_max: usize, closed: Counter) -> Self {
        Self(Arc::new(Mutex::new(Reserved { owners: BTreeMap::new(), len: 0, len_max, next: 0, closed })))
    }

    /// Counts `len` bytes for the connection that `end` closes.
    pub(crate) fn reserve(&self, owner: Owner, len: usize, end: CancellationToken) -> Reservation {
        let mut all = lock(&self.0);
        all.make_room(len);
        let number = all.next;
        all.next += 1;
        all.owners.entry(owner.clone()).or_default().reservations.insert(number, (0, end));
        all.add(&owner, number, len);
        Reservation { pool: self.clone(), owner, number }
    }
}

impl Reserved {
    fn add(&mut self, owner: &Owner, number: u64, len: usize) {
        let Some(own) = self.owners.get_mut(owner) else { return };
        let Some((reserved, _)) = own.reservations.get_mut(&number) else { return };
        *reserved += len;
        own.len += len;
        self.len += len;
    }

    fn remove(&mut self, owner: &Owner, number: u64) -> Option<CancellationToken> {
        let own = self.owners.get_mut(owner)?;
        let (len, end) = own.reservations.remove(&number)?;
        own.len -= len;
        self.len -= len;
        if own.reservations.is_empty() {
            self.owners.remove(owner);
        }
        Some(end)
    }

    fn make_room(&mut self, len: usize) {
        while self.len + len > self.len_max
            && let Some(end) = self.remove_oldest()
        {
            end.cancel();
            self.closed.increment(1);
        }
    }

    fn remove_oldest(&mut self) -> Option<CancellationToken> {
        let (owner, own) = self.owners.iter().max_by_key(|(_, own)| own.len)?;
        let (owner, oldest) = (owner.clone(), *own.reservations.keys().next()?);
        self.remove(&owner, oldest)
    }
}

/// Memory that is counted until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Reservation {
    pool: MemoryPool,
    owner: Owner,
    number: u64,
}

impl Reservation {
    /// Counts so many more bytes.
    pub fn grow(&self, len: usize) {
        let mut all = lock(&self.pool.0);
        all.add(&self.owner, self.number, len);
        all.make_room(0);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        lock(&self.pool.0).remove(&self.owner, self.number);
    }
}

/// A long answer that is counted until it is dropped.
pub(crate) struct Kept {
    pub(crate) answer: Bytes,
    pub(crate) _reservation: Reservation,
}

impl AsRef<[u8]> for Kept {
    fn as_ref(&self) -> &[u8] {
        &self.answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_keeps_most_gives_way() {
        let (pool, mut reservations) = (MemoryPool::new(64, Counter::noop()), Vec::new());
        let mut reserve = |name: &str, len| {
            let end = CancellationToken::new();
            reservations.push(pool.reserve(Owner::User(name.into()), len, end.clone()));
            end
        };
        let slow = reserve("slow", 30);
        let greedy: Vec<_> = (0..9).map(|_| reserve("greedy", 11)).collect();
        let ended = greedy.iter().filter(|end| end.is_cancelled()).count();
        assert_eq!((slow.is_cancelled(), ended, greedy[8].is_cancelled()), (false, 6, false));
        assert!(!reserve("large", 100).is_cancelled(), "one long answer is possible");
        assert!(slow.is_cancelled());
        drop(reservations);
        let left = lock(&pool.0);
        assert_eq!((left.len, left.owners.len()), (0, 0));
    }

    #[test]
    fn a_small_container_has_small_pools() {
        let memories = [None, Some(u64::MAX), Some(1 << 30), Some(512 << 20), Some(1 << 20)];
        assert_eq!(memories.map(|memory| fitted(256 << 20, memory) >> 20), [256, 256, 256, 128, 64]);
        assert_eq!(memories.map(|memory| fitted_connections(4096, 256, memory)), [4096, 4096, 512, 256, 256]);
    }
}
