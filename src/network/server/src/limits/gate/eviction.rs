//! Tracks what anonymous clients use, and decides whom to evict at a limit.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, PoisonError};

use tokio_util::sync::CancellationToken;

/// A client address: an IPv4 address, or the first half of an IPv6 address, because one machine can have all
/// addresses with the same first half.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Source(pub(crate) IpAddr);

impl From<IpAddr> for Source {
    fn from(address: IpAddr) -> Self {
        Self(match address.to_canonical() {
            IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() & !u128::from(u64::MAX))),
            v4 => v4,
        })
    }
}

/// An entry of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ticket {
    source: Source,
    /// Newer entries have higher numbers.
    number: u64,
}

/// Connections, messages or buffers, by address and age. Each has a weight: 1, or its size in bytes.
#[derive(Debug, Default)]
pub(crate) struct EvictionList {
    by_source: HashMap<Source, Entries>,
    total: usize,
    next: u64,
}

#[derive(Debug, Default)]
struct Entries {
    total: usize,
    /// The weight of each entry, and the token that is cancelled when it is evicted.
    by_age: BTreeMap<u64, (usize, CancellationToken)>,
}

impl EvictionList {
    pub(crate) fn total(&self) -> usize {
        self.total
    }

    pub(crate) fn total_of(&self, source: Source) -> usize {
        self.by_source.get(&source).map_or(0, |entries| entries.total)
    }

    pub(crate) fn add(&mut self, source: Source, weight: usize, evicted: CancellationToken) -> Ticket {
        self.next += 1;
        let ticket = Ticket { source, number: self.next };
        self.insert(ticket, weight, evicted);
        ticket
    }

    /// Adds an entry that has a ticket and is not in the list.
    pub(crate) fn insert(&mut self, ticket: Ticket, weight: usize, evicted: CancellationToken) {
        let entries = self.by_source.entry(ticket.source).or_default();
        entries.by_age.insert(ticket.number, (weight, evicted));
        entries.total += weight;
        self.total += weight;
    }

    /// Returns `None` if the entry was evicted.
    pub(crate) fn remove(&mut self, ticket: Ticket) -> Option<CancellationToken> {
        let entries = self.by_source.get_mut(&ticket.source)?;
        let (weight, evicted) = entries.by_age.remove(&ticket.number)?;
        entries.total -= weight;
        self.total -= weight;
        if entries.by_age.is_empty() {
            self.by_source.remove(&ticket.source);
        }
        Some(evicted)
    }

    /// Evicts the oldest entry of an address. Returns whether there was one.
    pub(crate) fn evict_from(&mut self, source: Source) -> bool {
        let oldest = self.by_source.get(&source).and_then(|entries| entries.by_age.keys().next().copied());
        oldest.and_then(|number| self.remove(Ticket { source, number })).inspect(CancellationToken::cancel).is_some()
    }

    /// Evicts the oldest entry of the address that uses the most.
    pub(crate) fn evict(&mut self) -> bool {
        let largest = self.by_source.iter().max_by_key(|(_, entries)| entries.total).map(|(source, _)| *source);
        largest.is_some_and(|source| self.evict_from(source))
    }
}

/// An [`EvictionList`] with a maximum total weight.
#[derive(Debug)]
pub(crate) struct Capacity {
    list: Arc<Mutex<EvictionList>>,
    total_max: usize,
    evictions: metrics::Counter,
}

impl Capacity {
    pub(crate) fn new(total_max: usize, evictions: metrics::Counter) -> Self {
        Self { list: Arc::default(), total_max, evictions }
    }

    /// Adds an entry, and evicts others to make room. A single entry may exceed the maximum.
    pub(crate) fn reserve(&self, source: Source, weight: usize, evicted: CancellationToken) -> Reservation {
        let mut list = self.list.lock().unwrap_or_else(PoisonError::into_inner);
        while list.total + weight > self.total_max && list.evict() {
            self.evictions.increment(1);
        }
        Reservation { list: Arc::clone(&self.list), ticket: list.add(source, weight, evicted) }
    }
}

/// Counts against a limit for anonymous clients until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct Reservation {
    list: Arc<Mutex<EvictionList>>,
    ticket: Ticket,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.list.lock().unwrap_or_else(PoisonError::into_inner).remove(self.ticket);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(text: &str) -> Source {
        text.parse::<IpAddr>().unwrap().into()
    }

    #[test]
    fn one_machine_is_one_address() {
        assert_eq!(source("2001:db8::1"), source("2001:db8::ffff:1"));
        assert_ne!(source("2001:db8::1"), source("2001:db8:0:1::1"));
        assert_eq!(source("::ffff:10.0.0.1"), source("10.0.0.1"));
        assert_ne!(source("10.0.0.1"), source("10.0.0.2"));
    }

    #[test]
    fn the_oldest_entry_of_the_address_that_uses_the_most_is_evicted() {
        let capacity = Capacity::new(64, metrics::Counter::noop());
        let mut reservations = Vec::new();
        let mut reserve = |address, weight| {
            let evicted = CancellationToken::new();
            reservations.push(capacity.reserve(source(address), weight, evicted.clone()));
            evicted
        };
        let slow = reserve("10.0.0.1", 30);
        let greedy = [11; 5].map(|weight| reserve("10.0.0.2", weight));
        assert_eq!(greedy.map(|evicted| evicted.is_cancelled()), [true, true, false, false, false]);
        assert!(!slow.is_cancelled());
        assert!(!reserve("10.0.0.3", 100).is_cancelled() && slow.is_cancelled());
        drop(reservations);
        let list = capacity.list.lock().unwrap();
        assert_eq!((list.total, list.by_source.len()), (0, 0));
    }
}
