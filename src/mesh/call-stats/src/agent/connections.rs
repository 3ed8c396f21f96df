//! Follows the open TCP connections between Envoy and the application, from samples of the kernel's counters.
//!
//! An idle connection and one whose server hangs are both silent. They differ in who has sent the last byte. Some protocols
//! rest after a message of the client, such as an acknowledgement, so each target must first show that its protocol does not.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::net::SocketAddr;

use crate::tally::CallTally;

/// Further connections are counted only when they open and end.
const CONNECTIONS_MAX: usize = 50_000;
/// So many samples can reverse the opinion about a protocol.
const SCORE_MAX: i32 = 100;

/// The kernel's counters for one connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionSample {
    pub client_bytes: u64,
    pub server_bytes: u64,
    /// The time since the client last sent data, to a few milliseconds.
    pub client_silence_ms: u32,
    pub server_silence_ms: u32,
    /// Whether the client has closed its side. The connection stays open until the server does so too.
    pub has_client_closed: bool,
}

#[derive(Debug)]
pub(super) struct OpenConnection {
    pub(super) target: String,
    pub(super) host: String,
    /// The bytes that were already counted.
    pub(super) counted: ConnectionSample,
    /// Whether the client had sent the last byte at the previous sample.
    was_waiting: bool,
    /// Whether it has already counted as unanswered.
    pub(super) is_abandoned: bool,
}

/// By the address of the client.
#[derive(Debug, Default)]
pub(super) struct OpenConnections(pub(super) HashMap<SocketAddr, OpenConnection>);

impl OpenConnections {
    pub(super) fn open(&mut self, client: SocketAddr, target: &str, host: &str) {
        if self.0.len() < CONNECTIONS_MAX {
            let connection = OpenConnection {
                target: target.to_owned(),
                host: host.to_owned(),
                counted: ConnectionSample::default(),
                was_waiting: false,
                is_abandoned: false,
            };
            self.0.insert(client, connection);
        }
    }
}

/// Positive if the working connections of a target mostly rest after a message of the server.
#[derive(Debug, Default)]
pub(super) struct ProtocolScore(i32);

impl OpenConnection {
    /// Counts the activity of the connection since the previous sample. Without a sample, the connection only counts as open.
    pub(super) fn update(&mut self, sample: Option<ConnectionSample>, score: &mut ProtocolScore) -> CallTally {
        let mut tally = CallTally { open_connections: 1, ..CallTally::default() };
        let Some(sample) = sample else { return tally };
        tally.client_bytes = sample.client_bytes.saturating_sub(self.counted.client_bytes);
        tally.server_bytes = sample.server_bytes.saturating_sub(self.counted.server_bytes);
        let last_sender = sample.client_silence_ms.cmp(&sample.server_silence_ms);
        let is_waiting = sample.client_bytes > 0 && (sample.server_bytes == 0 || last_sender == Ordering::Less);
        if tally.server_bytes > 0 {
            tally.active_connections = 1;
            // A fast server answers within the same tick of the kernel's clock.
            score.0 = (score.0 + if is_waiting { -1 } else { 1 }).clamp(-SCORE_MAX, SCORE_MAX);
        } else if sample.has_client_closed {
            // A hanging server never closes its side, so Envoy reports no end.
            let is_unanswered = sample.client_bytes > 0 && sample.server_bytes == 0;
            tally.unanswered = u64::from(is_unanswered && !self.is_abandoned);
            self.is_abandoned |= is_unanswered;
        } else if is_waiting && self.was_waiting && score.0 > 0 {
            tally.stalled = 1;
        }
        self.counted = sample;
        self.was_waiting = is_waiting;
        tally
    }
}
