//! Tells the control plane that the proxy is about to stop, so that its callers use other instances before it does.

use std::time::Duration;

use anyhow::{Result, bail};

use crate::client::ProxyClient;

/// How long the control plane may take. The proxy then stops without its answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Logged when the notice was not accepted.
const UNKNOWN_STOP: &str = "could not tell the control plane that this proxy stops: callers may see errors";

/// The notice that a proxy is about to stop.
pub struct StopNotice {
    client: ProxyClient,
    pub agent_id: String,
}

impl StopNotice {
    /// For a proxy that registers its own Dataplane. Other Dataplanes are changed only by their operator.
    pub fn new(client: ProxyClient, agent_id: String) -> Self {
        Self { client, agent_id }
    }

    /// Sends the notice. A control plane of Kuma does not support it, and notices only that the stream ends.
    pub async fn send(&self) {
        match tokio::time::timeout(TIMEOUT, self.request()).await {
            Ok(Ok(())) => {
                tracing::info!("told the control plane that this proxy stops, so it sends callers to other instances")
            }
            Ok(Err(error)) => tracing::info!(error = format!("{error:#}"), "{UNKNOWN_STOP}"),
            Err(_) => tracing::info!("{UNKNOWN_STOP}"),
        }
    }

    async fn request(&self) -> Result<()> {
        let (status, text) = self.client.post("/stopping", &[("agent", &self.agent_id)], 0).await?;
        if !status.is_success() {
            bail!("{status}: {text}");
        }
        Ok(())
    }
}
