//! The certificate of a server, from files that are read again when they change.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arc_swap::ArcSwap;
use pem_blocks::BadPem;
use rustls::crypto::aws_lc_rs;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio_util::sync::CancellationToken;

/// How often files are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);

/// Files of a certificate and its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// Certificate chain, PEM.
    pub certificate: PathBuf,
    /// Private key, PEM.
    pub key: PathBuf,
}

impl TlsFiles {
    /// The files of a directory in which a Secret of the type `kubernetes.io/tls` is mounted.
    pub fn in_dir(dir: &Path) -> Self {
        Self { certificate: dir.join("tls.crt"), key: dir.join("tls.key") }
    }
}

/// Why a certificate cannot be served.
#[derive(Debug, thiserror::Error)]
pub enum TlsFileError {
    /// The file with the `content` cannot be read.
    #[error("could not read {content} {}", path.display())]
    Unreadable { content: &'static str, path: PathBuf, source: io::Error },
    /// The file is damaged.
    #[error("{} is not a PEM certificate", path.display())]
    Damaged { path: PathBuf, source: BadPem },
    /// The file has no certificate.
    #[error("{} contains no certificate", .0.display())]
    Empty(PathBuf),
    /// The key cannot be read.
    #[error("could not read private key {}", path.display())]
    Key { path: PathBuf, source: BadPem },
    /// Certificate and key do not belong together.
    #[error("{} is not the key of {}", .files.key.display(), .files.certificate.display())]
    Mismatch { files: TlsFiles, source: rustls::Error },
}

/// The current certificate of one server.
#[derive(Debug)]
pub struct ServedCertificate {
    files: TlsFiles,
    current: ArcSwap<Loaded>,
}

#[derive(Debug)]
struct Loaded {
    key: Arc<CertifiedKey>,
    pem: String,
    modified: Option<SystemTime>,
}

impl ServedCertificate {
    /// Loads a certificate and its key from files.
    ///
    /// # Errors
    /// If they cannot be read or do not belong together.
    pub fn load(files: TlsFiles) -> Result<Arc<Self>, TlsFileError> {
        let loaded = read(&files)?;
        Ok(Arc::new(Self { files, current: ArcSwap::from_pointee(loaded) }))
    }

    /// A certificate that the process has issued itself. Clients should trust `bundle`; errors name `files`.
    ///
    /// # Errors
    /// If chain and key are not PEM, or do not belong together.
    pub fn issued(files: TlsFiles, chain: &str, key: &str, bundle: String) -> Result<Arc<Self>, TlsFileError> {
        let loaded = Loaded { pem: bundle, ..parse(&files, chain.as_bytes(), key.as_bytes())? };
        Ok(Arc::new(Self { files, current: ArcSwap::from_pointee(loaded) }))
    }

    /// Serves another certificate to new connections.
    ///
    /// # Errors
    /// As [`Self::issued`].
    pub fn replace(&self, chain: &str, key: &str, bundle: String) -> Result<(), TlsFileError> {
        self.current.store(Self::issued(self.files.clone(), chain, key, bundle)?.current.load_full());
        Ok(())
    }

    /// The served certificate, followed by the CAs that clients should trust, as PEM. It has nothing else of its file, which may
    /// also hold the key. Everybody can get this text.
    pub fn pem(&self) -> String {
        self.current.load().pem.clone()
    }

    /// Reads the files again whenever they change, until `stop`. If the new files are invalid, the former
    /// certificate stays in use.
    pub async fn keep_fresh(self: Arc<Self>, stop: CancellationToken) {
        let mut tick = tokio::time::interval(RELOAD_INTERVAL);
        while stop.run_until_cancelled(tick.tick()).await.is_some() {
            if modified(&self.files) == self.current.load().modified {
                continue;
            }
            let loaded = read(&self.files);
            metrics::counter!("certwatcher_read_certificate_total").increment(1);
            metrics::counter!("certwatcher_read_certificate_errors_total").increment(loaded.is_err().into());
            match loaded {
                Ok(loaded) => {
                    self.current.store(Arc::new(loaded));
                    tracing::info!(certificate = %self.files.certificate.display(), "reloaded the certificate");
                }
                Err(error) => tracing::error!(
                    reason = std::error::Error::source(&error).map(ToString::to_string),
                    %error,
                    "could not reload the certificate, the former one stays in use"
                ),
            }
        }
    }
}

impl ResolvesServerCert for ServedCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.current.load().key))
    }
}

fn modified(files: &TlsFiles) -> Option<SystemTime> {
    let read_time = |path: &Path| fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
    read_time(&files.certificate).max(read_time(&files.key))
}

fn read(files: &TlsFiles) -> Result<Loaded, TlsFileError> {
    let modified = modified(files);
    let read = |content, path: &PathBuf| {
        fs::read(path).map_err(|source| TlsFileError::Unreadable { content, path: path.clone(), source })
    };
    Ok(Loaded {
        modified,
        ..parse(files, &read("certificate", &files.certificate)?, &read("private key", &files.key)?)?
    })
}

fn parse(files: &TlsFiles, chain: &[u8], key: &[u8]) -> Result<Loaded, TlsFileError> {
    let path = &files.certificate;
    let chain =
        pem_blocks::read_certificates(chain).map_err(|source| TlsFileError::Damaged { path: path.clone(), source })?;
    if chain.is_empty() {
        return Err(TlsFileError::Empty(path.clone()));
    }
    let pem = chain.iter().map(|der| pem_blocks::encode(pem_blocks::CERTIFICATE, der)).collect();
    let key =
        pem_blocks::read_private_key(key).map_err(|source| TlsFileError::Key { path: files.key.clone(), source })?;
    let key = CertifiedKey::from_der(chain, key, &aws_lc_rs::default_provider())
        .map_err(|source| TlsFileError::Mismatch { files: files.clone(), source })?;
    Ok(Loaded { key: Arc::new(key), pem, modified: None })
}

#[cfg(test)]
mod tests {
    use identity::CertificatePair;
    use identity::x509::{KeyAlgorithm, Purpose, generate_for_hosts};
    use model::Timestamp;

    use super::*;

    fn pair() -> CertificatePair {
        let hosts = ["localhost".to_owned()];
        generate_for_hosts(&hosts, Purpose::Server, KeyAlgorithm::P256, Timestamp::UNIX_EPOCH).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn new_files_are_served_unless_they_are_damaged() {
        let dir = tempfile::tempdir().unwrap();
        let files = TlsFiles { certificate: dir.path().join("crt"), key: dir.path().join("key") };
        let mut age = 1000;
        let mut write = |pair: &CertificatePair, key: &str| {
            age -= 1;
            for (path, text) in [(&files.certificate, pair.certificate_pem.as_str()), (&files.key, key)] {
                fs::write(path, text).unwrap();
                let changed = SystemTime::from(clock::now()) - Duration::from_secs(age);
                fs::File::options().write(true).open(path).unwrap().set_modified(changed).unwrap();
            }
        };
        let first = pair();
        let second = pair();
        let third = pair();
        write(&first, &first.key_pem);
        let served = ServedCertificate::load(files.clone()).unwrap();
        let stop = CancellationToken::new();
        let task = tokio::spawn(Arc::clone(&served).keep_fresh(stop.clone()));

        write(&second, &first.key_pem);
        tokio::time::sleep(RELOAD_INTERVAL * 2).await;
        assert_eq!(served.pem(), first.certificate_pem, "the key does not belong to the certificate");
        write(&third, &third.key_pem);
        tokio::time::sleep(RELOAD_INTERVAL * 2).await;
        assert_eq!(served.pem(), third.certificate_pem);
        stop.cancel();
        task.await.unwrap();
    }

    #[test]
    fn what_is_wrong_with_a_file_is_told() {
        let dir = tempfile::tempdir().unwrap();
        let files = TlsFiles { certificate: dir.path().join("crt"), key: dir.path().join("key") };
        let one = pair();
        let other = pair();
        for (certificate, key, expected) in [
            (None, None, "could not read certificate"),
            (Some(one.certificate_pem.as_str()), None, "could not read private key"),
            (Some(""), Some(one.key_pem.as_str()), "contains no certificate"),
            (Some(one.certificate_pem.as_str()), Some(other.key_pem.as_str()), "is not the key of"),
        ] {
            for (path, text) in [(&files.certificate, certificate), (&files.key, key)] {
                if let Some(text) = text {
                    fs::write(path, text).unwrap();
                }
            }
            let error = ServedCertificate::load(files.clone()).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
