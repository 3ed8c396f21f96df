//! The settings with which a zone connects to its global control plane.

use std::sync::Arc;
use std::time::Duration;

use credential_files::CredentialFile;
use store::Store;

use super::membership::JoinedZone;

/// The settings of a zone's connection to its global control plane.
#[derive(Clone, Debug)]
pub struct ZoneSettings {
    /// `multizone.zone.name`.
    pub name: Arc<str>,
    /// `multizone.zone.globalAddress`, as `grpcs://host:port` or `grpc://host:port`. Multiple addresses are separated by commas.
    pub global_address: String,
    /// How the zone verifies the certificate of the global control plane.
    pub trust: GlobalTrust,
    /// The token with which the zone authenticates.
    pub token: Option<ZoneToken>,
    /// The ID of this instance, as it appears in the ZoneInsight.
    pub instance_id: String,
    /// Version of this control plane.
    pub version: String,
    /// Configuration of this control plane as JSON, without secrets.
    pub config: String,
    /// `multizone.zone.kds.labels.skipPrefixes`: labels with these prefixes are not sent to the global control plane.
    pub skipped_labels: Arc<[String]>,
    /// `multizone.zone.kds.maxMsgSize`: the longest message that is sent with Kuma's protocol, in bytes.
    pub message_len_max: usize,
    /// The maximum pause between attempts to connect (`general.resilientComponentMaxBackoff`).
    pub backoff_max: Duration,
}

impl ZoneSettings {
    /// Switches to the token and the CAs of the stored membership, if the zone has joined under its configured name and no token
    /// is configured.
    #[must_use]
    pub fn with_membership(self, store: &Arc<dyn Store>) -> Self {
        let joined = JoinedZone(Arc::clone(store));
        if self.token.is_some() || joined.membership().is_none_or(|membership| *membership.name != *self.name) {
            return self;
        }
        Self { trust: GlobalTrust::Joined(joined.clone()), token: Some(ZoneToken::Joined(joined)), ..self }
    }

    /// The addresses of the global control plane for the next connection, in the format of `global_address`.
    pub(super) fn current_address(&self) -> String {
        let Some(ZoneToken::Joined(joined)) = &self.token else { return self.global_address.clone() };
        joined.global_address(&self.global_address).unwrap_or_else(|| self.global_address.clone())
    }
}

/// How a zone verifies the certificate of the global control plane.
#[derive(Clone, Debug)]
pub enum GlobalTrust {
    /// The CAs in this file (`multizone.zone.kds.rootCaFile`).
    File(CredentialFile),
    /// The CAs that the zone received when it joined.
    Joined(JoinedZone),
    /// The CAs of the operating system.
    System,
    /// No verification (`multizone.zone.kds.tlsSkipVerify`).
    InsecureSkipVerify,
}

/// The source of a zone token.
#[derive(Clone)]
pub enum ZoneToken {
    /// The credential that the zone received and stored when it joined the global control plane.
    Joined(JoinedZone),
    /// `multizone.zone.kds.auth.tokenInline`.
    Inline(String),
    /// `multizone.zone.kds.auth.tokenPath`.
    File(CredentialFile),
}

impl std::fmt::Debug for ZoneToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Joined(joined) => joined.fmt(f),
            Self::Inline(_) => f.debug_tuple("Inline").finish_non_exhaustive(),
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
        }
    }
}
