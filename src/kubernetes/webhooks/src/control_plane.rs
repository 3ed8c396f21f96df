//! The webhooks of a control plane, out of its settings.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kubernetes_client::{ApiError, KubernetesApi};
use kubernetes_convert::admission::ResourceValidator;
use model::labels::Site;
use server::tls_files::TlsFiles;
use settings::{SettingsError, SettingsTree, keys};
use store::{QuotaTracker, Store};
use tokio_util::sync::CancellationToken;

use crate::certificate::{CertificateKeeper, CertificateSettings, KeeperError};
use crate::endpoints::router;
use crate::server::{BindError, WebhookServer};
use crate::webhook::{ReplicaSupportSlot, ReviewObserver, Webhook, WebhookSettings, Webhooks};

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
    /// The file with the CAs that sidecars trust.
    pub ca_file: Option<PathBuf>,
    /// Refuses the writes that another replica does not support.
    pub replicas: ReplicaSupportSlot,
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
        let (certificate, keeper) = match tree.get(keys::ADMISSION_CERT_DIR) {
            "" => {
                let of_secret = CertificateSettings::read(tree, work_dir.join("tls"));
                let keeper = CertificateKeeper::start(api.clone(), of_secret).await?;
                settings.ca_file = Some(keeper.ca_file());
                (keeper.files(), Some(keeper))
            }
            dir => (TlsFiles::in_dir(Path::new(dir)), None),
        };
        let ca_file = settings.ca_file.clone();
        let mut webhooks = Webhooks::new(settings, Arc::new(api.clone())).with_store(quotas);
        webhooks.observer = observer;
        let webhooks = Arc::new(webhooks);
        let server = WebhookServer::bind(address, certificate.clone(), router(&webhooks, &Webhook::ALL)).await?;
        Ok(Self { server, certificate, keeper, ca_file, replicas: Arc::clone(&webhooks.replicas) })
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
/// If the address is not an IP address.
pub fn server_address(tree: &SettingsTree) -> Result<SocketAddr, SettingsError> {
    let interface = match tree.get(keys::ADMISSION_ADDRESS) {
        "" => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        text => text.parse().map_err(|_| {
            SettingsError::Invalid(format!("{}: expected an IP address, got {text:?}", keys::ADMISSION_ADDRESS))
        })?,
    };
    Ok(SocketAddr::new(interface, tree.get(keys::ADMISSION_PORT)))
}

impl CertificateSettings {
    /// Reads `runtime.kubernetes.admissionServer.certificate`.
    fn read(tree: &SettingsTree, dir: PathBuf) -> Self {
        let namespace = tree.get(keys::SYSTEM_NAMESPACE).to_owned();
        let service = format!("{}.{namespace}", tree.get(keys::KUBERNETES_CONTROL_PLANE_SERVICE_NAME));
        let mut hosts = vec!["localhost".to_owned(), "127.0.0.1".to_owned(), format!("{service}.svc"), service];
        hosts.extend(tree.get(keys::ADMISSION_CERTIFICATE_HOSTS));
        Self {
            namespace,
            secret: tree.get(keys::ADMISSION_CERTIFICATE_SECRET).to_owned(),
            hosts,
            webhooks: tree.get(keys::ADMISSION_CERTIFICATE_WEBHOOKS),
            dir,
        }
    }
}
