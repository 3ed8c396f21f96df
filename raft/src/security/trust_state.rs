//! The state of a replica's PKI: the trusted CAs and the join secret. Defines how each step of a CA rotation changes
//! this state, and the format of the file that stores it.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::security::ca::{CaCertificate, CertificateAuthority, Fingerprint};
use crate::security::tls::TlsError;

pub(super) const SECRET_BYTES: usize = 32;

/// In the PKI file, this line precedes the new CA, which is trusted but not used yet.
const NEXT: &str = "next\n";

/// In the PKI file, this line precedes the certificate of the previous CA, which is still trusted but no longer used.
const PREVIOUS: &str = "former\n";

#[derive(Clone, PartialEq, Eq)]
pub(super) struct PkiState {
    /// The CA in use, which signs this replica's certificate. The join token identifies this CA's certificate.
    pub(super) current: CertificateAuthority,
    pub(super) other: OtherCa,
    pub(super) secret: JoinSecret,
}

/// The second trusted CA during a rotation.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum OtherCa {
    None,
    /// The new CA, which is trusted and will be used after the next step.
    Next(CertificateAuthority),
    /// The previous CA, which stays trusted until the last step.
    Previous(CaCertificate),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct JoinSecret {
    pub(super) generation: u64,
    pub(super) bytes: [u8; SECRET_BYTES],
}

impl JoinSecret {
    /// Derives a join secret from the CA's private key and the secret's generation number. The derivation is deterministic,
    /// so all replicas get the same secret, even if another leader continues the rotation.
    fn derive(authority: &CertificateAuthority, generation: u64) -> Self {
        let digest = Sha256::digest(format!("kuma-cp join secret {generation}\n{}", authority.key()));
        Self { generation, bytes: digest.into() }
    }
}

/// One step of a CA rotation.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CaRotationStep {
    /// Trust this CA in addition to the current one. The certificate and the key are PEM-encoded.
    TrustNew { certificate: String, key: String },
    /// Switch to certificates that the new CA signs. The join token then refers to the new CA and contains the join
    /// secret of `generation`.
    UseNew { authority: Fingerprint, generation: u64 },
    /// Trust only this CA.
    DropOld { authority: Fingerprint },
}

impl std::fmt::Debug for CaRotationStep {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            // The private key must not be logged.
            Self::TrustNew { .. } => f.write_str("TrustNew"),
            Self::UseNew { authority, generation } => write!(f, "UseNew({authority}, {generation})"),
            Self::DropOld { authority } => write!(f, "DropOld({authority})"),
        }
    }
}

/// Why a replica did not take a step of a CA rotation.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CaStepError {
    #[error("this replica has no replica listener")]
    NoListener,
    #[error("the request is from term {term}, but the current term is {current}")]
    StaleTerm { term: u64, current: u64 },
    #[error("the certificate or key is damaged")]
    DamagedCa,
    #[error("a previous rotation is not finished")]
    PreviousUnfinished,
    #[error("the new certificate authority is not known")]
    UnknownCa,
    #[error("another certificate authority is in use")]
    OtherCaInUse,
    #[error(transparent)]
    WriteTrust(std::io::Error),
    #[error(transparent)]
    Certificate(#[from] TlsError),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

impl PkiState {
    /// The trusted CA certificates; the one in use is first.
    pub(super) fn roots(&self) -> Vec<&CaCertificate> {
        let other = match &self.other {
            OtherCa::None => None,
            OtherCa::Next(next) => Some(next.root()),
            OtherCa::Previous(previous) => Some(previous),
        };
        std::iter::once(self.current.root()).chain(other).collect()
    }

    /// Returns the state after a rotation step. Repeating a step changes nothing.
    pub(super) fn after(&self, step: &CaRotationStep) -> Result<Self, CaStepError> {
        let in_use = self.current.fingerprint();
        match step {
            CaRotationStep::TrustNew { certificate, key } => {
                let authority = CertificateAuthority::parse(certificate, key).ok_or(CaStepError::DamagedCa)?;
                match &self.other {
                    _ if authority.fingerprint() == in_use => Ok(self.clone()),
                    OtherCa::Previous(_) => Err(CaStepError::PreviousUnfinished),
                    // The new CA of an interrupted rotation can be replaced: no replica uses it yet.
                    OtherCa::None | OtherCa::Next(_) => Ok(Self { other: OtherCa::Next(authority), ..self.clone() }),
                }
            }
            CaRotationStep::UseNew { authority, generation } => {
                let switched = match &self.other {
                    _ if *authority == in_use => self.clone(),
                    OtherCa::Next(next) if next.fingerprint() == *authority => {
                        let other = OtherCa::Previous(self.current.root().clone());
                        Self { current: next.clone(), other, ..self.clone() }
                    }
                    _ => return Err(CaStepError::UnknownCa),
                };
                let newer = *generation > self.secret.generation;
                let secret = if newer { JoinSecret::derive(&switched.current, *generation) } else { self.secret };
                Ok(Self { secret, ..switched })
            }
            CaRotationStep::DropOld { authority } if *authority == in_use => {
                Ok(Self { other: OtherCa::None, ..self.clone() })
            }
            CaRotationStep::DropOld { .. } => Err(CaStepError::OtherCaInUse),
        }
    }

    /// Formats the file: a line with the secret and its generation (omitted if 0), then the CA certificate and its key.
    /// During a rotation, [`NEXT`] or [`PREVIOUS`] and the second CA follow.
    pub(super) fn to_text(&self) -> String {
        let JoinSecret { generation, bytes } = self.secret;
        let generation = if generation > 0 { format!(" {generation}") } else { String::new() };
        let with_key = |authority: &CertificateAuthority| format!("{}{}", authority.root().pem(), authority.key());
        let other = match &self.other {
            OtherCa::None => String::new(),
            OtherCa::Next(next) => format!("{NEXT}{}", with_key(next)),
            OtherCa::Previous(previous) => format!("{PREVIOUS}{}", previous.pem()),
        };
        format!("{}{generation}\n{}{other}", BASE64.encode(bytes), with_key(&self.current))
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let (secret, rest) = text.split_once('\n')?;
        let (secret, generation) = secret.split_once(' ').unwrap_or((secret, "0"));
        let after = |line: &str| rest.split_once(&format!("\n{line}"));
        let (current, other) = match (after(NEXT), after(PREVIOUS)) {
            (None, None) => (rest, OtherCa::None),
            (Some((current, next)), None) => (current, OtherCa::Next(parse_ca(next)?)),
            (None, Some((current, previous))) => (current, OtherCa::Previous(CaCertificate::parse(previous)?)),
            (Some(_), Some(_)) => return None,
        };
        let secret =
            JoinSecret { generation: generation.parse().ok()?, bytes: BASE64.decode(secret).ok()?.try_into().ok()? };
        Some(Self { current: parse_ca(current)?, other, secret })
    }
}

/// Parses a certificate that is followed by its key.
fn parse_ca(text: &str) -> Option<CertificateAuthority> {
    // The caller splits the file before a [`NEXT`] or [`PREVIOUS`] line, which removes the key's final line break.
    let pair = identity::CertificatePair::from_bundle(&format!(
        "{text}
"
    ))?;
    CertificateAuthority::parse(&pair.certificate_pem, &pair.key_pem)
}
