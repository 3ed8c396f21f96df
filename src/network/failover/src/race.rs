//! Tries addresses in overlapping attempts, as in RFC 8305.

use std::net::SocketAddr;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::addresses::Target;
use crate::error::{ConnectFailure, Unreachable};

/// How long one address may take for TCP, TLS and a first response. It can be long, because the others do not wait for it.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// After this time without an answer, the next address is tried too.
const ATTEMPT_DELAY: Duration = Duration::from_millis(500);
/// The additional time for a replica that has accepted the TCP connection. It is probably busy, and so are the others.
const HANDSHAKE_DELAY: Duration = Duration::from_millis(2500);
/// How long a better replica is awaited before a degraded one is used.
const DEGRADED_DELAY: Duration = Duration::from_secs(2);

/// TCP keepalive closes a connection after 12 s of silence: one idle interval, and one for each probe.
pub(crate) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(3);
pub(crate) const KEEPALIVE_PROBES: u32 = 3;

/// A replica that has answered.
pub(crate) enum Reached<T> {
    Healthy(T),
    /// It is used only if there is no healthy one.
    Degraded(T),
}

/// The first healthy result of `connect`, which must have no side effects. Errors are added to `failures`. `is_connected`
/// tells whether the address of a slow attempt has accepted a TCP connection.
pub(crate) async fn race<T, F: Future<Output = Result<Reached<T>, ConnectFailure>>, C: Future<Output = bool>>(
    targets: Vec<Target>,
    mut failures: Unreachable,
    connect: impl Fn(Target) -> F,
    is_connected: impl Fn(SocketAddr) -> C,
) -> Result<T, Unreachable> {
    let mut waiting = targets.into_iter();
    let mut running = FuturesUnordered::new();
    let mut degraded = None;
    let mut deadline = Instant::now();
    loop {
        let next = waiting.next();
        let newest = next.as_ref().map(|target| target.socket);
        if let Some(target) = next {
            let attempt = timeout(CONNECT_TIMEOUT, connect(target.clone()));
            running.push(async move { (target, attempt.await.unwrap_or(Err(ConnectFailure::Timeout))) });
            deadline = Instant::now() + DEGRADED_DELAY;
        }
        let delay = async {
            sleep(ATTEMPT_DELAY).await;
            if let Some(socket) = newest
                && is_connected(socket).await
            {
                sleep(HANDSHAKE_DELAY).await;
            }
        };
        tokio::select! {
            ended = running.next() => match ended {
                Some((_, Ok(Reached::Healthy(replica)))) => return Ok(replica),
                Some((_, Ok(Reached::Degraded(replica)))) => degraded = degraded.or(Some(replica)),
                Some((target, Err(cause))) => failures.add(target, cause),
                None => break,
            },
            () = delay, if waiting.len() > 0 => {}
            () = sleep_until(deadline), if degraded.is_some() => break,
        }
    }
    degraded.ok_or(failures)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_first_healthy_replica_wins_and_a_silent_one_delays_it_little() {
        for (replicas, expected, after_ms) in [
            (&["healthy", "healthy"][..], Some(0), 0),
            (&["refuses", "degraded", "healthy"], Some(2), 0),
            (&["silent", "silent", "healthy"], Some(2), 1000),
            (&["busy", "healthy"], Some(1), 3000),
            (&["degraded", "silent"], Some(0), 2000),
            (&["silent", "refuses"], None, 10_000),
        ] {
            let target = |port| Target { url: "http://cp".parse().unwrap(), socket: ([10, 0, 0, 1], port).into() };
            let connect = |Target { socket, .. }| async move {
                match replicas[usize::from(socket.port())] {
                    "healthy" => Ok(Reached::Healthy(socket.port())),
                    "degraded" => Ok(Reached::Degraded(socket.port())),
                    "refuses" => Err(ConnectFailure::UnknownCa),
                    _ => std::future::pending().await,
                }
            };
            let is_connected = |socket: SocketAddr| std::future::ready(replicas[usize::from(socket.port())] == "busy");
            let targets = (0..).take(replicas.len()).map(target).collect();
            let start = Instant::now();
            let winner = race(targets, Unreachable::default(), connect, is_connected).await.ok();
            assert_eq!((winner, start.elapsed().as_millis()), (expected, after_ms), "{replicas:?}");
        }
    }
}
