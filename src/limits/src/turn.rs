//! When a connection may go on. What a client sends can cost the server much more than the sender: a TLS handshake,
//! thousands of empty HTTP/2 frames, hundreds of tiny requests. So each read and each request waits for a turn, and other
//! tasks run between turns.

mod heavy_senders;
mod queue;

use std::pin::Pin;

use tokio::task::yield_now;

pub(crate) use self::heavy_senders::HeavySenders;
pub(crate) use self::queue::{Owner, TurnQueue};
use crate::budget::Budget;

/// A turn ends when so many bytes were read.
pub(crate) const TURN_BYTES: usize = 16 << 10;
/// A turn with fewer bytes counts as so many.
const TURN_BYTES_MIN: usize = 512;
/// A request counts as so many bytes.
pub(crate) const REQUEST_BYTES: usize = 4096;

/// Waits for the next turn.
pub(crate) type NextTurn = Pin<Box<dyn Future<Output = ()> + Send>>;

/// What a connection waits for.
#[derive(Debug)]
pub(crate) enum Pace {
    /// The other strangers of its server, or the other users. Its turn also ends when it has nothing to read.
    Queue(TurnQueue, Owner),
    /// The budget of its proxy or zone.
    Budget(Budget),
    /// Only the tasks that are ready: it belongs to a replica or an administrator.
    Trusted,
}

impl Pace {
    /// Waits after a turn that counts as so many bytes.
    pub(crate) async fn wait(self, len: usize) {
        let cost = len.max(TURN_BYTES_MIN);
        match self {
            Self::Queue(queue, owner) => queue.wait(owner, cost).await,
            Self::Budget(budget) => {
                budget.charge_bytes(cost);
                budget.available().await;
                yield_now().await;
            }
            Self::Trusted if len >= TURN_BYTES => yield_now().await,
            Self::Trusted => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::io::{AsyncReadExt, AsyncWriteExt, Repeat, duplex, repeat};
    use tokio::time::Instant;

    use super::*;
    use crate::{Budgets, Gate, GateLimits, LimitedStream, Requester};

    fn connect(gate: &Gate, host: u8) -> LimitedStream<Repeat> {
        gate.admit(repeat(0), [10, 0, 0, host].into()).unwrap()
    }

    /// Connections that always have data.
    struct Flood(Arc<AtomicUsize>);

    impl Flood {
        async fn start(streams: impl Iterator<Item = LimitedStream<Repeat>>) -> Self {
            let (reads, mut count) = (Arc::new(AtomicUsize::new(0)), 0);
            for mut stream in streams {
                let reads = Arc::clone(&reads);
                tokio::spawn(async move {
                    while stream.read_exact(&mut vec![0; TURN_BYTES]).await.is_ok() {
                        reads.fetch_add(1, Ordering::Relaxed);
                    }
                });
                count += 1;
            }
            while reads.load(Ordering::Relaxed) < 3 * count {
                yield_now().await;
            }
            Self(reads)
        }

        /// How many turns it gets until `other` is done.
        async fn turns_during(&self, other: impl Future) -> usize {
            let before = self.0.load(Ordering::Relaxed);
            other.await;
            self.0.load(Ordering::Relaxed) - before
        }
    }

    #[tokio::test]
    async fn many_connections_of_others_keep_nobody_waiting() {
        let user = |name: &str| Some(Requester::User(name.into()));
        for (case, addresses, flooder, host, requester, len) in [
            ("another address", 1, None, 255, None, 5 * TURN_BYTES),
            ("a new client at the same address", 1, None, 0, None, 100),
            ("a user at the same address", 1, None, 0, user("john"), 5 * TURN_BYTES),
            ("a flood from many addresses", 250, None, 255, None, 100),
            ("a user, and a flood from many addresses", 250, None, 255, user("john"), 5 * TURN_BYTES),
            ("a flood of a user", 250, user("evil"), 0, user("john"), 5 * TURN_BYTES),
        ] {
            let due = if flooder.is_none() && requester.is_none() { addresses - 1 } else { 0 };
            let gate = Gate::new("test", GateLimits::default());
            let connect_as = |host, requester: Option<Requester>| {
                let stream = connect(&gate, host);
                requester.into_iter().for_each(|requester| stream.client().identify(requester));
                stream
            };
            let flood = Flood::start((0..500).map(|n| connect_as((n % addresses) as u8, flooder.clone()))).await;
            let turns = flood.turns_during(connect_as(host, requester).read_exact(&mut vec![0; len])).await;
            // Strangers whose turns are due already come first: at most one of each address.
            assert!(turns < 60 + due, "{case}: waited for {turns} turns");
        }
    }

    #[tokio::test]
    async fn a_stranger_cannot_save_a_turn_for_later() {
        let gate = Gate::new("test", GateLimits::default());
        let (server, mut client) = duplex(TURN_BYTES);
        let mut server = gate.admit(server, [10, 0, 0, 1].into()).unwrap();
        client.write_all(&[0; TURN_BYTES - 1]).await.unwrap();
        server.read_exact(&mut [0; TURN_BYTES - 1]).await.unwrap();
        let flood = Flood::start((0..100).map(|_| connect(&gate, 1))).await;
        let later = async { tokio::join!(biased; server.read_u8(), client.write_all(b"x")) };
        assert!(flood.turns_during(later).await > 50, "it waits behind the others of its address");
    }

    #[tokio::test]
    async fn each_request_takes_a_turn_unless_an_administrator_sent_the_last_one() {
        let gate = Gate::new("test", GateLimits::default());
        let flood = Flood::start((0..100).map(|_| connect(&gate, 1))).await;
        let stream = connect(&gate, 1);
        stream.client().identify(Requester::Administrator);
        assert_eq!(flood.turns_during(stream.client().request_turn()).await, 0);
        assert_ne!(flood.turns_during(stream.client().request_turn()).await, 0);
    }

    #[tokio::test]
    async fn requests_that_do_not_wait_delay_the_next_read() {
        let gate = Gate::new("test", GateLimits::default());
        let flood = Flood::start((0..10).map(|_| connect(&gate, 1))).await;
        let mut stream = connect(&gate, 2);
        (0..400).for_each(|_| stream.client().count_request());
        assert!(flood.turns_during(stream.read_u8()).await > 40);
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_connection_brings_a_proxy_no_more_bytes() {
        let (gate, budgets) = (Gate::new("test", GateLimits::default()), Budgets::default());
        let started = Instant::now();
        for _ in 0..20 {
            let mut stream = connect(&gate, 1);
            let _stream = stream.client().authenticated_stream(budgets.of("web"));
            for _ in 0..500 {
                stream.read_exact(&mut [0; TURN_BYTES]).await.unwrap();
            }
        }
        assert_eq!(started.elapsed().as_secs_f32().round(), 5.0, "20 s for 164 MB, less the burst");
    }

    #[tokio::test]
    async fn a_trusted_connection_that_always_has_data_lets_others_run() {
        let mut stream = connect(&Gate::new("test", GateLimits::default()), 1);
        stream.client().authenticated();
        let other = tokio::spawn(async {});
        for _ in 0..2 {
            stream.read_exact(&mut [0; TURN_BYTES]).await.unwrap();
        }
        assert!(other.is_finished());
    }

    #[tokio::test(start_paused = true)]
    async fn strangers_with_a_rate_share_it_however_short_their_connections_are() {
        let byte_time = std::time::Duration::from_micros(4);
        let gate = Gate::new("test", GateLimits { stranger_byte_time: Some(byte_time), ..GateLimits::default() });
        let read = |mut stream: LimitedStream<Repeat>| {
            tokio::spawn(async move { stream.read_exact(&mut [0; 10_000]).await.unwrap() })
        };
        let started = Instant::now();
        let flood: Vec<_> = (0..100).map(|_| read(connect(&gate, 1))).collect();
        let replica = connect(&gate, 1);
        replica.client().authenticated();
        read(replica).await.unwrap();
        assert!(started.elapsed().is_zero());
        read(connect(&gate, 2)).await.unwrap();
        assert!(started.elapsed() < 30_000 * byte_time, "another address does not wait behind the flood");
        for connection in flood {
            connection.await.unwrap();
        }
        assert_eq!(started.elapsed().as_secs(), 4, "a million bytes");
    }

    #[tokio::test(start_paused = true)]
    async fn addresses_that_send_many_requests_wait_apart_from_others() {
        let byte_time = std::time::Duration::from_micros(4);
        let gate = Gate::new("test", GateLimits { stranger_byte_time: Some(byte_time), ..GateLimits::default() });
        let flood = |host| {
            let mut stream = connect(&gate, host);
            tokio::spawn(async move {
                stream.read_u8().await.unwrap();
                (0..1000).for_each(|_| stream.client().limit_requests(32));
            })
        };
        let started = Instant::now();
        for host in 0..40 {
            flood(host).await.unwrap();
        }
        assert!(started.elapsed().as_secs() > 8, "requests count");
        // The last of these floods has caused a pause of a little more than a second.
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
        let (_floods, started): (Vec<_>, _) = ((0..40).map(flood).collect(), Instant::now());
        yield_now().await;
        connect(&gate, 200).read_exact(&mut [0; 2000]).await.unwrap();
        assert!(started.elapsed().is_zero());
    }
}
