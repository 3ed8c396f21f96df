//! Says why Envoy has no stream to the control plane, and tells the control plane about a renewed token.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use control_plane_client::{ProxyClient, StreamClosed};
use credential_files::RELOAD_INTERVAL;
use envoy_process::AdminClient;
use health::readiness::Readiness;
use http::StatusCode;
use logging::RepeatFilter;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::replica::LocalReplica;

const TOKEN_CHECK: &str = "/token-check";

/// How often the stream is checked during an outage.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A stream may be about to be refused, so it must be open this many times in a row.
const STABLE_POLLS: u32 = 3;
/// How often the control plane is asked for the cause, unless Envoy is refused in a new way.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(30);
/// The longest pause between two attempts to report a renewed token, in seconds.
const REPORT_PAUSE_MAX_S: u64 = 300;

/// Watches the ADS stream and the token file.
pub struct ConnectionMonitor {
    pub client: ProxyClient,
    pub admin: Option<AdminClient>,
    pub readiness: Arc<Readiness>,
    pub is_open: watch::Receiver<bool>,
    pub replica: Option<LocalReplica>,
}

impl ConnectionMonitor {
    /// Runs until `stop`. It sends nothing while the stream is open and the token stays the same.
    pub async fn run(self, closed: watch::Receiver<StreamClosed>, stop: CancellationToken) -> Result<()> {
        let status = self.readiness.report_to_systemd(self.admin.as_ref());
        let all = futures::future::join3(self.explain_outages(closed), self.report_tokens(), status);
        stop.run_until_cancelled(Box::pin(all)).await;
        Ok(())
    }

    async fn explain_outages(&self, mut closed: watch::Receiver<StreamClosed>) {
        while closed.changed().await.is_ok() {
            let mut logged = RepeatFilter::default();
            let mut stable_polls = 0;
            let mut diagnosed: Option<(StreamClosed, Instant)> = None;
            while stable_polls < STABLE_POLLS {
                sleep(POLL_INTERVAL).await;
                if !closed.has_changed().unwrap_or_default() && *self.is_open.borrow() {
                    stable_polls += 1;
                    continue;
                }
                stable_polls = 0;
                let last = closed.borrow_and_update().clone();
                let is_outdated = |(former, at): &(StreamClosed, Instant)| {
                    at.elapsed() > DIAGNOSIS_INTERVAL || last.is_refusal && *former != last
                };
                if diagnosed.as_ref().is_none_or(is_outdated) {
                    let why = self.diagnose(&last).await;
                    if logged.allows(&why) {
                        tracing::error!("{why}");
                    }
                    self.readiness.set_outage(Some(why));
                    diagnosed = Some((last, Instant::now()));
                }
            }
            if diagnosed.is_some() {
                tracing::info!("connected to the control plane again");
                self.readiness.set_outage(None);
            }
        }
    }

    /// The cause and its remedy. Kuma's control plane cannot be asked, so its message to Envoy is used.
    async fn diagnose(&self, StreamClosed { is_refusal, message }: &StreamClosed) -> String {
        const REFUSED: &str = "the control plane refuses this proxy";
        match self.client.post(TOKEN_CHECK, &[], 0).await {
            Ok((StatusCode::FORBIDDEN, why)) => {
                self.replica.iter().for_each(LocalReplica::delete_log);
                format!("{REFUSED}: {why}. {}", self.token_remedy())
            }
            Ok(_) if *is_refusal => format!("{REFUSED}: {message}. If this lasts, correct its Dataplane or its token"),
            Ok(_) => format!("the control plane answers, but Envoy has no stream to it: {message}"),
            Err(error) => format!("{error:#}"),
        }
    }

    fn token_remedy(&self) -> String {
        let Some(file) = &self.client.credentials.token_file else { return "Set --dataplane-token-file".to_owned() };
        format!(
            "Write a new token (`kumactl generate dataplane-token`) to the file {}, or run `kuma-dp join` with a new join token",
            file.path().display()
        )
    }

    /// A stream keeps its first token. Without a report, the control plane would warn about the expiry of that one.
    async fn report_tokens(&self) {
        let read = || self.client.credentials.token();
        let mut known = read().await.ok();
        let mut pending = None;
        loop {
            sleep(RELOAD_INTERVAL).await;
            let token = read().await.ok();
            if token != known {
                (known, pending) = (token, Some((0, Instant::now())));
            }
            if let Some((attempt, _)) = pending.filter(|(_, due)| *due <= Instant::now()) {
                let pause = Duration::from_secs(REPORT_PAUSE_MAX_S.min(attempt as u64));
                pending = (!self.report_token(attempt).await).then(|| (attempt + 1, Instant::now() + pause));
            }
        }
    }

    /// Whether the answer is final. Only the replica that has the stream takes the report.
    async fn report_token(&self, attempt: usize) -> bool {
        match self.client.post(TOKEN_CHECK, &[], attempt).await {
            // At first, a new signing key may still be on its way to this replica.
            Ok((StatusCode::FORBIDDEN, why)) if attempt > 1 => {
                tracing::error!("the control plane refuses the new token: {why}. {}", self.token_remedy());
                true
            }
            Ok((status, _)) => status.is_success() || status == StatusCode::NOT_FOUND,
            Err(_) => false,
        }
    }
}
