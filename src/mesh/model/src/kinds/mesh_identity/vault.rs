//! The extension `vault`. It has the fields of Kong Mesh, and also `appRole`, `kubernetes`, `issuer` and `intermediateExpiry`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::{CertificateParameters, MeshTrustCreation};
use crate::kinds::data_source::SecureDataSource;
use crate::kinds::duration::GoDuration;
use crate::kinds::text_enum::text_enum;

/// The value of `extension.name`.
pub const VAULT: &str = "vault";

/// Vault or OpenBao signs an intermediate CA for each zone.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct VaultConfig {
    /// How the control plane of a zone reaches Vault.
    pub connection: VaultConnection,
    /// The PKI secrets engine, and the lifetimes of certificates.
    pub pki: Option<VaultPki>,
    /// Must be `Enabled`, because proxies have to trust each new intermediate CA. Default: `Enabled`.
    pub mesh_trust_creation: Option<MeshTrustCreation>,
}

text_enum! {
    /// Who logs in to Vault.
    pub enum VaultConnectionType {
        /// The control plane.
        Server = "Server",
        /// A Vault Agent or Vault Proxy.
        Agent = "Agent",
    }
}

/// How to reach Vault.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VaultConnection {
    /// The type. Set the field of the same name. Default: `Server`.
    #[serde(rename = "type")]
    pub kind: Option<VaultConnectionType>,
    /// The Vault namespace.
    pub namespace: Option<String>,
    /// The control plane logs in to a Vault server.
    pub server: Option<VaultServer>,
    /// A Vault Agent or Vault Proxy adds its own token to requests.
    pub agent: Option<VaultAgent>,
}

/// A Vault Agent or Vault Proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct VaultAgent {
    /// Its URL, such as `http://127.0.0.1:8100`.
    pub address: String,
}

/// A Vault server.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct VaultServer {
    /// Its URL, such as `https://vault.example.com:8200`. Redirects are not followed.
    pub address: String,
    /// How to verify its certificate.
    pub tls: Option<VaultTls>,
    /// How to log in.
    pub auth: VaultAuth,
}

/// How to verify the certificate of a Vault server.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VaultTls {
    /// The trusted CAs, as PEM. If absent, those of the operating system.
    pub ca_cert: Option<SecureDataSource>,
    /// The DNS name in the certificate, if it is not the host of `address`.
    pub server_name: Option<String>,
    /// Accepts any certificate. Use it only for tests.
    pub skip_verify: Option<bool>,
}

text_enum! {
    /// An auth method of Vault.
    pub enum VaultAuthType {
        /// A Vault token.
        Token = "Token",
        /// A role ID and a secret ID.
        AppRole = "AppRole",
        /// A service account token.
        Kubernetes = "Kubernetes",
        /// A client certificate.
        Tls = "TLS",
    }
}

/// How to log in to Vault.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VaultAuth {
    /// The auth method. Set the field of the same name. Default: `Token`.
    #[serde(rename = "type")]
    pub kind: Option<VaultAuthType>,
    /// A Vault token. The control plane renews it, and reads it again every minute.
    pub token: Option<SecureDataSource>,
    /// Logs in with a role ID and a secret ID.
    pub app_role: Option<VaultAppRole>,
    /// Logs in with a service account token.
    pub kubernetes: Option<VaultKubernetes>,
    /// Logs in with a client certificate.
    pub tls: Option<VaultClientCertificate>,
}

/// The AppRole auth method.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct VaultAppRole {
    /// The path of the auth method. Default: `approle`.
    pub mount: Option<String>,
    /// The role ID.
    pub role_id: String,
    /// The secret ID. It must be set.
    pub secret_id: Option<SecureDataSource>,
}

/// The Kubernetes auth method.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct VaultKubernetes {
    /// The path of the auth method. Default: `kubernetes`.
    pub mount: Option<String>,
    /// The role in Vault.
    pub role: String,
    /// The service account token. If absent, that of the control plane's Pod.
    pub token: Option<SecureDataSource>,
}

/// The TLS certificate auth method.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VaultClientCertificate {
    /// The path of the auth method. Default: `cert`.
    pub mount: Option<String>,
    /// The certificate, as PEM. It must be set.
    pub client_cert: Option<SecureDataSource>,
    /// Its private key, as PEM. It must be set.
    pub client_key: Option<SecureDataSource>,
}

/// A PKI secrets engine.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VaultPki {
    /// The path of the secrets engine. Default: `kong-mesh-pki-<mesh>`.
    pub mount: Option<String>,
    /// The name or ID of the issuer that signs. When it changes in Vault, the intermediate CA is replaced. Default: `default`.
    pub issuer: Option<String>,
    /// The lifetime of an intermediate CA, at least `1h`. It is replaced after a third of that. Default: `720h`.
    pub intermediate_expiry: Option<GoDuration>,
    /// Parameters of workload certificates.
    pub certificate_parameters: Option<CertificateParameters>,
    /// Ignored: roles do not apply to intermediate CAs.
    pub role: Option<String>,
}
