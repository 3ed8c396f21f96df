//! The queue and the connection of one backend for access logs. Lines that it does not take in time are dropped.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};
use tokio_util::either::Either;

use crate::{LossReporter, MeshReceivers};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The first lines can come before the list of the receivers in the mesh.
const CONNECT_PAUSE: Duration = Duration::from_millis(500);
/// A connection through Envoy that ends within this time counts as refused.
const REFUSAL_TIME: Duration = Duration::from_secs(5);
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
    losses: LossReporter,
}

impl Backend {
    /// Starts the task that sends the lines. It ends after this value is dropped.
    pub(super) fn start(address: &str, receivers: &MeshReceivers, losses: &LossReporter) -> Self {
        let (queue, lines) = mpsc::unbounded_channel();
        let drops = Arc::new(Drops { address: address.to_owned(), losses: losses.for_receiver() });
        tokio::spawn(background::named("access-log-backend", send_all(lines, receivers.clone(), Arc::clone(&drops))));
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
        self.losses.add(&format!("access logs for {}", self.address), error);
    }
}

/// An open connection, with the socket of Envoy that it leads to.
struct Connection {
    socket: Option<PathBuf>,
    stream: Either<UnixStream, TcpStream>,
    /// The lines that it has taken.
    lines: u64,
    opened: Instant,
}

async fn send_all(mut lines: mpsc::UnboundedReceiver<Queued>, receivers: MeshReceivers, drops: Arc<Drops>) {
    let mut connection: Option<Connection> = None;
    loop {
        let next = tokio::select! {
            biased;
            Some(lost) = async { Some(connection.as_mut()?.wait_for_close().await) } => {
                if lost > 0 {
                    drops.add(lost, "the connection was closed at once: check the receiver and its MeshTrafficPermission");
                }
                connection = None;
                continue;
            }
            next = lines.recv() => next,
        };
        let Some((line, _room)) = next else { return };
        let socket = receivers.find_socket(&drops.address);
        let open = match connection.take().filter(|open| open.socket == socket) {
            Some(open) => Ok(open),
            None => Connection::open_repeatedly(&drops.address, &receivers).await,
        };
        match open {
            Ok(open) => connection = open.write(&line).await.inspect_err(|it| drops.add(1, &format!("{it:#}"))).ok(),
            Err(error) => {
                // Each of the waiting lines would try to connect again, also if the backend is gone for good.
                let waiting = std::iter::from_fn(|| lines.try_recv().ok()).count();
                drops.add(1 + waiting as u64, &format!("{error:#}"));
            }
        }
    }
}

impl Connection {
    async fn open_repeatedly(address: &str, receivers: &MeshReceivers) -> Result<Self> {
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        loop {
            let opened = tokio::time::timeout_at(deadline, Self::open(address, receivers.find_socket(address))).await;
            match opened.context("timed out connecting to the access log backend")? {
                Err(_) if Instant::now() + CONNECT_PAUSE * 2 < deadline => tokio::time::sleep(CONNECT_PAUSE).await,
                result => return result,
            }
        }
    }

    async fn open(address: &str, socket: Option<PathBuf>) -> Result<Self> {
        let stream = match &socket {
            Some(socket) => Either::Left(UnixStream::connect(socket).await?),
            None => Either::Right(TcpStream::connect(address).await?),
        };
        Ok(Self { socket, stream, lines: 0, opened: Instant::now() })
    }

    /// Returns the number of lines that have not arrived. A write after the close would succeed, and its line would be lost too.
    async fn wait_for_close(&mut self) -> u64 {
        while self.stream.read(&mut [0; 256]).await.is_ok_and(|len| len > 0) {}
        // Envoy accepts a connection also if the receiver refuses it, or has no instance.
        let was_refused = self.socket.is_some() && self.opened.elapsed() < REFUSAL_TIME;
        if was_refused { self.lines } else { 0 }
    }

    async fn write(mut self, line: &str) -> Result<Self> {
        timeout(WRITE_TIMEOUT, self.stream.write_all(line.as_bytes()))
            .await
            .context("timed out writing to the access log backend")??;
        Ok(Self { lines: self.lines + 1, ..self })
    }
}
