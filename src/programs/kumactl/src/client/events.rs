//! Reads a response that consists of server-sent events.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use failover::ConnectFailure;
use tokio::time::timeout;

use super::{Answer, Client, Transport};

/// The control plane sends an event every two seconds. After this time without one, the connection counts as lost.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn is_event_stream(headers: &http::HeaderMap) -> bool {
    headers.get("content-type").is_some_and(|value| value.as_bytes().starts_with(b"text/event-stream"))
}

/// An open stream of events.
pub(crate) struct EventReader {
    response: reqwest::Response,
    unread: VecDeque<u8>,
}

impl Client {
    /// Opens a stream; `None` if the response is none. Each `attempt` prefers another replica.
    ///
    /// # Errors
    /// If the control plane cannot be reached or returns an error.
    pub(crate) async fn events(&self, path: &str, attempt: usize) -> Result<Option<EventReader>> {
        let mut client = self.clone();
        if let Transport::Direct { connector, .. } = &mut client.transport {
            *connector = connector.clone().for_attempt(attempt);
        }
        let open = async {
            let response = client.request(http::Request::builder(), path, None, Duration::ZERO).await?;
            if !response.status().is_success() {
                return Err(Answer::read(path, response).await?.error());
            }
            Ok(is_event_stream(response.headers()).then(|| EventReader { response, unread: VecDeque::new() }))
        };
        timeout(SILENCE_TIMEOUT, open).await.ok().context("the control plane does not answer")?
    }
}

impl EventReader {
    /// The data of the next event.
    ///
    /// # Errors
    /// If the stream ends, or is silent for too long.
    pub(crate) async fn next(&mut self) -> Result<Vec<u8>> {
        loop {
            while let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                let line: Vec<_> = self.unread.drain(..=end).collect();
                if let Some(data) = line.strip_prefix(b"data:") {
                    return Ok(data.to_vec());
                }
            }
            let chunk = timeout(SILENCE_TIMEOUT, self.response.chunk()).await.ok();
            let chunk = chunk.context("the control plane does not answer")?;
            let chunk =
                chunk.map_err(|error| anyhow!("the connection was lost ({})", ConnectFailure::from_error(&error)))?;
            self.unread.extend(chunk.context("the connection was closed")?);
        }
    }
}
