//! Secret and GlobalSecret: bytes that only administrators read.

use std::sync::OnceLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::{self, Deserialize, Deserializer};
use serde::{Serialize, Serializer};
use serde_with::skip_serializing_none;

use super::references::Material;
use super::registered::{SpecType, proto};
use crate::codec::Codec;
use crate::schema::derive_schema;

/// Name of the GlobalSecret with the generated token of the administrator.
pub const ADMIN_USER_TOKEN: &str = "admin-user-token";

/// Name of the GlobalSecret with the CA of Envoy's admin listeners and their clients.
pub const ENVOY_ADMIN_CA: &str = "envoy-admin-ca";

/// Name of the GlobalSecret with the CA of connections between replicas that share a database or a cluster.
pub const INTER_CP_CA: &str = "inter-cp-ca";

/// Name of the GlobalSecret with the CA that issues the server certificates of a Raft group.
pub const CONTROL_PLANE_CA: &str = "kuma-control-plane-ca";

/// Name of the GlobalSecret with the credentials of a zone that has joined its global control plane.
pub const ZONE_MEMBERSHIP: &str = "zone-membership";

/// Whether it is a GlobalSecret that only the control plane itself writes. It is not listed, exported or sent to zones.
pub fn is_internal(key: &crate::Key) -> bool {
    key.kind == crate::registry::GLOBAL_SECRET && [ZONE_MEMBERSHIP, CONTROL_PLANE_CA].contains(&&*key.name)
}

/// Keys, certificates and other data that only administrators can read.
#[skip_serializing_none]
#[derive(Clone, Default, PartialEq, Eq, Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(default)]
pub struct Secret {
    /// The value in base64.
    #[schemars(with = "Option<String>")]
    pub data: Option<SecretBytes>,
}

/// The bytes of a secret: standard base64 in JSON, and never printed.
#[derive(Clone, Default, Eq)]
pub struct SecretBytes {
    bytes: Vec<u8>,
    certificates: OnceLock<Option<String>>,
    private_key: OnceLock<Option<String>>,
    token: OnceLock<Option<String>>,
    users: OnceLock<Option<String>>,
}

impl From<Vec<u8>> for SecretBytes {
    fn from(bytes: Vec<u8>) -> Self {
        Self { bytes, ..Self::default() }
    }
}

impl PartialEq for SecretBytes {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Secret {
    /// A secret with this value.
    pub fn new(data: impl Into<Vec<u8>>) -> Self {
        Self { data: Some(SecretBytes::from(data.into())) }
    }

    /// The value; empty when there is none.
    pub fn bytes(&self) -> &[u8] {
        self.data.as_ref().map_or(&[], |data| &data.bytes)
    }

    /// What [`Material::take`] finds in the value. It is parsed once, not for each proxy.
    pub fn material(&self, takes: Material) -> Option<&str> {
        let data = self.data.as_ref()?;
        let known = match takes {
            Material::Certificates => &data.certificates,
            Material::PrivateKey => &data.private_key,
            Material::Token => &data.token,
            Material::Users => &data.users,
        };
        known.get_or_init(|| takes.take(&data.bytes)).as_deref()
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Secret({} bytes)", self.bytes().len())
    }
}

impl std::fmt::Debug for SecretBytes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SecretBytes({} bytes)", self.bytes.len())
    }
}

impl Serialize for SecretBytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.bytes))
    }
}

impl<'de> Deserialize<'de> for SecretBytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        // The message must not repeat what may be half of a secret.
        STANDARD.decode(text).map(Self::from).map_err(|_| de::Error::custom("data is not valid base64"))
    }
}

impl SpecType for Secret {
    derive_schema!(Secret);
}

pub(crate) const CODEC: Codec = proto::<Secret>();
