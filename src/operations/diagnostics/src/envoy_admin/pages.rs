//! The pages of a proxy's admin API, read from its Envoy or through its zone.

use std::sync::Arc;

use model::{Key, Resource, registry};
use status::{AdminPageQuestion, AdminRequest, NoAnswer, PeerClient, StreamFinder};
use store::State;
use xds::Redactor;

use super::client::{EnvoyAdmin, EnvoyAdminError};
use super::redaction::redacted;
use crate::proxy_in_zone::ProxyInZone;

/// Why there is no page.
#[derive(Debug, thiserror::Error)]
pub enum AdminPageError {
    /// This control plane serves no proxies.
    #[error("this control plane serves no proxies")]
    NotServed,
    /// There is no such Dataplane.
    #[error("there is no {0}")]
    Unknown(Key),
    /// Envoy did not answer.
    #[error(transparent)]
    Admin(#[from] EnvoyAdminError),
    /// The statistics lack the listener of an inbound.
    #[error("Envoy reports no listener for port {0}")]
    NoListener(u32),
    /// The response is not JSON, so secrets in it cannot be masked.
    #[error("could not read the configuration dump: {0}")]
    Unreadable(#[from] serde_json::Error),
    /// The thread that masks secrets panicked.
    #[error(transparent)]
    Ended(#[from] tokio::task::JoinError),
}

/// Reads the admin API of proxies, directly or through their zones.
pub struct AdminPages {
    /// `None` if this process serves no proxies.
    pub(crate) envoy_admin: Option<Arc<dyn EnvoyAdmin>>,
    pub(crate) peers: PeerClient,
    pub(crate) streams: Arc<StreamFinder>,
}

impl AdminPages {
    /// A page of a proxy's admin API, with secrets masked.
    ///
    /// # Errors
    /// If the proxy is unknown, or it or its zone does not answer.
    pub async fn read_admin_page(
        &self,
        state: &State,
        key: &Key,
        request: AdminRequest,
    ) -> Result<Vec<u8>, AdminPageError> {
        let dataplane = state.get(key).ok_or_else(|| AdminPageError::Unknown(key.clone()))?;
        let answer = match (&self.envoy_admin, &self.peers.zones) {
            (Some(admin), _) => admin.ask(dataplane, request).await?,
            (None, Some(_)) => self.ask_for_admin_page(state, dataplane, request).await?,
            (None, None) => return Err(AdminPageError::NotServed),
        };
        if !matches!(request, AdminRequest::ConfigDump { .. }) {
            return Ok(answer);
        }
        // A hidden value confirms a guess. So a global control plane hides no values of its Secrets in what a zone has written.
        let kinds = Redactor::KINDS.into_iter().filter(|_| self.envoy_admin.is_some());
        let referring = kinds.flat_map(|kind| state.in_mesh(kind, &key.mesh));
        let secrets =
            Redactor::for_resources(referring, |name| state.get(&Key::new(registry::SECRET, &key.mesh, name)));
        let masked = tokio::task::spawn_blocking(move || redacted(&answer, &secrets));
        Ok(masked.await??)
    }

    /// Asks the zone of a proxy. Errors begin with Kuma's words.
    async fn ask_for_admin_page(
        &self,
        state: &State,
        dataplane: &Resource,
        request: AdminRequest,
    ) -> Result<Vec<u8>, EnvoyAdminError> {
        let ProxyInZone { zone, mesh, dataplane } = ProxyInZone::find(state, dataplane);
        let (operation, message) = match request {
            AdminRequest::ConfigDump { .. } => ("XDS Config Dump", "XDSConfigRequest"),
            AdminRequest::Stats { .. } => ("Stats", "StatsRequest"),
            AdminRequest::Clusters { .. } => ("Clusters", "ClustersRequest"),
        };
        match self.peers.ask_zone(zone, &AdminPageQuestion { mesh, dataplane, request }).await {
            Ok(page) => Ok(page.into_bytes()),
            Err(NoAnswer::Offline(why)) => Err(EnvoyAdminError::Zone(format!(
                "couldn't execute {operation} operation, zone is offline (zone {zone}: {why})"
            ))),
            Err(NoAnswer::Failed(why) | NoAnswer::Unsupported(why)) => {
                Err(EnvoyAdminError::Zone(format!("could not send {message}: {why}")))
            }
        }
    }
}
