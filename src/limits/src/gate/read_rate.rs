//! Limits how fast connections are read. Tiny frames cost a server much more than their sender, and a connection that always
//! has data would keep its thread from heartbeats and requests.

use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::Instant;

use super::{Client, lock};
use crate::shares::{QUEUES, queue_of};

/// After so many bytes, every connection lets other tasks run.
const STEP_BYTES: usize = 16 << 10;
/// What a connection may send before the rate of its address applies. Most clients have authenticated by then.
const FREE_BYTES: usize = 64 << 10;
/// What the unauthenticated connections of one address may send together.
const BYTES_A_SECOND: f64 = 16e6;
/// How far an address may be ahead of its rate. Timers are too coarse for shorter pauses.
const BURST: Duration = Duration::from_millis(10);

/// For each group of addresses, the time until which it has used its rate.
#[derive(Debug)]
pub(super) struct AddressRates([Mutex<Option<Instant>>; QUEUES]);

impl Default for AddressRates {
    fn default() -> Self {
        Self([const { Mutex::new(None) }; QUEUES])
    }
}

/// The pauses between the reads of one connection.
#[derive(Default)]
pub(crate) struct ReadRate {
    total: usize,
    since_pause: usize,
    pause: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl ReadRate {
    /// Ready when the connection may be read.
    pub(crate) fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(cx));
            self.pause = None;
        }
        Poll::Ready(())
    }

    /// Counts bytes that were read.
    pub(crate) fn count(&mut self, client: &Client, len: usize) {
        self.total = self.total.saturating_add(len);
        self.since_pause += len;
        if self.since_pause < STEP_BYTES {
            return;
        }
        let len = std::mem::take(&mut self.since_pause);
        let is_limited = self.total > FREE_BYTES && !client.is_authenticated();
        self.pause = Some(match is_limited.then(|| reserve(client, len)).flatten() {
            Some(until) => Box::pin(tokio::time::sleep_until(until)),
            None => Box::pin(tokio::task::yield_now()),
        });
    }
}

/// Charges bytes to the address of a client, and returns until when it has to wait.
fn reserve(client: &Client, len: usize) -> Option<Instant> {
    let (mut used_until, now) = (lock(&client.0.gate.0.rates.0[queue_of(client)]), Instant::now());
    let until = used_until.unwrap_or(now).max(now) + Duration::from_secs_f64(len as f64 / BYTES_A_SECOND);
    *used_until = Some(until);
    (until > now + BURST).then(|| until - BURST)
}
