//! Collects the calls of the application until they are reported: Envoy's lines, DNS queries, and open TCP connections.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, PipeReader, Read};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use call_stats::{
    CallCollector, CallLine, CallerLog, ConnectionSample, EarlyCloses, LookupResult, LossyClient, ProxyNotice,
    UptimeSeconds,
};
use server::socket_table::{SocketEntry, SocketTransfer, list_transfers};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

/// Envoy writes when it has this much, and once a second.
const READ_BYTES: usize = 64 << 10;

/// The calls that were not reported yet.
#[derive(Default)]
pub(super) struct Unreported {
    pub(super) calls: CallCollector,
    pub(super) since: Option<Instant>,
    pub(super) callers: CallerLog,
    /// Whether Envoy was short of memory.
    pub(super) was_overloaded: bool,
    early_closes: EarlyCloses,
    pub(super) lossy_client: Option<LossyClient>,
    pub(super) notices: Vec<ProxyNotice>,
}

impl Unreported {
    /// Returns whether there are now calls to report, and there were none before.
    fn note_first_call(&mut self) -> bool {
        let has_news =
            self.was_overloaded || self.lossy_client.is_some() || !self.notices.is_empty() || !self.calls.is_empty();
        let is_first = self.since.is_none() && has_news;
        if is_first {
            self.since = Some(Instant::now());
        }
        is_first
    }
}

/// Clones of a recorder share the same calls.
#[derive(Clone)]
pub struct CallRecorder {
    pub(super) unreported: Arc<watch::Sender<Unreported>>,
    /// The start of [`UptimeSeconds`].
    pub(super) started: Instant,
}

impl Default for CallRecorder {
    fn default() -> Self {
        Self { unreported: Arc::default(), started: Instant::now() }
    }
}

impl CallRecorder {
    pub(super) fn read_clock(&self) -> UptimeSeconds {
        self.started.elapsed().as_secs() as UptimeSeconds
    }

    /// Notes a DNS query. `name` is in lower case, without a final dot.
    pub fn add_lookup(&self, name: &str, result: &LookupResult) {
        self.unreported.send_if_modified(|unreported| {
            unreported.calls.add_lookup(self.read_clock(), name, result);
            unreported.note_first_call()
        });
    }

    /// Notes a failed attempt to connect to an instance, while the kernel refuses the calls to it.
    pub fn add_unreachable(&self, instance: SocketAddr) {
        self.unreported.send_if_modified(|unreported| {
            unreported.calls.add_unreachable(self.read_clock(), instance);
            unreported.note_first_call()
        });
    }

    /// Notes that Envoy refuses connections for lack of memory.
    pub fn add_overload(&self) {
        self.unreported.send_if_modified(|unreported| {
            unreported.was_overloaded = true;
            unreported.note_first_call()
        });
    }

    /// Notes a problem. It replaces an unreported one with the same subject.
    pub fn add_notice(&self, notice: ProxyNotice) {
        self.unreported.send_if_modified(|unreported| {
            let notices = &mut unreported.notices;
            notices.retain(|other| !other.has_same_subject(&notice));
            notices.extend((notices.len() < ProxyNotice::COUNT_MAX).then_some(notice));
            unreported.note_first_call()
        });
    }

    /// Blocks until Envoy exits. Lines without the `key` are ignored.
    pub(super) fn read_lines(&self, pipe: PipeReader, key: &str, failures: &mpsc::Sender<SocketAddr>) {
        let mut pipe = BufReader::with_capacity(READ_BYTES, pipe);
        let mut line = Vec::new();
        while pipe.by_ref().take(READ_BYTES as u64).read_until(b'\n', &mut line).is_ok_and(|length| length > 0) {
            let text = String::from_utf8_lossy(&line);
            self.unreported.send_if_modified(|unreported| {
                let text = text.trim_end_matches('\n').strip_prefix(key).unwrap_or_default();
                if let Some(line) = CallLine::parse(text) {
                    line.find_unreachable_address().map(|address| failures.try_send(address));
                    let now = self.read_clock();
                    unreported.calls.add_line(now, &line);
                    unreported.callers.add_line(now, &line);
                    unreported.was_overloaded |= line.is_overload();
                } else {
                    unreported.early_closes.add_line(text);
                }
                // The lines of one write are reported together.
                unreported.since.is_none() && !pipe.buffer().contains(&b'\n') && unreported.note_first_call()
            });
            line.clear();
        }
    }

    /// Looks for clients whose data a permissive port drops, until `stop`.
    pub async fn watch_early_closes(self, stop: CancellationToken) -> anyhow::Result<()> {
        let mut ticks = tokio::time::interval(Duration::from_secs(call_stats::EARLY_CLOSE_INTERVAL_S.into()));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            let Some(aborts) = read_aborts() else { continue };
            self.unreported.send_if_modified(|unreported| {
                let Some(client) = unreported.early_closes.find_loss(aborts) else { return false };
                unreported.lossy_client = Some(client);
                unreported.note_first_call()
            });
        }
        Ok(())
    }

    /// Counts the open TCP connections and their bytes at regular intervals, until `stop`.
    pub async fn sample_connections(self, stop: CancellationToken) -> anyhow::Result<()> {
        let mut ticks = tokio::time::interval(Duration::from_secs(call_stats::PENDING_INTERVAL_S.into()));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut has_warned = false;
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            if !self.unreported.borrow().calls.has_open_connections() {
                continue;
            }
            let sockets = tokio::task::spawn_blocking(list_transfers).await?.unwrap_or_else(|error| {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(%error, "stalled TCP connections are not detected, because the kernel lists no sockets");
                }
                Vec::new()
            });
            let samples = index_by_client(&sockets);
            self.unreported.send_if_modified(|unreported| {
                unreported.calls.sample_connections(|client| samples.get(&client).copied());
                unreported.note_first_call()
            });
        }
        Ok(())
    }
}

/// How many sockets of this network namespace were closed with unread data; `None` if the kernel does not tell.
fn read_aborts() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/net/netstat").ok()?;
    let mut rows = text.lines().filter(|line| line.starts_with("TcpExt:")).map(str::split_whitespace);
    let (_, value) = rows.next()?.zip(rows.next()?).find(|(name, _)| *name == "TCPAbortOnClose")?;
    value.parse().ok()
}

/// Only one end of a connection is listed if the application runs in a container. Either end tells the same.
fn index_by_client(sockets: &[SocketEntry]) -> HashMap<SocketAddr, ConnectionSample> {
    let transfers = || sockets.iter().filter_map(|socket| Some((socket, socket.transfer?)));
    let as_clients = transfers().map(|(socket, transfer)| (socket.local, sample_client(transfer)));
    let as_servers = transfers().map(|(socket, transfer)| (socket.peer, sample_server(transfer)));
    as_clients.chain(as_servers).collect()
}

fn sample_client(transfer: SocketTransfer) -> ConnectionSample {
    ConnectionSample {
        client_bytes: transfer.sent_bytes.saturating_sub(1),
        server_bytes: transfer.received_bytes.saturating_sub(transfer.has_peer_closed.into()),
        has_client_closed: false,
        client_silence_ms: transfer.last_sent_ms,
        server_silence_ms: transfer.last_received_ms,
    }
}

fn sample_server(transfer: SocketTransfer) -> ConnectionSample {
    ConnectionSample {
        client_bytes: transfer.received_bytes.saturating_sub(transfer.has_peer_closed.into()),
        has_client_closed: transfer.has_peer_closed,
        server_bytes: transfer.sent_bytes,
        client_silence_ms: transfer.last_received_ms,
        server_silence_ms: transfer.last_sent_ms,
    }
}
