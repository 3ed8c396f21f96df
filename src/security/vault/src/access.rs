//! Reads the address and the credentials that a MeshIdentity names.

use crate::api::{VaultClient, VaultEndpoint, VaultLogin};
use controllers::LocalSources;
use controllers::identities::mesh_ca::{MeshCaError, read_source};
use identity::client_tls::{Trust, client_config};
use model::Resource;
use model::kinds::data_source::SecureDataSource;
use model::kinds::mesh_identity::vault::{VaultAuth, VaultAuthType, VaultConnection, VaultConnectionType};
use model::kinds::references::source_fields;
use store::State;

use crate::error::RenewalError::{self, Incomplete};

const SERVICE_ACCOUNT_TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

/// All that a client is made of. When it changes, the client is replaced.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct VaultAccess {
    endpoint: VaultEndpoint,
    ca_pem: Option<String>,
    skips_verification: bool,
    client_certificate: Option<(String, String)>,
    pub(crate) login: VaultLogin,
}

impl VaultAccess {
    pub(crate) fn connect(&self) -> Result<VaultClient, RenewalError> {
        // Plain HTTP must also work on a machine without CAs.
        let trust = if self.skips_verification || self.endpoint.address.starts_with("http:") {
            Trust::InsecureSkipVerify
        } else {
            self.ca_pem.clone().map_or(Trust::System, Trust::Pem)
        };
        let tls = client_config(&trust, self.client_certificate.as_ref().map(|(chain, key)| (&**chain, &**key)))?;
        VaultClient::new(&self.endpoint, tls, self.login.clone()).map_err(RenewalError::Login)
    }
}

/// Reads the data sources of one MeshIdentity. Files block.
pub(crate) struct AccessReader<'a> {
    pub(crate) state: &'a State,
    pub(crate) identity: &'a Resource,
    pub(crate) local: &'a LocalSources,
}

impl AccessReader<'_> {
    /// `connection` must be a part of the identity.
    pub(crate) fn read(&self, connection: &VaultConnection) -> Result<VaultAccess, RenewalError> {
        let (address, server) = match (&connection.kind, &connection.server, &connection.agent) {
            (None | Some(VaultConnectionType::Server), Some(server), _) => (&server.address, Some(server)),
            (Some(VaultConnectionType::Agent), _, Some(agent)) => (&agent.address, None),
            _ => return Err(Incomplete),
        };
        let tls = server.and_then(|server| server.tls.as_ref());
        Ok(VaultAccess {
            endpoint: VaultEndpoint {
                address: address.clone(),
                server_name: tls.and_then(|tls| tls.server_name.clone()),
                namespace: connection.namespace.clone(),
            },
            ca_pem: tls.filter(|tls| tls.ca_cert.is_some()).map(|tls| self.read_value(&tls.ca_cert)).transpose()?,
            skips_verification: tls.is_some_and(|tls| tls.skip_verify == Some(true)),
            client_certificate: match server.and_then(|server| server.auth.tls.as_ref()) {
                Some(own) => Some((self.read_value(&own.client_cert)?, self.read_value(&own.client_key)?)),
                None => None,
            },
            login: server.map_or(Ok(VaultLogin::Agent), |server| self.read_login(&server.auth))?,
        })
    }

    fn read_login(&self, auth: &VaultAuth) -> Result<VaultLogin, RenewalError> {
        let mount = |mount: &Option<String>, default| mount.as_deref().unwrap_or(default).to_owned();
        Ok(match &auth.kind {
            None | Some(VaultAuthType::Token) => VaultLogin::Token(self.read_value(&auth.token)?),
            Some(VaultAuthType::AppRole) => {
                let method = auth.app_role.as_ref().ok_or(Incomplete)?;
                let secret_id = self.read_value(&method.secret_id)?;
                VaultLogin::AppRole {
                    mount: mount(&method.mount, "approle"),
                    role_id: method.role_id.clone(),
                    secret_id,
                }
            }
            Some(VaultAuthType::Kubernetes) => {
                let method = auth.kubernetes.as_ref().ok_or(Incomplete)?;
                let jwt = match method.token {
                    Some(_) => self.read_value(&method.token)?,
                    None => std::fs::read_to_string(SERVICE_ACCOUNT_TOKEN).map_err(RenewalError::ServiceAccount)?,
                };
                VaultLogin::Kubernetes { mount: mount(&method.mount, "kubernetes"), role: method.role.clone(), jwt }
            }
            Some(VaultAuthType::Tls) => {
                VaultLogin::Certificate { mount: mount(&auth.tls.as_ref().ok_or(Incomplete)?.mount, "cert") }
            }
            Some(VaultAuthType::Unknown(_)) => return Err(Incomplete),
        })
    }

    /// Goes by [`source_fields`], so that only what the permission checks have seen is read. Two fields can name the same source.
    fn read_value(&self, source: &Option<SecureDataSource>) -> Result<String, RenewalError> {
        let source = source.as_ref().ok_or(Incomplete)?;
        let fields = source_fields(&self.identity.spec);
        let field = fields.iter().find(|field| std::ptr::eq(field.source, source)).ok_or(Incomplete)?;
        let value = read_source(self.state, &self.identity.key.mesh, field, self.local);
        Ok(value.map_err(|reason| MeshCaError::Source { field: field.path, reason })?)
    }
}
