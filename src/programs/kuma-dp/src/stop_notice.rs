//! Tells the control plane that the proxy is about to stop, so that its callers use other instances before it does.

use std::time::Duration;

use anyhow::{Result, bail};
use http::header::AUTHORIZATION;
use reqwest::Url;

use crate::bootstrap::{client, endpoint};
use crate::credentials::CredentialSources;
use crate::settings::{ControlPlane, Settings};

/// How long the control plane may take. Stopping goes on without its answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Logged when the notice was not accepted.
const UNKNOWN_STOP: &str = "could not tell the control plane that this proxy stops: callers may see errors";

/// The notice that a proxy is about to stop.
pub(crate) struct StopNotice {
    control_plane: ControlPlane,
    url: Url,
    credentials: CredentialSources,
}

impl StopNotice {
    /// For a proxy that registers its own Dataplane. Other Dataplanes are changed only by their operator.
    ///
    /// # Errors
    /// When the address of the control plane is invalid.
    pub(crate) fn new(settings: &Settings, credentials: CredentialSources, agent_id: &str) -> Result<Self> {
        let mut url = endpoint(&settings.control_plane.url, "/stopping")?;
        let node = format!("{}.{}", settings.dataplane.mesh, settings.dataplane.name);
        url.query_pairs_mut().append_pair("node", &node).append_pair("agent", agent_id);
        Ok(Self { control_plane: settings.control_plane.clone(), url, credentials })
    }

    /// Sends the notice. A control plane of Kuma does not support it, and notices only that the stream ends.
    pub(crate) async fn send(&self) {
        match tokio::time::timeout(TIMEOUT, self.request()).await {
            Ok(Ok(())) => tracing::info!("the control plane sends callers to other instances"),
            Ok(Err(error)) => tracing::info!(error = format!("{error:#}"), "{UNKNOWN_STOP}"),
            Err(_) => tracing::info!("{UNKNOWN_STOP}"),
        }
    }

    async fn request(&self) -> Result<()> {
        let ca_cert = self.credentials.ca_cert().await?;
        let mut request = client(&self.control_plane, &ca_cert)?.post(self.url.clone());
        if let Some(token) = self.credentials.token().await? {
            request = request.header(AUTHORIZATION, token);
        }
        let answer = request.send().await?;
        if !answer.status().is_success() {
            bail!("{}: {}", answer.status(), answer.text().await?.trim());
        }
        Ok(())
    }
}
