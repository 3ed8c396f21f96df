//! The open connections of a server. They can be closed one by one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use crate::http::connection_drain::ConnectionDrain;

/// The open connections of a server. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct OpenConnections {
    open: Arc<Mutex<BTreeMap<u64, ConnectionDrain>>>,
    next: Arc<AtomicU64>,
}

impl OpenConnections {
    /// Closes up to `count` connections with long-lived streams, the oldest first, and tells their clients to connect to `target`.
    /// Returns how many were closed.
    pub fn redirect_streams(&self, count: usize, target: &str) -> usize {
        let open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let streaming = open.values().filter(|drain| drain.has_stream()).take(count);
        streaming.map(|drain| drain.redirect(target)).count()
    }

    /// Closes all connections without waiting for their requests. Returns how many there were.
    pub fn abort_all(&self) -> usize {
        let open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.values().for_each(ConnectionDrain::abort);
        open.len()
    }

    pub(crate) fn enter(&self) -> Entered {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let drain = ConnectionDrain::default();
        self.open.lock().unwrap_or_else(PoisonError::into_inner).insert(number, drain.clone());
        Entered { number, drain, connections: self.clone() }
    }
}

/// An open connection. Dropping it removes it from the list.
#[derive(Debug)]
pub(crate) struct Entered {
    number: u64,
    pub(crate) drain: ConnectionDrain,
    connections: OpenConnections,
}

impl Drop for Entered {
    fn drop(&mut self) {
        self.connections.open.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_connections_with_a_stream_are_closed() {
        let connections = OpenConnections::default();
        let open: Vec<_> = (0..4).map(|_| connections.enter()).collect();
        let streams: Vec<_> = open[1..].iter().map(|entered| entered.drain.begin_stream()).collect();
        let closed = || streams.iter().map(|stream| stream.is_cancelled()).collect::<Vec<_>>();
        assert_eq!((connections.redirect_streams(1, "a:1"), closed()), (1, vec![true, false, false]));
        assert_eq!(connections.redirect_streams(9, "b:1"), 2, "a connection that is being closed does not count");
        assert_eq!(Vec::from_iter(open.iter().filter_map(|it| it.drain.target())), ["a:1", "b:1", "b:1"]);
        drop(open);
        assert!(connections.open.lock().unwrap().is_empty());
    }
}
