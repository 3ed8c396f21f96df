//! The join token, and the certificates that it pins.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use identity::token::{JoinGrant, short_hash};
use jiff::Timestamp;
use pem_blocks::{CERTIFICATE, read_certificates};
use rustls_pki_types::CertificateDer;
use serde::{Deserialize, Serialize};

use crate::error::JoinError;

const PREFIX: &str = "kumajoin1.";

/// A random value of 128 bits that tells a member from others with the same name.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberSecret(String);

impl MemberSecret {
    /// A new secret. Store it before it is sent.
    pub fn generate() -> Self {
        Self(URL_SAFE_NO_PAD.encode(rand::random::<[u8; 16]>()))
    }

    /// What the control plane stores of it.
    pub fn hash(&self) -> String {
        short_hash(&self.0)
    }
}

impl fmt::Debug for MemberSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MemberSecret").finish_non_exhaustive()
    }
}

/// A join token. Its text is `kumajoin1.<JSON in base64url>.<checksum>`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// The replicas of the control plane, as `host:port`.
    #[serde(rename = "a")]
    pub addresses: Vec<String>,
    #[serde(rename = "g")]
    pub grant: JoinGrant,
    /// The hashes of the CA certificates.
    #[serde(rename = "p")]
    pub pins: Vec<String>,
    #[serde(rename = "e", with = "jiff::fmt::serde::timestamp::second::required")]
    pub expires: Timestamp,
    /// The name in the certificate of a control plane on Kubernetes, which does not know its addresses outside the cluster.
    #[serde(rename = "n", default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// If this is set, the token is no secret: it works only with a token of the machine's platform that has this audience.
    ///
    /// A release that does not know the field computes another ID, so it admits nobody.
    #[serde(rename = "o", default, skip_serializing_if = "Option::is_none")]
    pub platform_audience: Option<String>,
    #[serde(rename = "s")]
    secret: MemberSecret,
}

impl JoinToken {
    /// A token with a new secret.
    pub fn generate(addresses: Vec<String>, grant: JoinGrant, anchors: &TrustAnchors, expires: Timestamp) -> Self {
        let pins = anchors.0.iter().map(short_hash).collect();
        Self {
            addresses,
            grant,
            pins,
            expires,
            server_name: None,
            platform_audience: None,
            secret: MemberSecret::generate(),
        }
    }

    /// A hash of all fields. The control plane finds a token by it, so it does not know one that was edited.
    pub fn id(&self) -> String {
        short_hash(self.to_string())
    }

    /// The pinned certificates of a PEM text; `None` if it has none.
    pub fn pinned(&self, pem: &str) -> Option<String> {
        TrustAnchors(read_certificates(pem).unwrap_or_default()).select_pinned(&self.pins).map(|pinned| pinned.to_pem())
    }
}

impl fmt::Display for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields = URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).map_err(|_| fmt::Error)?);
        write!(f, "{PREFIX}{fields}.{}", checksum(&fields))
    }
}

impl FromStr for JoinToken {
    type Err = JoinError;

    fn from_str(text: &str) -> Result<Self, JoinError> {
        let text = text.trim().strip_prefix(PREFIX).ok_or(JoinError::NotAJoinToken)?;
        let intact = text.split_once('.').filter(|(fields, sum)| checksum(fields) == *sum);
        let json = intact.and_then(|(fields, _)| URL_SAFE_NO_PAD.decode(fields).ok());
        json.and_then(|json| serde_json::from_slice(&json).ok()).ok_or(JoinError::Damaged)
    }
}

fn checksum(fields: &str) -> String {
    short_hash(fields).chars().take(6).collect()
}

/// The certificates that members trust: the roots among those of a server, or else the last of its chain.
#[derive(Clone, Debug)]
pub struct TrustAnchors(Vec<CertificateDer<'static>>);

impl TrustAnchors {
    /// Selects them from the certificate file of a server.
    pub fn from_pem(pem: &str) -> Self {
        let (roots, mut others): (Vec<_>, Vec<_>) =
            read_certificates(pem).unwrap_or_default().into_iter().partition(is_root);
        let mut anchors = if roots.is_empty() { others.pop().into_iter().collect() } else { roots };
        // Replicas list them in different orders.
        anchors.sort_by(|a, b| a[..].cmp(b));
        anchors.dedup();
        Self(anchors)
    }

    /// Whether they are self-signed. Others may change when the certificate of the server is renewed.
    pub fn are_roots(&self) -> bool {
        self.0.iter().all(is_root)
    }

    /// Those that are among the [`JoinToken::pins`]; `None` if none is.
    pub fn select_pinned(&self, pins: &[String]) -> Option<Self> {
        let pinned: Vec<_> = self.0.iter().filter(|it| pins.contains(&short_hash(it))).cloned().collect();
        (!pinned.is_empty()).then_some(Self(pinned))
    }

    /// The content of a CA file.
    pub fn to_pem(&self) -> String {
        self.0.iter().map(|anchor| pem_blocks::encode(CERTIFICATE, anchor)).collect()
    }
}

fn is_root(certificate: &CertificateDer<'_>) -> bool {
    let parsed = x509_parser::parse_x509_certificate(certificate);
    parsed.is_ok_and(|(_, parsed)| parsed.verify_signature(None).is_ok())
}

#[cfg(test)]
mod tests {
    use identity::x509::{KeyAlgorithm, Purpose, generate_for_hosts};

    use super::*;

    fn certificate() -> String {
        let pair = generate_for_hosts(&["cp".to_owned()], Purpose::Server, KeyAlgorithm::P256, clock::now());
        pair.unwrap().certificate_pem
    }

    fn token(pem: &str) -> JoinToken {
        let grant = JoinGrant::Zone { zone: "east".to_owned() };
        JoinToken::generate(vec!["cp:5685".to_owned()], grant, &TrustAnchors::from_pem(pem), Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn only_a_complete_token_is_read() {
        let token = token(&certificate());
        let text = token.to_string();
        assert_eq!(format!(" {text}\n").parse::<JoinToken>().unwrap(), token);
        for len in PREFIX.len()..text.len() {
            assert!(matches!(text[..len].parse::<JoinToken>(), Err(JoinError::Damaged)), "{len}");
        }
        assert!(matches!("eyJh.eyJh.c2ln".parse::<JoinToken>(), Err(JoinError::NotAJoinToken)));
    }

    #[test]
    fn a_certificate_beside_the_pinned_one_is_not_trusted() {
        let own = certificate();
        let other = certificate();
        let token = token(&own);
        assert_eq!(token.pinned(&format!("{other}{own}")), Some(TrustAnchors::from_pem(&own).to_pem()));
        assert_eq!(token.pinned(&other), None);
    }
}
