//! How to reach the database: the section `store.postgres`.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use identity::client_tls::{Trust, client_config};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::error::PostgresError;

/// How to reach the database. `Display` and `Debug` show only its address.
#[derive(Clone, PartialEq, Eq)]
pub struct PostgresSettings {
    /// Host names or socket directories. The first server that accepts writes is used.
    pub hosts: Vec<String>,
    pub port: u16,
    pub user: String,
    pub password: PostgresPassword,
    pub database: String,
    /// For each host, including TLS and authentication.
    pub connect_timeout: Duration,
    pub tls: PostgresTls,
    /// PEM files with the client certificate and its key.
    pub client_certificate: Option<(PathBuf, PathBuf)>,
    /// Whether the TLS handshake names the host.
    pub sends_sni: bool,
    /// Whether to accept the schema of a newer Kuma.
    pub tolerates_newer_schema: bool,
}

/// The password of the role. It has no `Debug`, so that it gets into no log.
#[derive(Clone, PartialEq, Eq)]
pub enum PostgresPassword {
    Text(String),
    /// A file, which is read for each connection.
    File(PathBuf),
}

impl PostgresPassword {
    /// A password may begin or end with spaces, so only the end of the line is removed.
    pub(crate) fn read(&self) -> Result<String, PostgresError> {
        match self {
            Self::Text(text) => Ok(text.clone()),
            Self::File(path) => Ok(read(path, "passwordFile")?.trim_end_matches(['\r', '\n']).to_owned()),
        }
    }
}

/// How the server is authenticated. Paths are PEM files with CAs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PostgresTls {
    /// No encryption.
    Disable,
    /// Encryption with any certificate, unless the server has no TLS.
    Prefer,
    /// Encryption with any certificate.
    VerifyNone,
    /// The certificate must come from one of the CAs.
    VerifyCa(PathBuf),
    /// It must also be valid for the host.
    VerifyFull(PathBuf),
}

impl PostgresSettings {
    /// Reads the files, so each connection uses their current content.
    pub(crate) fn tls_connector(&self) -> Result<MakeRustlsConnect, PostgresError> {
        let trust = match &self.tls {
            PostgresTls::Disable | PostgresTls::Prefer | PostgresTls::VerifyNone => Trust::InsecureSkipVerify,
            PostgresTls::VerifyCa(path) => Trust::PemForAnyName(read(path, "tls.caPath")?),
            PostgresTls::VerifyFull(path) => Trust::Pem(read(path, "tls.caPath")?),
        };
        let pair = match self.client_certificate.as_ref().filter(|_| self.tls != PostgresTls::Disable) {
            Some((certificate, key)) => Some((read(certificate, "tls.certPath")?, read(key, "tls.keyPath")?)),
            None => None,
        };
        let mut config = client_config(&trust, pair.as_ref().map(|(certificate, key)| (&**certificate, &**key)))
            .map_err(|error| PostgresError::Setup(format!("{error} (store.postgres.tls)")))?;
        config.enable_sni = self.sends_sni;
        Ok(MakeRustlsConnect::new(config))
    }
}

fn read(path: &Path, key: &str) -> Result<String, PostgresError> {
    text_files::read(path).map_err(|error| {
        PostgresError::Setup(format!("could not read {}: {error} (store.postgres.{key})", path.display()))
    })
}

impl fmt::Display for PostgresSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}/{}", self.hosts.join(","), self.port, self.database)
    }
}

impl fmt::Debug for PostgresSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
