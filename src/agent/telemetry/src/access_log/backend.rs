//! The queue and the connection of one backend for access logs. Lines that it does not take in time are dropped.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use server::limits::LogLimit;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// After this time without lines, a backend may be forgotten.
const UNUSED_TIME: Duration = Duration::from_secs(600);
/// How much may wait for a backend.
const QUEUE_BYTES: usize = 8 << 20;
/// The memory that a line needs in the queue besides its text.
const LINE_BYTES: usize = 64;

/// A line, and its room in the queue.
type Queued = (String, OwnedSemaphorePermit);

pub(super) struct Backend {
    queue: mpsc::UnboundedSender<Queued>,
    /// The free bytes of the queue.
    room: Arc<Semaphore>,
    used_at: Instant,
    drops: Arc<Drops>,
}

/// Counts and logs the dropped lines of a backend.
struct Drops {
    address: String,
    warnings: LogLimit,
}

impl Backend {
    /// Starts the task that sends the lines. It ends after this value is dropped.
    pub(super) fn start(address: &str) -> Self {
        let (queue, lines) = mpsc::unbounded_channel();
        let drops = Arc::new(Drops { address: address.to_owned(), warnings: LogLimit::once_a_minute() });
        tokio::spawn(background::named("access-log-backend", send_all(lines, Arc::clone(&drops))));
        Self { queue, room: Arc::new(Semaphore::new(QUEUE_BYTES)), used_at: Instant::now(), drops }
    }

    pub(super) fn send(&mut self, line: String) {
        self.used_at = Instant::now();
        let len = u32::try_from(line.capacity() + LINE_BYTES).unwrap_or(u32::MAX);
        match Arc::clone(&self.room).try_acquire_many_owned(len) {
            Ok(room) => drop(self.queue.send((line, room))),
            Err(_) => self.drops.add(1, "the backend is too slow"),
        }
    }

    pub(super) fn is_unused(&self) -> bool {
        self.used_at.elapsed() > UNUSED_TIME
    }
}

impl Drops {
    fn add(&self, lines: u64, error: &str) {
        metrics::counter!("access_log_lines_dropped_total").increment(lines);
        if self.warnings.allows() {
            tracing::warn!(backend = self.address, error, "dropping access log lines");
        }
    }
}

async fn send_all(mut lines: mpsc::UnboundedReceiver<Queued>, drops: Arc<Drops>) {
    let mut connection = None;
    while let Some((line, _room)) = lines.recv().await {
        let was_connected = connection.is_some();
        let Err(error) = send(&mut connection, &drops.address, &line).await else { continue };
        // Each of the waiting lines would try to connect again, also if the backend is gone for good.
        let waiting = if was_connected { 0 } else { std::iter::from_fn(|| lines.try_recv().ok()).count() };
        drops.add(1 + waiting as u64, &format!("{error:#}"));
    }
}

/// Keeps the connection only if it has taken the line.
async fn send(connection: &mut Option<TcpStream>, address: &str, line: &str) -> Result<()> {
    let mut stream = match connection.take() {
        Some(stream) => stream,
        None => timeout(CONNECT_TIMEOUT, TcpStream::connect(address))
            .await
            .context("timed out connecting to the access log backend")??,
    };
    timeout(WRITE_TIMEOUT, stream.write_all(line.as_bytes()))
        .await
        .context("timed out writing to the access log backend")??;
    *connection = Some(stream);
    Ok(())
}
