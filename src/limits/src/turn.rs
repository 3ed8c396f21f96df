//! When a connection may read. What a server reads can cost it much more than it costs the sender: a TLS handshake, or
//! thousands of empty HTTP/2 frames. So connections read in turns, and other tasks run between them.

use std::pin::Pin;
use std::time::Duration;

use tokio::task::yield_now;
use tokio_util::task::AbortOnDropHandle;

use crate::budget::Budget;
use crate::gate::Client;

/// A turn ends after so many bytes.
pub(crate) const TURN_BYTES: usize = 16 << 10;
/// What a whole turn costs a proxy or a zone. After a burst of 120 MB, it can send 8 MB a second.
const TURN_COST: Duration = Duration::from_millis(2);
/// How many turns strangers of one address get while the other tasks of the server run once.
pub(crate) const TURNS_BY_ADDRESS: usize = 2;
/// How many addresses get these turns at the same time.
pub(crate) const ADDRESSES_AT_A_TIME: usize = 2;

/// Waits for the next turn.
pub(crate) type NextTurn = Pin<Box<dyn Future<Output = ()> + Send>>;

/// What a connection waits for before it reads.
#[derive(Clone, Debug)]
pub(crate) enum Pace {
    /// The strangers of other addresses, and all other tasks. Its turn also ends when it has nothing to read.
    Stranger,
    /// The budget of its proxy or zone.
    Budget(Budget),
    /// Only the tasks that are ready: it belongs to a replica or a user.
    Trusted,
}

impl Pace {
    pub(crate) fn next_turn(self, client: &Client) -> NextTurn {
        match self {
            Self::Stranger => {
                // A server may stop reading while it waits for something else. In a task, the permits do not stop with it.
                let turn = AbortOnDropHandle::new(tokio::spawn(stranger_turn(client.clone())));
                Box::pin(async { drop(turn.await) })
            }
            Self::Budget(budget) => Box::pin(async move {
                budget.spend(TURN_COST).await;
                yield_now().await;
            }),
            Self::Trusted => Box::pin(yield_now()),
        }
    }
}

async fn stranger_turn(client: Client) {
    let _permits = client.turns().permits(&client, 1).await;
    yield_now().await;
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex, repeat};
    use tokio::time::Instant;

    use super::*;
    use crate::{Budgets, Gate, GateLimits};

    /// Opens connections from one address that always have data. Returns the count of their reads.
    async fn flood(gate: &Gate, connections: usize) -> Arc<AtomicUsize> {
        let reads = Arc::new(AtomicUsize::new(0));
        for _ in 0..connections {
            let (mut stream, reads) = (gate.admit(repeat(0), [10, 0, 0, 1].into()).unwrap(), Arc::clone(&reads));
            tokio::spawn(async move {
                while stream.read_exact(&mut vec![0; TURN_BYTES]).await.is_ok() {
                    reads.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        while reads.load(Ordering::Relaxed) < connections {
            yield_now().await;
        }
        reads
    }

    #[tokio::test]
    async fn many_connections_of_a_stranger_keep_nobody_waiting() {
        let gate = Gate::new("test", GateLimits::default());
        let reads = flood(&gate, 500).await;
        let mut user = gate.admit(repeat(0), [10, 0, 0, 1].into()).unwrap();
        user.client().trust();
        let before = reads.load(Ordering::Relaxed);
        for _ in 0..10 {
            user.read_exact(&mut vec![0; TURN_BYTES]).await.unwrap();
        }
        assert!(reads.load(Ordering::Relaxed) - before < 50, "a user at the same address");

        // Addresses share their queues by chance.
        let mut shortest = usize::MAX;
        for host in 2..10 {
            let before = reads.load(Ordering::Relaxed);
            gate.admit(repeat(0), [10, 0, 0, host].into()).unwrap().read_u16().await.unwrap();
            shortest = shortest.min(reads.load(Ordering::Relaxed) - before);
        }
        assert!(shortest < 20, "a stranger at another address waited for {shortest} reads");
    }

    #[tokio::test]
    async fn a_stranger_cannot_save_a_turn_for_later() {
        let gate = Gate::new("test", GateLimits::default());
        let (server, mut client) = duplex(8);
        let mut server = gate.admit(server, [10, 0, 0, 1].into()).unwrap();
        client.write_all(b"a").await.unwrap();
        assert_eq!(server.read_u8().await.unwrap(), b'a');
        let reads = flood(&gate, 100).await;
        let before = reads.load(Ordering::Relaxed);
        let (read, _) = tokio::join!(biased; server.read_u16(), client.write_all(b"bc"));
        assert_eq!(read.unwrap().to_be_bytes(), *b"bc");
        assert!(reads.load(Ordering::Relaxed) - before > 50, "it waits behind the others of its address");
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_connection_brings_a_proxy_no_more_bytes() {
        let (gate, budgets) = (Gate::new("test", GateLimits::default()), Budgets::default());
        let started = Instant::now();
        for _ in 0..20 {
            let mut stream = gate.admit(repeat(0), [10, 0, 0, 1].into()).unwrap();
            let _stream = stream.client().authenticated_stream(budgets.of("web"));
            for _ in 0..500 {
                stream.read_exact(&mut [0; TURN_BYTES]).await.unwrap();
            }
        }
        assert_eq!(started.elapsed().as_secs_f32().round(), 5.0, "20 s for 10,000 turns, less the burst");
    }
}
