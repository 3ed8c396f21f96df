//! Connections that have not authenticated, by address and age.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, Ipv6Addr};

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
    /// Newer connections have higher numbers.
    number: u64,
}

/// Connections that have not authenticated, by address and age.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    /// The token of each connection. Cancelling it closes the connection.
    by_source: HashMap<Source, BTreeMap<u64, CancellationToken>>,
    count: usize,
    next: u64,
}

impl Waiting {
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Number of connections from an address.
    pub(crate) fn count_of(&self, source: Source) -> usize {
        self.by_source.get(&source).map_or(0, BTreeMap::len)
    }

    /// Adds a connection. The token is cancelled when the connection must be closed.
    pub(crate) fn enter(&mut self, source: Source) -> (Ticket, CancellationToken) {
        let (number, end) = (self.next, CancellationToken::new());
        self.next += 1;
        let ticket = Ticket { source, number };
        self.insert(ticket, end.clone());
        (ticket, end)
    }

    /// Adds a connection that has a ticket, and is not in the list.
    pub(crate) fn insert(&mut self, ticket: Ticket, end: CancellationToken) {
        self.count += 1;
        self.by_source.entry(ticket.source).or_default().insert(ticket.number, end);
    }

    /// Removes a connection. Returns whether it was still in the list.
    pub(crate) fn leave(&mut self, ticket: Ticket) -> bool {
        self.take(ticket.source, |all| all.remove(&ticket.number)).is_some()
    }

    /// Closes the oldest connection of an address.
    pub(crate) fn end_oldest_of(&mut self, source: Source) -> bool {
        let oldest = self.take(source, |all| all.pop_first().map(|(_, end)| end));
        oldest.map(|end| end.cancel()).is_some()
    }

    /// Closes the oldest connection of the address that has the most.
    pub(crate) fn end_oldest(&mut self) -> bool {
        let most = self.by_source.iter().max_by_key(|(_, all)| all.len()).map(|(source, _)| *source);
        most.is_some_and(|source| self.end_oldest_of(source))
    }

    fn take(
        &mut self,
        source: Source,
        take: impl FnOnce(&mut BTreeMap<u64, CancellationToken>) -> Option<CancellationToken>,
    ) -> Option<CancellationToken> {
        let all = self.by_source.get_mut(&source)?;
        let taken = take(all)?;
        self.count -= 1;
        if all.is_empty() {
            self.by_source.remove(&source);
        }
        Some(taken)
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
    fn the_oldest_of_who_has_most_ends_first() {
        let mut waiting = Waiting::default();
        let (_, other) = waiting.enter(source("10.0.0.1"));
        let ends: Vec<_> = (0..3).map(|_| waiting.enter(source("10.0.0.2"))).collect();
        assert!(waiting.end_oldest());
        let ended: Vec<_> = ends.iter().map(|(_, end)| end.is_cancelled()).collect();
        assert_eq!((ended, other.is_cancelled()), (vec![true, false, false], false));
        assert!(!waiting.leave(ends[0].0), "it is not there any more");
        assert!(waiting.leave(ends[1].0));
        assert_eq!((waiting.count(), waiting.count_of(source("10.0.0.2"))), (2, 1));
        assert!(waiting.end_oldest() && waiting.end_oldest() && !waiting.end_oldest());
        assert!(waiting.by_source.is_empty(), "addresses are forgotten");
    }
}
