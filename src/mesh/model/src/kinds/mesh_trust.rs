//! MeshTrust: the certificate authorities of a trust domain.

pub mod rollout;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::registered::{SpecType, with_status};
use super::rules::{MUST_BE_DEFINED, MUST_NOT_BE_EMPTY};
use super::text_enum::text_enum;
use crate::codec::Codec;
use crate::identifiers::names::DNS_NAME_LEN_MAX;
use crate::kinds::references::has_private_key;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// The CAs that proxies trust for a trust domain. A MeshIdentity usually generates it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct MeshTrust {
    /// The trusted CAs.
    #[schemars(length(min = 1))]
    pub ca_bundles: Vec<CaBundle>,
    /// The trust domain of the SPIFFE IDs that these CAs may sign.
    #[schemars(length(max = 253))]
    pub trust_domain: String,
}

impl MeshTrust {
    /// The texts of its bundles, oldest first.
    pub fn pems(&self) -> impl Iterator<Item = &str> {
        self.ca_bundles.iter().filter_map(|bundle| Some(bundle.pem.as_ref()?.value.as_str()))
    }
}

text_enum! {
    /// Forms of an authority.
    pub enum CaBundleType {
        /// PEM text.
        Pem = "Pem",
    }
}

/// An authority.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CaBundle {
    /// The encoding of the certificate.
    #[serde(rename = "type")]
    pub kind: CaBundleType,
    /// The certificate of the CA.
    pub pem: Option<Pem>,
}

impl CaBundle {
    /// An authority as PEM text.
    pub fn pem(value: impl Into<String>) -> Self {
        Self { kind: CaBundleType::Pem, pem: Some(Pem { value: value.into() }) }
    }
}

/// PEM text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Pem {
    /// The certificate as PEM.
    pub value: String,
}

/// Status of a MeshTrust.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MeshTrustStatus {
    /// The MeshIdentity that it was made from.
    pub origin: Option<TrustOrigin>,
}

/// Where a MeshTrust comes from.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TrustOrigin {
    /// Identifier of the MeshIdentity.
    pub kri: Option<String>,
}

impl SpecType for MeshTrust {
    derive_schema!(MeshTrust);

    fn check(&self, violations: &mut Violations) {
        if self.ca_bundles.is_empty() {
            violations.add("spec.caBundles", MUST_NOT_BE_EMPTY);
        }
        for (i, bundle) in self.ca_bundles.iter().enumerate() {
            match (&bundle.kind, &bundle.pem) {
                // The reference leaves the index out here.
                (CaBundleType::Unknown(kind), _) => {
                    violations.add("spec.caBundles.type", format!("{kind} must be one of: Pem"));
                }
                (CaBundleType::Pem, None) => violations.add(format!("spec.caBundles[{i}].pem"), MUST_BE_DEFINED),
                (CaBundleType::Pem, Some(pem)) if !is_public_pem(&pem.value) => {
                    violations
                        .add(format!("spec.caBundles[{i}].pem.value"), "provided certificate has incorrect format");
                }
                (CaBundleType::Pem, Some(pem)) if has_private_key(&pem.value) => {
                    let why = "must not contain a private key: everybody may read a MeshTrust";
                    violations.add(format!("spec.caBundles[{i}].pem.value"), why);
                }
                (CaBundleType::Pem, Some(_)) => {}
            }
        }
        if self.trust_domain.is_empty() {
            violations.add("spec.trustDomain", "trustDomain needs to be defined");
        } else if self.trust_domain.len() > DNS_NAME_LEN_MAX {
            violations.add("spec.trustDomain", "must not be longer than 253 characters");
        }
    }
}

/// Whether the first PEM block is complete, is base64 and holds no private key.
fn is_public_pem(text: &str) -> bool {
    pem_blocks::split(text).next().is_some_and(|block| !block.is_private_key() && block.decode().is_ok())
}

pub(crate) const CODEC: Codec = with_status::<MeshTrust, MeshTrustStatus>();
