//! Makes and renews the certificate, and tells everybody who has to know.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::select_all;
use identity::X509Error;
use identity::x509::RenewableCertificate;
use kubernetes_client::{API_BACKOFF, ApiError, Collection, KubernetesApi, Watched, Watcher};
use serde::Deserialize;
use serde_json::Value;
use server::tls_files::TlsFiles;
use tokio_util::sync::CancellationToken;

use super::{ca_bundle, secret};
use crate::cluster::{ObjectType, types};

/// Common name of the authorities.
const AUTHORITY: &str = "kuma-ca";
/// How often the age of the certificate is looked at. It is renewed months before its end.
const AGE_CHECK_INTERVAL: Duration = Duration::from_secs(12 * 3600);

/// Where webhooks are registered.
const CONFIGURATIONS: [ObjectType; 2] = [types::MUTATING_WEBHOOKS, types::VALIDATING_WEBHOOKS];

/// Where the certificate is, and for whom.
#[derive(Clone, Debug)]
pub struct CertificateSettings {
    /// Namespace of the Secret.
    pub namespace: String,
    /// Name of the Secret.
    pub secret: String,
    /// Host names of the servers.
    pub hosts: Vec<String>,
    /// Names of the webhook configurations that the API server reaches by this certificate.
    pub webhooks: Vec<String>,
    /// Directory for the files `tls.crt`, `tls.key` and `ca.crt`.
    pub dir: PathBuf,
}

/// Why there is no certificate.
#[derive(Debug, thiserror::Error)]
pub enum KeeperError {
    /// The API server refused a request, or did not answer.
    #[error("{0}")]
    Api(#[from] ApiError),
    /// It cannot be made.
    #[error(transparent)]
    Certificate(#[from] X509Error),
    /// Its files cannot be written.
    #[error("could not write the certificate to {}: {source}", dir.display())]
    Files {
        /// Their directory.
        dir: PathBuf,
        /// The reason.
        source: io::Error,
    },
}

/// Keeps the certificate of all servers of a control plane. Each replica has one; they agree by the Secret.
#[derive(Debug)]
pub struct CertificateKeeper {
    api: KubernetesApi,
    settings: CertificateSettings,
}

impl CertificateKeeper {
    /// Makes the certificate or takes the one that is there, and writes it to files.
    ///
    /// # Errors
    /// [`KeeperError`]. It waits for an API server that is unavailable.
    pub async fn start(api: KubernetesApi, settings: CertificateSettings) -> Result<Self, KeeperError> {
        let keeper = Self { api: api.retrying(Duration::MAX), settings };
        keeper.reconcile().await?;
        Ok(keeper)
    }

    /// The certificate of servers and its key.
    pub fn files(&self) -> TlsFiles {
        TlsFiles::in_dir(&self.settings.dir)
    }

    /// The authorities that clients must trust.
    pub fn ca_file(&self) -> PathBuf {
        self.settings.dir.join("ca.crt")
    }

    /// Renews the certificate in time, and follows what others change, until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        let watch = |of: ObjectType, namespace: &str, name: &str| {
            let collection = Collection::new(of.path(namespace)).with_field("metadata.name", name);
            Watcher::<Versioned>::new(self.api.clone(), collection)
        };
        let mut watchers = vec![watch(types::SECRETS, &self.settings.namespace, &self.settings.secret)];
        for name in &self.settings.webhooks {
            watchers.extend(CONFIGURATIONS.map(|of| watch(of, "", name)));
        }
        let mut backoff = API_BACKOFF;
        while let Some(reconciled) = stop.run_until_cancelled(self.reconcile()).await {
            let pause = match reconciled {
                Ok(()) => {
                    backoff.reset();
                    AGE_CHECK_INTERVAL
                }
                Err(error) => {
                    tracing::warn!(%error, "could not keep the certificate of the control plane, will retry");
                    backoff.next_pause()
                }
            };
            tokio::select! {
                () = stop.cancelled() => return,
                _ = select_all(watchers.iter_mut().map(|watcher| Box::pin(watcher.next()))) => {}
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    async fn reconcile(&self) -> Result<(), KeeperError> {
        let certificate = self.certificate().await?;
        let dir = &self.settings.dir;
        write(dir, &certificate).map_err(|source| KeeperError::Files { dir: dir.clone(), source })?;
        let names = self.settings.webhooks.iter();
        for (name, of) in names.flat_map(|name| CONFIGURATIONS.map(|of| (name, of))) {
            let path = format!("{}/{name}", of.path(""));
            let Some(configuration) = self.api.find::<Value>(&path).await? else { continue };
            let operations = ca_bundle::trusting(&configuration, &certificate.trusted);
            if !operations.is_empty() {
                self.api.patch::<Value>(&path, &operations.into()).await?;
                tracing::info!(configuration = name, "the API server trusts the certificate of the webhooks");
            }
        }
        Ok(())
    }

    /// The certificate in the Secret, renewed if it has to be.
    async fn certificate(&self) -> Result<RenewableCertificate, KeeperError> {
        let CertificateSettings { namespace, secret: name, hosts, .. } = &self.settings;
        let collection = types::SECRETS.path(namespace);
        let path = format!("{collection}/{name}");
        loop {
            let found = self.api.find::<Value>(&path).await?;
            let current = found.as_ref().map(secret::read).unwrap_or_default();
            let Some(renewed) = current.renewed(AUTHORITY, hosts, clock::now())? else { return Ok(current) };
            let is_new = found.is_none();
            let object = secret::written(found, name, &renewed);
            let stored = if is_new {
                self.api.create::<Value>(&collection, &object).await
            } else {
                self.api.replace::<Value>(&path, &object).await
            };
            match stored {
                Ok(_) => {
                    tracing::info!(secret = name, ?hosts, "made a certificate for all servers");
                    return Ok(renewed);
                }
                // Another replica was faster: its certificate is taken.
                Err(error) if error.status().is_some_and(|status| status.code == 409) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}

/// An object of which only the version matters.
#[derive(Clone, Debug, Deserialize)]
struct Versioned {
    metadata: VersionedMetadata,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct VersionedMetadata {
    resource_version: String,
}

impl Watched for Versioned {
    fn resource_version(&self) -> &str {
        &self.metadata.resource_version
    }
}

/// Writes the files that have changed. The key comes last: until then the former pair is served.
fn write(dir: &Path, certificate: &RenewableCertificate) -> io::Result<()> {
    private_files::create_dir(dir)?;
    let server = certificate.server.as_ref();
    for (name, text) in [
        ("ca.crt", certificate.trusted.as_str()),
        ("tls.crt", server.map_or("", |server| &server.certificate_pem)),
        ("tls.key", server.map_or("", |server| &server.key_pem)),
    ] {
        let path = dir.join(name);
        if std::fs::read_to_string(&path).is_ok_and(|former| former == text) {
            continue;
        }
        let new = dir.join(format!("{name}.new"));
        private_files::write(&new, text.as_bytes())?;
        std::fs::rename(new, path)?;
    }
    Ok(())
}
