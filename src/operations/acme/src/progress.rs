//! The state of an unfinished order. It is stored, because CAs limit how many certificates a name gets in a week.

use std::time::Duration;

use model::kinds::secret::Secret;
use model::{Resource, Timestamp};
use serde::{Deserialize, Serialize};
use store::State;

use crate::error::OrderError;
use crate::wanted::WantedCertificate;

/// The minutes after each failure; the last one repeats. Let's Encrypt allows five failures for a hostname in an hour.
const RETRY_MINUTES: [u64; 4] = [1, 4, 15, 30];
/// So often a placed order is continued as soon as the CA allows it.
const QUICK_RETRIES: usize = 3;
/// The pause for a CA that is still signing, and does not say for how long.
const PROCESSING_PAUSE: Duration = Duration::from_secs(10);
/// The longest `Retry-After` that is obeyed.
const ASKED_MAX: Duration = Duration::from_hours(7 * 24);

/// The content of a Secret, in JSON. It has no `Debug`, so that the key gets into no log.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Progress {
    /// See [`WantedCertificate::hash_order`].
    settings: String,
    pub(crate) placed: Option<PlacedOrder>,
    pub(crate) failures: usize,
    /// The CA gets no request for this certificate before this time.
    retry_at: Option<Timestamp>,
    /// Why the last attempt has failed.
    pub(crate) error: Option<String>,
}

/// An order that the CA has accepted.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PlacedOrder {
    pub(crate) url: String,
    /// The private key of its certificate.
    pub(crate) key_pem: String,
}

impl Progress {
    /// The stored progress for the current settings of a certificate.
    pub(crate) fn read(state: &State, wanted: &WantedCertificate<'_>) -> Self {
        let settings = wanted.hash_order();
        let stored = state.spec(&wanted.locate_progress()).and_then(Self::parse);
        stored.filter(|it| it.settings == settings).unwrap_or(Self { settings, ..Self::default() })
    }

    /// Whether a Secret has an order. One that a user has stored under a similar name has not.
    pub(crate) fn is_in(secret: &Resource) -> bool {
        secret.spec().and_then(Self::parse).is_some()
    }

    fn parse(secret: &Secret) -> Option<Self> {
        serde_json::from_slice(secret.bytes()).ok()
    }

    /// The time until the next attempt; `None` if that is due. A time that no pause leads to is from a wrong clock.
    pub(crate) fn find_pause(&self, now: Timestamp) -> Option<Duration> {
        self.retry_at?.duration_since(now).try_into().ok().filter(|left| *left <= ASKED_MAX)
    }

    /// Plans the next attempt after one that got no certificate. `asked` is the `Retry-After` of the last response.
    pub(crate) fn postpone(&mut self, error: &OrderError, asked: Option<Duration>, now: Timestamp) {
        let asked = asked.map(|asked| asked.clamp(Duration::from_secs(1), ASKED_MAX));
        if matches!(error, OrderError::Processing) {
            (self.retry_at, self.error) = (Some(now + asked.unwrap_or(PROCESSING_PAUSE)), None);
            return;
        }
        self.placed.take_if(|_| error.ends_order());
        let own = Duration::from_mins(RETRY_MINUTES[self.failures.min(RETRY_MINUTES.len() - 1)]);
        let pause = match asked {
            Some(asked) if self.placed.is_some() && self.failures < QUICK_RETRIES => asked,
            _ => own.max(asked.unwrap_or_default()),
        };
        self.failures += 1;
        (self.retry_at, self.error) = (Some(now + pause), Some(error.describe()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_is_kept_unless_it_has_ended_and_waits_as_long_as_the_ca_asks() {
        let refusal = |status: u16| {
            let problem = serde_json::from_value(serde_json::json!({ "status": status })).unwrap();
            OrderError::Protocol(instant_acme::Error::Api(problem))
        };
        for (error, failures, asked_s, is_kept, pause_s) in [
            (refusal(503), 0, Some(1), true, 1),
            (refusal(503), 3, Some(1), true, 1800),
            (refusal(503), 0, None, true, 60),
            (refusal(429), 0, Some(7200), true, 7200),
            (refusal(404), 0, Some(1), false, 60),
            (OrderError::Unverified(None), 1, None, false, 240),
            (OrderError::Processing, 5, Some(100), true, 100),
        ] {
            let placed = Some(PlacedOrder { url: String::new(), key_pem: String::new() });
            let mut progress = Progress { placed, failures, ..Progress::default() };
            progress.postpone(&error, asked_s.map(Duration::from_secs), Timestamp::UNIX_EPOCH);
            let pause = progress.find_pause(Timestamp::UNIX_EPOCH).unwrap().as_secs();
            assert_eq!((progress.placed.is_some(), pause), (is_kept, pause_s), "{error:?}");
        }
    }
}
