//! The extension `vault`. It has the fields of Kong Mesh, and also `appRole`, `kubernetes`, `issuer` and `intermediateExpiry`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{CertificateParameters, MeshTrustCreation};
use crate::kinds::data_source::SecureDataSource;
use crate::kinds::duration::GoDuration;
use crate::kinds::text_enum::text_enum;

/// The value of `extension.name`.
pub const VAULT: &str = "vault";

/// Vault or OpenBao signs an intermediate CA for each zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct VaultConfig {
    /// How the control plane of a zone reaches Vault.
    pub connection: VaultConnection,
    /// The PKI secrets engine, and the lifetimes of certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pki: Option<VaultPki>,
    /// Must be `Enabled`, because proxies have to trust each new intermediate CA. Default: `Enabled`.
    #[serde(skip_serializing_if = "Option::is_none")]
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
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VaultConnection {
    /// The type. Set the field of the same name. Default: `Server`.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<VaultConnectionType>,
    /// The Vault namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The control plane logs in to a Vault server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<VaultServer>,
    /// A Vault Agent or Vault Proxy adds its own token to requests.
    #[serde(skip_serializing_if = "Option::is_none")]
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
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct VaultServer {
    /// Its URL, such as `https://vault.example.com:8200`. Redirects are not followed.
    pub address: String,
    /// How to verify its certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<VaultTls>,
    /// How to log in.
    pub auth: VaultAuth,
}

/// How to verify the certificate of a Vault server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VaultTls {
    /// The trusted CAs, as PEM. If absent, those of the operating system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_cert: Option<SecureDataSource>,
    /// The DNS name in the certificate, if it is not the host of `address`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Accepts any certificate. Use it only for tests.
    #[serde(skip_serializing_if = "Option::is_none")]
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
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VaultAuth {
    /// The auth method. Set the field of the same name. Default: `Token`.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<VaultAuthType>,
    /// A Vault token. The control plane renews it, and reads it again every minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<SecureDataSource>,
    /// Logs in with a role ID and a secret ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_role: Option<VaultAppRole>,
    /// Logs in with a service account token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<VaultKubernetes>,
    /// Logs in with a client certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<VaultClientCertificate>,
}

/// The AppRole auth method.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct VaultAppRole {
    /// The path of the auth method. Default: `approle`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mount: Option<String>,
    /// The role ID.
    pub role_id: String,
    /// The secret ID. It must be set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_id: Option<SecureDataSource>,
}

/// The Kubernetes auth method.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct VaultKubernetes {
    /// The path of the auth method. Default: `kubernetes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mount: Option<String>,
    /// The role in Vault.
    pub role: String,
    /// The service account token. If absent, that of the control plane's Pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<SecureDataSource>,
}

/// The TLS certificate auth method.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VaultClientCertificate {
    /// The path of the auth method. Default: `cert`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mount: Option<String>,
    /// The certificate, as PEM. It must be set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_cert: Option<SecureDataSource>,
    /// Its private key, as PEM. It must be set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_key: Option<SecureDataSource>,
}

/// A PKI secrets engine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VaultPki {
    /// The path of the secrets engine. Default: `kong-mesh-pki-<mesh>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mount: Option<String>,
    /// The name or ID of the issuer that signs. When it changes in Vault, the intermediate CA is replaced. Default: `default`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// The lifetime of an intermediate CA, at least `1h`. It is replaced after a third of that. Default: `720h`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub intermediate_expiry: Option<GoDuration>,
    /// Parameters of workload certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_parameters: Option<CertificateParameters>,
    /// Ignored: roles do not apply to intermediate CAs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
}
