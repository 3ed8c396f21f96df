//! Settings of the zone's side.

use std::sync::Arc;
use std::time::Duration;

use credential_files::CredentialFile;

/// Settings of the zone's side.
#[derive(Clone, Debug)]
pub struct ZoneSettings {
    /// `multizone.zone.name`.
    pub name: Arc<str>,
    /// `multizone.zone.globalAddress`, as `grpcs://host:port` or `grpc://host:port`.
    pub global_address: String,
    /// Whom it trusts to be the global control plane.
    pub trust: GlobalTrust,
    /// The token with which it authenticates.
    pub token: Option<ZoneToken>,
    /// This instance, as it shows in the ZoneInsight.
    pub instance_id: String,
    /// Version of this control plane.
    pub version: String,
    /// Configuration of this control plane as JSON, without secrets.
    pub config: String,
    /// `multizone.zone.kds.labels.skipPrefixes`.
    pub skipped_labels: Arc<[String]>,
    /// `multizone.zone.kds.maxMsgSize`: the longest message that is sent with Kuma's protocol, in bytes.
    pub message_len_max: usize,
    /// The longest pause before the next try to connect (`general.resilientComponentMaxBackoff`).
    pub backoff_max: Duration,
}

/// Whom a zone trusts to be the global control plane.
#[derive(Clone, Debug)]
pub enum GlobalTrust {
    /// The certificate authorities in this file (`multizone.zone.kds.rootCaFile`).
    File(CredentialFile),
    /// Those of the operating system.
    System,
    /// Anybody (`multizone.zone.kds.tlsSkipVerify`).
    InsecureSkipVerify,
}

/// The source of a zone token.
#[derive(Clone)]
pub enum ZoneToken {
    /// `multizone.zone.kds.auth.tokenInline`.
    Inline(String),
    /// `multizone.zone.kds.auth.tokenPath`.
    File(CredentialFile),
}

impl std::fmt::Debug for ZoneToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Inline(_) => f.debug_tuple("Inline").finish_non_exhaustive(),
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
        }
    }
}
