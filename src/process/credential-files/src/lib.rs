//! Reads a client's token and CA certificates from files that can change while the client runs. See [`CredentialFile`].
//!
//! Such files are often overwritten in place, as in `kumactl generate … > token`, so they can be empty or incomplete for a
//! moment. The previous value is therefore kept until the file has a complete new one.

use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use identity::client_tls::{Trust, server_verifier};
use identity::x509::CaUpdate;
use model::kinds::references::without_private_keys;

/// How often a client reads its files.
pub const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Lengths of signatures in a JWT, for RSA keys of 2048, 3072 and 4096 bits.
const SIGNATURE_LENGTHS: [usize; 3] = [342, 512, 683];

/// Why a file cannot be used. It never quotes the content.
#[derive(Debug, thiserror::Error)]
#[error("{} {reason}", .path.display())]
pub struct CredentialFileError {
    path: PathBuf,
    reason: FileProblem,
}

/// Each message follows the path of the file.
#[derive(Debug, thiserror::Error)]
enum FileProblem {
    #[error("could not be read: {0}")]
    Read(#[source] std::io::Error),
    #[error("cannot be updated ({0}): replace it with the current kuma-cp.crt")]
    Update(#[source] std::io::Error),
    #[error("is empty")]
    Empty,
    #[error("has control characters or line breaks within the token")]
    ControlCharacters,
    #[error("has no complete token")]
    IncompleteToken,
    #[error("has a private key and no certificate")]
    OnlyPrivateKey,
    #[error("has an incomplete certificate, or none")]
    IncompleteCertificate,
}

/// A file and its last good value, which clones share.
#[derive(Clone)]
pub struct CredentialFile {
    path: PathBuf,
    /// Parses the text of the file, given the previous value.
    parse: fn(&str, Option<&str>) -> Result<String, FileProblem>,
    last: Arc<Mutex<LastRead>>,
}

#[derive(Default)]
struct LastRead {
    value: Option<String>,
    /// The last error, so that it is logged only once.
    error: Option<String>,
}

impl CredentialFile {
    /// A file with a token. White space around it is removed.
    pub fn token(path: PathBuf) -> Self {
        Self { path, parse: parse_token, last: Arc::default() }
    }

    /// A file with certificate authorities in PEM. Private keys are removed.
    pub fn authorities(path: PathBuf) -> Self {
        Self { path, parse: parse_authorities, last: Arc::default() }
    }

    /// The path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the file. If it is missing or incomplete, logs that and returns the last good value.
    ///
    /// # Errors
    /// If there has never been a value.
    pub async fn read(&self) -> Result<String, CredentialFileError> {
        // A pipe can be read only once.
        let is_pipe = tokio::fs::metadata(&self.path).await.is_ok_and(|metadata| metadata.file_type().is_fifo());
        if is_pipe && let Some(value) = &self.last().value {
            return Ok(value.clone());
        }
        let bytes = tokio::fs::read(&self.path).await;
        let text = bytes.and_then(|bytes| text_files::read_from(&bytes[..])).map_err(FileProblem::Read);
        let mut last = self.last();
        match text.and_then(|text| (self.parse)(&text, last.value.as_deref())) {
            Ok(value) => {
                if last.error.is_some() || last.value.as_ref().is_some_and(|former| *former != value) {
                    tracing::info!("reloaded {}", self.path.display());
                }
                *last = LastRead { value: Some(value.clone()), error: None };
                Ok(value)
            }
            Err(reason) => {
                let error = CredentialFileError { path: self.path.clone(), reason };
                let message = Some(error.to_string());
                if last.value.is_some() && last.error != message {
                    tracing::warn!("{error}; its former content stays in use until the file is written again");
                }
                last.error = message;
                last.value.clone().ok_or(error)
            }
        }
    }

    /// Writes the update of a control plane's CA into a file of CAs, unless it has it already or does not trust that control plane.
    ///
    /// # Errors
    /// If it is not a regular file, is read-only, or cannot be replaced.
    pub fn apply(&self, update: &CaUpdate) -> Result<(), CredentialFileError> {
        let write = || {
            let metadata = std::fs::metadata(&self.path)?;
            if !metadata.is_file() {
                return Err(std::io::Error::other("it is not a regular file"));
            }
            let text = text_files::read(&self.path)?;
            let updated = update.applied_to(&text);
            if updated == text {
                return Ok(());
            }
            if metadata.permissions().readonly() {
                return Err(std::io::Error::other("it is read-only"));
            }
            private_files::update(&self.path, updated.as_bytes())?;
            tracing::info!("updated the CA of the control plane in {}", self.path.display());
            Ok(())
        };
        write().map_err(|error| CredentialFileError { path: self.path.clone(), reason: FileProblem::Update(error) })
    }

    fn last(&self) -> MutexGuard<'_, LastRead> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl std::fmt::Debug for CredentialFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.path.fmt(f)
    }
}

/// A client has no key to verify its token, so only the length of the signature shows that it was cut off.
fn parse_token(text: &str, former: Option<&str>) -> Result<String, FileProblem> {
    let token = text.trim();
    if token.is_empty() {
        return Err(FileProblem::Empty);
    }
    if token.contains(char::is_control) {
        return Err(FileProblem::ControlCharacters);
    }
    if let Some(former) = former.and_then(signature_len)
        && !signature_len(token).is_some_and(|len| len >= former || SIGNATURE_LENGTHS.contains(&len))
    {
        return Err(FileProblem::IncompleteToken);
    }
    Ok(token.to_owned())
}

/// `None` if the text is not a JWT.
fn signature_len(token: &str) -> Option<usize> {
    Some(model::jwt::JwtSegments::split(token)?.signature.len())
}

/// The client judges the first value: to `kuma-dp`, an empty file means the authorities of the system.
fn parse_authorities(text: &str, former: Option<&str>) -> Result<String, FileProblem> {
    let pem = without_private_keys(text).ok_or(FileProblem::OnlyPrivateKey)?;
    if former.is_some_and(|former| former != pem) && server_verifier(&Trust::Pem(pem.clone())).is_err() {
        return Err(FileProblem::IncompleteCertificate);
    }
    Ok(pem)
}

#[cfg(test)]
mod tests {
    use identity::x509::{GeneratedServer, KeyAlgorithm, generate_server};

    use super::*;

    /// Writes `old`, removes it, and writes `new` byte by byte.
    async fn assert_only_complete_value_replaces(open: fn(PathBuf) -> CredentialFile, old: &str, new: &str) {
        let dir = tempfile::tempdir().unwrap();
        let file = open(dir.path().join("file"));
        assert!(file.read().await.unwrap_err().to_string().contains("file could not be read"));
        std::fs::write(file.path(), old).unwrap();
        assert_eq!(file.read().await.unwrap(), old);
        std::fs::remove_file(file.path()).unwrap();
        for len in 0..=new.len() {
            assert_eq!(file.read().await.unwrap(), old, "{len}");
            std::fs::write(file.path(), &new[..len]).unwrap();
        }
        assert_eq!(file.read().await.unwrap(), new);
    }

    #[tokio::test]
    async fn only_a_complete_token_replaces_the_former() {
        let token = |claims, signature_len| format!("header.{claims}.{}", "s".repeat(signature_len));
        for (old, new) in [(342, 342), (683, 342), (86, 86)] {
            assert_only_complete_value_replaces(CredentialFile::token, &token("old", old), &token("new", new)).await;
        }
    }

    #[tokio::test]
    async fn only_a_complete_certificate_replaces_the_former() {
        let [old, new] = ["old", "new"].map(|common_name| {
            let hosts = ["localhost".to_owned()];
            let server = GeneratedServer { common_name, hosts: &hosts, algorithm: KeyAlgorithm::P256 };
            let pem = generate_server(server, clock::now()).unwrap().certificate_pem;
            pem.split_inclusive("-----END CERTIFICATE-----").next().unwrap().to_owned()
        });
        assert_only_complete_value_replaces(CredentialFile::authorities, &old, &new).await;
    }
}
