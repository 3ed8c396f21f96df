//! The webhooks of a control plane, out of its settings.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kubernetes_client::{ApiError, KubernetesApi};
use kubernetes_convert::admission::ResourceValidator;
use model::labels::Site;
use server::tls_files::TlsFiles;
use settings::{SettingsError, SettingsTree};
use store::{QuotaTracker, Store};
use tokio_util::sync::CancellationToken;

use crate::certificate::{CertificateKeeper, CertificateSettings, KeeperError};
use crate::endpoints::router;
use crate::server::{BindError, WebhookServer};
use crate::webhook::{ReviewObserver, Webhook, WebhookSettings, Webhooks};

/// Why a control plane cannot serve webhooks.
#[derive(Debug, thiserror::Error)]
pub enum WebhookStartError {
    /// A setting cannot be used.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// The API server does not tell its version.
    #[error("could not ask the API server for its version: {0}")]
    Version(#[from] ApiError),
    /// There is no certificate.
    #[error("could not make a certificate: {0}")]
    Certificate(#[from] KeeperError),
    /// The server cannot start.
    #[error(transparent)]
    Bind(#[from] BindError),
}

/// The webhooks of a control plane, whose port is bound.
#[derive(Debug)]
pub struct ControlPlaneWebhooks {
    server: WebhookServer,
    certificate: TlsFiles,
    keeper: Option<CertificateKeeper>,
}

impl ControlPlaneWebhooks {
    /// Binds the port of `runtime.kubernetes.admissionServer`. Without `certDir` the control plane makes the certificate,
    /// and keeps it in a Secret and in files below `work_dir`.
    ///
    /// # Errors
    /// [`WebhookStartError`]. It waits for an API server that is unavailable.
    pub async fn bind(
        api: &KubernetesApi,
        tree: &SettingsTree,
        site: Site,
        validate: ResourceValidator,
        work_dir: &Path,
        quotas: Option<(QuotaTracker, Arc<dyn Store>)>,
        observer: Option<Arc<dyn ReviewObserver>>,
    ) -> Result<Self, WebhookStartError> {
        let mut settings = WebhookSettings::read(tree, site, validate)?;
        let address = server_address(tree)?;
        settings.read_cluster_version(api).await?;
        let (certificate, keeper) = match tree.text("runtime.kubernetes.admissionServer.certDir") {
            "" => {
                let of_secret = CertificateSettings::read(tree, work_dir.join("tls"));
                let keeper = CertificateKeeper::start(api.clone(), of_secret).await?;
                settings.ca_file = Some(keeper.ca_file());
                (keeper.files(), Some(keeper))
            }
            dir => (TlsFiles::in_dir(Path::new(dir)), None),
        };
        let mut webhooks = Webhooks::new(settings, Arc::new(api.clone())).with_store(quotas);
        webhooks.observer = observer;
        let webhooks = Arc::new(webhooks);
        let server = WebhookServer::bind(address, certificate.clone(), router(&webhooks, &Webhook::ALL)).await?;
        Ok(Self { server, certificate, keeper })
    }

    /// The address that it listens on.
    ///
    /// # Errors
    /// The error of the operating system.
    pub fn address(&self) -> std::io::Result<SocketAddr> {
        self.server.address()
    }

    /// The certificate, which other servers of the control plane use as well.
    pub fn certificate(&self) -> &TlsFiles {
        &self.certificate
    }

    /// Serves, and keeps the certificate valid, until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        let keeper = self.keeper.map(|it| tokio::spawn(background::named("webhook certificate", it.run(stop.clone()))));
        self.server.run(stop).await;
        if let Some(keeper) = keeper
            && let Err(error) = keeper.await
        {
            tracing::error!(%error, "the certificate of the control plane is not renewed any more");
        }
    }
}

/// Where `runtime.kubernetes.admissionServer` listens.
///
/// # Errors
/// When it is no address or port.
pub fn server_address(tree: &SettingsTree) -> Result<SocketAddr, SettingsError> {
    const SERVER: &str = "runtime.kubernetes.admissionServer";
    let (address, port) = (tree.text(&format!("{SERVER}.address")), tree.number(&format!("{SERVER}.port")));
    let interface = match address {
        "" => Ok(IpAddr::V6(Ipv6Addr::UNSPECIFIED)),
        text => text.parse(),
    };
    let interface = interface
        .map_err(|_| SettingsError::Invalid(format!("{SERVER}.address: expected an IP address, got {address:?}")))?;
    let port = u16::try_from(port)
        .map_err(|_| SettingsError::Invalid(format!("{SERVER}.port: expected a port, got {port}")))?;
    Ok(SocketAddr::new(interface, port))
}

impl CertificateSettings {
    /// Reads `runtime.kubernetes.admissionServer.certificate`.
    fn read(tree: &SettingsTree, dir: PathBuf) -> Self {
        let of_certificate = |key: &str| format!("runtime.kubernetes.admissionServer.certificate.{key}");
        let namespace = tree.text("store.kubernetes.systemNamespace").to_owned();
        let service = format!("{}.{namespace}", tree.text("runtime.kubernetes.controlPlaneServiceName"));
        let mut hosts = vec!["localhost".to_owned(), "127.0.0.1".to_owned(), format!("{service}.svc"), service];
        hosts.extend(tree.list(&of_certificate("hosts")));
        Self {
            namespace,
            secret: tree.text(&of_certificate("secret")).to_owned(),
            hosts,
            webhooks: tree.list(&of_certificate("webhooks")),
            dir,
        }
    }
}
