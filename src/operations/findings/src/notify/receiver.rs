//! The receivers in the settings, and the requests to them. A URL is a secret, so messages name only its host.

use std::fmt;
use std::time::Duration;

use identity::client_tls::{Trust, client_config};
use reqwest::{Client, Response, StatusCode, Url};
use serde::Serialize;
use settings::{SettingsTree, keys};
use xxhash_rust::xxh3::xxh3_64;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// An invalid setting.
#[derive(Debug, thiserror::Error)]
pub enum NotifierError {
    /// An item of a list is no URL. It is not repeated, because it may contain a secret.
    #[error("{setting}: item {position} is not a URL: write it as https://HOST[:PORT][/PATH], or with http://")]
    InvalidUrl { setting: &'static str, position: usize },
    /// The file with the trusted CAs cannot be read or used.
    #[error("{setting}: {0}; name a file with certificates in PEM", setting = keys::NOTIFICATIONS_CA_CERT_FILE)]
    InvalidCa(Box<dyn std::error::Error + Send + Sync>),
}

/// A failed request. The message follows the name of the receiver.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum DeliveryError {
    #[error("is unreachable: {0}")]
    Unreachable(String),
    #[error("answers with the status {status}")]
    Refused { status: StatusCode, retry_after: Option<Duration> },
}

impl From<reqwest::Error> for DeliveryError {
    fn from(error: reqwest::Error) -> Self {
        let error = error.without_url();
        let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |it| it.source());
        Self::Unreachable(causes.last().map(ToString::to_string).unwrap_or_default())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReceiverKind {
    Alertmanager,
    Webhook,
    Slack,
}

pub(super) struct Receiver {
    pub(super) kind: ReceiverKind,
    /// Identifies it in the store.
    pub(super) fingerprint: u64,
    /// The position of the URL in its setting, from 1.
    position: usize,
    url: Url,
    client: Client,
}

impl fmt::Display for Receiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            ReceiverKind::Alertmanager => "Alertmanager",
            ReceiverKind::Webhook => "webhook",
            ReceiverKind::Slack => "Slack webhook",
        };
        write!(f, "{kind} {} at {}", self.position, self.url.origin().ascii_serialization())
    }
}

impl Receiver {
    pub(super) fn read_all(tree: &SettingsTree) -> Result<Vec<Self>, NotifierError> {
        let mut urls = Vec::new();
        for (kind, setting) in [
            (ReceiverKind::Alertmanager, keys::NOTIFICATIONS_ALERTMANAGER_URLS),
            (ReceiverKind::Webhook, keys::NOTIFICATIONS_WEBHOOK_URLS),
            (ReceiverKind::Slack, keys::NOTIFICATIONS_SLACK_URLS),
        ] {
            for (position, text) in (1..).zip(tree.get(setting)) {
                let url = Url::parse(text.trim()).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
                urls.push((
                    kind,
                    position,
                    url.ok_or(NotifierError::InvalidUrl { setting: setting.path(), position })?,
                ));
            }
        }
        if urls.is_empty() {
            return Ok(Vec::new());
        }
        let client = build_client(tree.get(keys::NOTIFICATIONS_CA_CERT_FILE)).map_err(NotifierError::InvalidCa)?;
        let to_receiver = |(kind, position, url): (ReceiverKind, usize, Url)| {
            let fingerprint = xxh3_64(format!("{kind:?} {url}").as_bytes());
            Self { kind, fingerprint, position, url, client: client.clone() }
        };
        Ok(urls.into_iter().map(to_receiver).collect())
    }

    /// Sends a notification. The user and password of the URL become a header for basic authentication.
    pub(super) async fn post(&self, body: &impl Serialize) -> Result<(), DeliveryError> {
        let url = if self.kind == ReceiverKind::Alertmanager { self.locate_api("alerts") } else { self.url.clone() };
        require_success(&self.client.post(url).json(body).send().await?)
    }

    /// Any request to the URL of a webhook may page somebody, so only its server is probed, and any response counts.
    pub(super) async fn probe(&self) -> Result<(), DeliveryError> {
        if self.kind == ReceiverKind::Alertmanager {
            return require_success(&self.client.get(self.locate_api("status")).send().await?);
        }
        self.client.head(self.url.origin().ascii_serialization()).send().await?;
        Ok(())
    }

    /// The URL of an Alertmanager may already end with the path for alerts.
    fn locate_api(&self, name: &str) -> Url {
        let mut url = self.url.clone();
        let prefix = self.url.path().trim_end_matches('/').trim_end_matches("/api/v2/alerts");
        url.set_path(&format!("{prefix}/api/v2/{name}"));
        url
    }
}

fn build_client(ca_file: &str) -> Result<Client, Box<dyn std::error::Error + Send + Sync>> {
    let trust = if ca_file.is_empty() { Trust::System } else { Trust::Pem(text_files::read(ca_file)?) };
    let builder = http_client::connect_outside(client_config(&trust, None)?);
    Ok(builder.user_agent("kuma-cp").timeout(REQUEST_TIMEOUT).build()?)
}

fn require_success(response: &Response) -> Result<(), DeliveryError> {
    let status = response.status();
    let retry_after = http_client::read_retry_after(response.headers(), clock::now());
    if status.is_success() { Ok(()) } else { Err(DeliveryError::Refused { status, retry_after }) }
}
