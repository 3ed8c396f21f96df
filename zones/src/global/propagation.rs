//! Asks a zone which of its proxies have applied a given revision of the global control plane's configuration.

use std::time::Duration;

use tokio::time::{Instant, timeout, timeout_at};
use wire::zone_link::PropagationQuestion;
use wire::zone_link::request::Question;

use super::connected_zones::ConnectedZones;
use super::questions::QuestionError;
use crate::link::Concern;

/// How long to wait for a new change to be sent to the zone. The same timeout applies to the zone's acknowledgment.
const TRANSIT_TIMEOUT: Duration = Duration::from_secs(1);

impl ConnectedZones {
    /// Asks a zone which of its proxies have applied a given revision of the global control plane. The caller can also ask about
    /// the newest configuration. Returns the zone's answer as JSON, or `None` if the revision has no changes for the zone.
    ///
    /// # Errors
    /// When the zone is not connected to this instance, or cannot answer.
    pub async fn propagation(&self, zone: &str, asked: PropagationQuestion) -> Result<Option<Vec<u8>>, QuestionError> {
        let not_connected = || QuestionError::NotConnected(zone.to_owned());
        let (sent, mut status) = self.watch(zone).ok_or_else(not_connected)?;
        let Some(mut sent) = sent else {
            return self.ask(zone, Question::Propagation(asked)).await.map(Some);
        };
        let PropagationQuestion { revision, wait_ms, newest, filter } = asked;
        let begun = Instant::now();
        let wait = Duration::from_millis(wait_ms);
        let passed = sent.wait_for(|sent| sent.passed() >= revision);
        let (concern, newest_sent) = match timeout_at(begun + wait.max(TRANSIT_TIMEOUT), passed).await {
            Ok(Ok(sent)) => (sent.concern(revision), sent.newest()),
            Ok(Err(_)) => return Err(not_connected()),
            Err(_) => {
                return Err(QuestionError::Refused(format!("revision {revision} has not been sent to the zone yet")));
            }
        };
        let (revision, newest) = match concern {
            Concern::Nothing if !newest => return Ok(None),
            Concern::Something if !newest => (revision, false),
            Concern::Something | Concern::Nothing | Concern::Unknown => (newest_sent, true),
        };
        let left = wait.saturating_sub(begun.elapsed());
        let wait_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        let question = PropagationQuestion { revision, wait_ms, newest, filter };
        let answer = self.ask(zone, Question::Propagation(question)).await?;
        // The zone reports rejected resources in its acknowledgment, which is a separate message from the answer. Wait briefly
        // for the acknowledgment, and continue without it after the timeout.
        drop(timeout(TRANSIT_TIMEOUT, status.wait_for(|status| status.received >= revision)).await);
        Ok(Some(answer))
    }
}
