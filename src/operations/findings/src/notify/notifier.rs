//! Sends each receiver what it does not know yet, and probes those that get nothing.

use std::time::Duration;

use api_types::RecordedFinding;
use api_types::checks::CheckSeverity;
use futures::future::join_all;
use model::Timestamp;
use settings::{SettingsTree, keys};
use tokio::time::Instant;

use super::alertmanager::PostedAlerts;
use super::announcements::{IncidentState, list_due};
use super::format::MessageFormat;
use super::receiver::{DeliveryError, NotifierError, Receiver, ReceiverKind};
use super::{alertmanager, announcements, messages};
use crate::ledger::Ledger;

/// A receiver that gets no notifications is probed this often, so that its failure is known before it is needed.
const PROBE_INTERVAL: Duration = Duration::from_mins(1);
/// No receiver can delay its notifications for longer.
const PAUSE_MAX: Duration = Duration::from_hours(1);

/// The receivers of a replica.
pub struct Notifier {
    channels: Vec<Channel>,
    format: MessageFormat,
}

/// A receiver, and the state of the requests to it.
struct Channel {
    receiver: Receiver,
    posted: PostedAlerts,
    /// `None` after a failure.
    last_success: Option<Instant>,
    /// The last refusal, and the time before which its `Retry-After` forbids another request.
    pause: Option<(DeliveryError, Timestamp)>,
}

/// The incidents that a webhook has accepted.
type Delivered = Vec<(IncidentState, Vec<String>)>;

impl Notifier {
    /// Reads the settings `notifications`. Links lead to `gui_url`.
    ///
    /// # Errors
    /// If a URL is invalid, or the CA file is unreadable.
    pub fn from_settings(tree: &SettingsTree, gui_url: &str) -> Result<Self, NotifierError> {
        let to_channel =
            |receiver| Channel { receiver, posted: PostedAlerts::default(), last_success: None, pause: None };
        let has_warnings = tree.get(keys::NOTIFICATIONS_INCLUDE_WARNINGS);
        let severity = if has_warnings { CheckSeverity::Warning } else { CheckSeverity::Error };
        Ok(Self {
            channels: Receiver::read_all(tree)?.into_iter().map(to_channel).collect(),
            format: MessageFormat { severity, gui_url: gui_url.trim_end_matches('/').to_owned() },
        })
    }

    /// Whether it notifies anybody.
    pub fn has_receivers(&self) -> bool {
        !self.channels.is_empty()
    }

    /// Whether the severity of a finding is notified.
    pub(crate) fn includes(&self, finding: &RecordedFinding) -> bool {
        self.format.includes(finding)
    }

    /// Notes in the ledger which incidents each webhook must be told about.
    pub(crate) fn plan(&self, ledger: &mut Ledger) {
        let webhooks = self.channels.iter().map(|it| &it.receiver).filter(|it| it.kind != ReceiverKind::Alertmanager);
        if self.has_receivers() {
            announcements::plan(ledger, &Vec::from_iter(webhooks.map(|it| it.fingerprint)), &self.format);
        }
    }

    /// Sends what is due to all receivers at the same time, and returns the fingerprint and a sentence for each that fails. The next call retries.
    pub(crate) async fn deliver(&mut self, ledger: &mut Ledger, now: Timestamp) -> Vec<(u64, String)> {
        let attempts = self.channels.iter_mut().map(|channel| channel.deliver(ledger, &self.format, now));
        let results = join_all(attempts).await;
        let mut failures = Vec::new();
        for (channel, (delivered, result)) in self.channels.iter_mut().zip(results) {
            for (state, incidents) in delivered {
                announcements::confirm(ledger, channel.receiver.fingerprint, state, &incidents);
            }
            if let Err(error) = result {
                channel.last_success = None;
                tracing::warn!(receiver = %channel.receiver, %error, "could not reach a receiver of notifications");
                failures.push((channel.receiver.fingerprint, format!("{} {error}", channel.receiver)));
            }
        }
        failures
    }
}

impl Channel {
    async fn deliver(
        &mut self,
        ledger: &Ledger,
        format: &MessageFormat,
        now: Timestamp,
    ) -> (Delivered, Result<(), DeliveryError>) {
        let mut delivered = Delivered::new();
        // The clock may have been set back.
        let is_paused = |until: Timestamp| now < until && now.duration_until(until).unsigned_abs() <= PAUSE_MAX;
        if let Some((refusal, _)) = self.pause.as_ref().filter(|(_, until)| is_paused(*until)) {
            return (delivered, Err(refusal.clone()));
        }
        let mut result = match self.receiver.kind {
            ReceiverKind::Alertmanager => self.post_alerts(ledger, format, now).await,
            ReceiverKind::Webhook | ReceiverKind::Slack => self.post_messages(ledger, format, &mut delivered).await,
        };
        if result.is_ok() && self.last_success.is_none_or(|time| time.elapsed() >= PROBE_INTERVAL) {
            result = self.receiver.probe().await;
            self.last_success = Some(Instant::now());
        }
        self.pause = match &result {
            Err(refusal @ DeliveryError::Refused { retry_after: Some(asked), .. }) => {
                Some((refusal.clone(), now + PAUSE_MAX.min(*asked)))
            }
            _ => None,
        };
        (delivered, result)
    }

    async fn post_alerts(
        &mut self,
        ledger: &Ledger,
        format: &MessageFormat,
        now: Timestamp,
    ) -> Result<(), DeliveryError> {
        let due = self.posted.list_due(ledger, format, now);
        if !due.is_empty() {
            self.receiver.post(&Vec::from_iter(due.iter().map(|it| alertmanager::to_alert(it, format, now)))).await?;
            self.posted.confirm(ledger, now);
            self.last_success = Some(Instant::now());
        }
        Ok(())
    }

    async fn post_messages(
        &mut self,
        ledger: &Ledger,
        format: &MessageFormat,
        delivered: &mut Delivered,
    ) -> Result<(), DeliveryError> {
        for state in [IncidentState::Firing, IncidentState::Resolved] {
            let incidents = list_due(ledger, self.receiver.fingerprint, state, format);
            if incidents.is_empty() {
                continue;
            }
            if self.receiver.kind == ReceiverKind::Slack {
                self.receiver.post(&messages::to_slack(state, &incidents, format)).await?;
            } else {
                self.receiver.post(&messages::to_webhook(state, &incidents, format)).await?;
            }
            delivered.push((state, incidents.iter().map(|incident| incident.id.to_owned()).collect()));
            self.last_success = Some(Instant::now());
        }
        Ok(())
    }
}
