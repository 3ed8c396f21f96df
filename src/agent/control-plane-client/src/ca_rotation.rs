//! Follows a rotation of the control plane's CA: updates the CA file, and acknowledges.
//!
//! The dynamic configuration only announces the version of an update, because policies can edit it. The update itself is
//! fetched from the control plane, whose certificate is verified.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use dynamic_config::DocumentHandler;
use identity::x509::CaUpdate;
use logging::RepeatFilter;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::client::ProxyClient;

/// The path at the control plane, and in the dynamic configuration.
const PATH: &str = "/control-plane-ca";
/// Pause after a failure, which the operator may have repaired by then.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Receives the announced version of the CA, and the hosts of the replicas.
pub struct AnnouncementHandler {
    pub version: watch::Sender<u64>,
    /// Only compared: a renewal fetches the addresses from the control plane.
    pub hosts: watch::Sender<String>,
    pub replicas_changed: Arc<Notify>,
}

impl DocumentHandler for AnnouncementHandler {
    fn path(&self) -> &'static str {
        PATH
    }

    fn changed(&self, body: Option<&[u8]>) -> Result<()> {
        let Some(text) = body.map(str::from_utf8).transpose()? else { return Ok(()) };
        let (version, hosts) = text.split_once(' ').unwrap_or((text, ""));
        let version: u64 = version.parse()?;
        self.version.send_if_modified(|known| std::mem::replace(known, version) != version);
        if self.hosts.send_replace(hosts.to_owned()) != hosts {
            self.replicas_changed.notify_one();
        }
        Ok(())
    }
}

/// Applies and acknowledges the announced updates of the CA.
pub struct CaRotation {
    pub client: ProxyClient,
    /// The CAs that the relay trusts if the proxy has none of its own; `None` with a replica.
    pub bootstrap_ca: Option<String>,
}

impl CaRotation {
    /// Follows the announced versions until `stop`. No failure stops the proxy.
    pub async fn run(self, mut announced: watch::Receiver<u64>, stop: CancellationToken) -> Result<()> {
        loop {
            let version = *announced.borrow_and_update();
            let follow = async {
                let mut attempt = 0_usize;
                let mut logged = RepeatFilter::default();
                while version > 0
                    && let Err(error) = self.follow(version, attempt).await
                {
                    attempt += 1;
                    let error = format!("{error:#}");
                    if logged.allows(&error) {
                        tracing::warn!("could not update the CA of the control plane, will retry: {error}");
                    }
                    sleep(RETRY_PAUSE).await;
                }
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = follow => {}
                Ok(()) = announced.changed() => {}
                () = stop.cancelled() => return Ok(()),
            }
        }
    }

    /// Returns when the update is applied and acknowledged. Each new obstacle is reported once.
    async fn follow(&self, version: u64, attempt: usize) -> Result<()> {
        let update: CaUpdate = serde_json::from_str(&self.call(PATH, &[], attempt).await?)?;
        ensure!(update.version >= version, "the control plane replica is behind its Raft group");
        let mut reported = String::new();
        while let Err(error) = self.apply(&update).await {
            let error = format!("{error:#}");
            if error != reported {
                tracing::warn!("the CA of the control plane is being replaced, but {error}");
                self.acknowledge(update.version, Some(&error), attempt).await?;
                reported = error;
            }
            sleep(RETRY_PAUSE).await;
        }
        self.acknowledge(update.version, None, attempt).await
    }

    async fn apply(&self, update: &CaUpdate) -> Result<()> {
        let trusted = self.client.credentials.ca_cert().await?;
        let is_verified = !self.client.control_plane.tls_skip_verify;
        match &self.client.credentials.ca_file {
            Some(file) if is_verified && !trusted.is_empty() => file.apply(update)?,
            _ if !is_verified && trusted.is_empty() => ensure!(
                self.bootstrap_ca.as_ref().is_none_or(|ca| update.applied_to(ca) == *ca),
                "with --skip-verify, the proxy gets the CA only with its bootstrap: restart kuma-dp"
            ),
            _ => ensure!(
                !trusted.is_empty() && update.applied_to(&trusted) == trusted,
                "kuma-dp can update the CA only with --ca-cert-file and without --skip-verify: restart it with \
                 the current kuma-cp.crt"
            ),
        }
        Ok(())
    }

    async fn acknowledge(&self, version: u64, error: Option<&str>, attempt: usize) -> Result<()> {
        let version = version.to_string();
        let query: Vec<_> = [("version", &*version)].into_iter().chain(error.map(|error| ("error", error))).collect();
        self.call("/control-plane-ca/acknowledge", &query, attempt).await.map(drop)
    }

    async fn call(&self, path: &str, query: &[(&str, &str)], attempt: usize) -> Result<String> {
        let (status, text) = self.client.post(path, query, attempt).await?;
        ensure!(status.is_success(), "{status}: {text}");
        Ok(text)
    }
}
