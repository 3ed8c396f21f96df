//! Validation of the extension `vault`.

use super::MeshTrustCreation;
use super::vault::{
    VaultAuth, VaultAuthType, VaultConfig, VaultConnection, VaultConnectionType, VaultPki, VaultServer,
};
use crate::kinds::data_source::{DataSourceType, SecureDataSource};
use crate::kinds::duration::GoDuration;
use crate::kinds::rules::{MUST_BE_DEFINED, MUST_NOT_BE_EMPTY, host, is_url, not_negative, one_of};
use crate::violation::Violations;

/// A renewal needs time for its stages, and certificates start five minutes in the past.
const INTERMEDIATE_EXPIRY_MIN: GoDuration = GoDuration::from_secs(3600);

impl VaultConfig {
    pub(super) fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        violations.nest("connection", self.connection.violations());
        violations.nest("pki", self.pki.as_ref().map(VaultPki::violations).unwrap_or_default());
        if self.mesh_trust_creation.as_ref().is_some_and(|it| *it != MeshTrustCreation::Enabled) {
            violations
                .add("meshTrustCreation", "must be Enabled, because proxies have to trust each new intermediate CA");
        }
        violations
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let server = self.connection.server.as_ref();
        let warnings = [
            (
                self.pki.as_ref().is_some_and(|pki| pki.role.is_some()),
                "pki.role: is ignored, because Vault signs an intermediate CA: remove it, and allow sign-intermediate in Vault",
            ),
            (
                server.is_some_and(|server| server.address.starts_with("http:")),
                "connection.server.address: credentials are sent without encryption: use https",
            ),
            (
                server.and_then(|server| server.tls.as_ref()?.skip_verify) == Some(true),
                "connection.server.tls.skipVerify: credentials are sent to an unverified server: set caCert instead",
            ),
        ];
        let found = warnings.into_iter().filter(|(applies, _)| *applies);
        found.map(|(_, warning)| format!("spec.provider.extension.config.{warning}")).collect()
    }
}

impl VaultConnection {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        let kind = self.kind.as_ref().unwrap_or(&VaultConnectionType::Server);
        let fields = [("server", self.server.is_some()), ("agent", self.agent.is_some())];
        check_union(&mut violations, kind.as_str(), VaultConnectionType::TEXTS, &fields);
        check_path(&mut violations, "namespace", self.namespace.as_deref());
        violations.nest("server", self.server.as_ref().map(VaultServer::violations).unwrap_or_default());
        if let Some(agent) = &self.agent {
            check_address(&mut violations, "agent.address", &agent.address);
        }
        violations
    }
}

impl VaultServer {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        check_address(&mut violations, "address", &self.address);
        if self.address.starts_with("http:") && (self.tls.is_some() || self.auth.tls.is_some()) {
            violations.add("address", "must start with https:// when tls is set");
        }
        if let Some(tls) = &self.tls {
            check_source(&mut violations, "tls.caCert", tls.ca_cert.as_ref());
            // Whoever may write the Secrets of this mesh could pose as Vault, and get a credential that they cannot read.
            if is_secret(&tls.ca_cert) && !self.auth.has_secret_credential() {
                violations
                    .add("tls.caCert", "may be a Secret only if the credential is one too: use InsecureInline or File");
            }
            match &tls.server_name {
                Some(name) if name.parse::<std::net::IpAddr>().is_ok() => {
                    violations.add("tls.serverName", "must be a DNS name")
                }
                Some(name) => host(&mut violations, "tls.serverName", name),
                None => {}
            }
        }
        violations.nest("auth", self.auth.violations());
        violations
    }
}

fn is_secret(source: &Option<SecureDataSource>) -> bool {
    source.as_ref().is_some_and(|source| source.kind == DataSourceType::Secret)
}

impl VaultAuth {
    fn has_secret_credential(&self) -> bool {
        is_secret(&self.token)
            || self.app_role.as_ref().is_some_and(|it| is_secret(&it.secret_id))
            || self.kubernetes.as_ref().is_some_and(|it| is_secret(&it.token))
            || self.tls.as_ref().is_some_and(|it| is_secret(&it.client_key))
    }

    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        let kind = self.kind.as_ref().unwrap_or(&VaultAuthType::Token);
        let fields = [
            ("token", self.token.is_some()),
            ("appRole", self.app_role.is_some()),
            ("kubernetes", self.kubernetes.is_some()),
            ("tls", self.tls.is_some()),
        ];
        check_union(&mut violations, kind.as_str(), VaultAuthType::TEXTS, &fields);
        check_source(&mut violations, "token", self.token.as_ref());
        if let Some(app_role) = &self.app_role {
            check_path(&mut violations, "appRole.mount", app_role.mount.as_deref());
            require_source(&mut violations, "appRole.secretId", app_role.secret_id.as_ref());
            if app_role.role_id.is_empty() {
                violations.add("appRole.roleId", MUST_NOT_BE_EMPTY);
            }
        }
        if let Some(kubernetes) = &self.kubernetes {
            check_path(&mut violations, "kubernetes.mount", kubernetes.mount.as_deref());
            check_source(&mut violations, "kubernetes.token", kubernetes.token.as_ref());
            if kubernetes.role.is_empty() {
                violations.add("kubernetes.role", MUST_NOT_BE_EMPTY);
            }
        }
        if let Some(tls) = &self.tls {
            check_path(&mut violations, "tls.mount", tls.mount.as_deref());
            require_source(&mut violations, "tls.clientCert", tls.client_cert.as_ref());
            require_source(&mut violations, "tls.clientKey", tls.client_key.as_ref());
        }
        violations
    }
}

impl VaultPki {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        check_path(&mut violations, "mount", self.mount.as_deref());
        check_path(&mut violations, "issuer", self.issuer.as_deref());
        if self.intermediate_expiry.is_some_and(|expiry| expiry.nanos < INTERMEDIATE_EXPIRY_MIN.nanos) {
            violations.add("intermediateExpiry", "must be at least 1h");
        }
        let expiry = self.certificate_parameters.as_ref().and_then(|parameters| parameters.expiry);
        not_negative(&mut violations, "certificateParameters.expiry", expiry);
        violations
    }
}

/// Requires that only the field with the name of the type `kind` is set.
fn check_union(violations: &mut Violations, kind: &str, kinds: &[&str], fields: &[(&str, bool)]) {
    if !kinds.contains(&kind) {
        return violations.add("type", one_of(kind, kinds));
    }
    for (field, is_set) in fields.iter().filter(|(field, is_set)| *is_set != field.eq_ignore_ascii_case(kind)) {
        let must = if *is_set { "must not" } else { "must" };
        violations.add(*field, format!("{must} be defined when type is {kind}"));
    }
}

fn check_source(violations: &mut Violations, field: &str, source: Option<&SecureDataSource>) {
    violations.nest(field, source.map(SecureDataSource::violations).unwrap_or_default());
}

fn require_source(violations: &mut Violations, field: &str, source: Option<&SecureDataSource>) {
    check_source(violations, field, source);
    if source.is_none() {
        violations.add(field, MUST_BE_DEFINED);
    }
}

fn check_address(violations: &mut Violations, field: &str, address: &str) {
    let is_http = address.starts_with("https://") || address.starts_with("http://");
    if !is_http || !is_url(address) || address.contains(['@', '?', '#']) {
        violations.add(field, "must be a URL without a user or query, such as https://vault.example.com:8200");
    }
}

/// Checks a value that becomes a part of a URL. Vault prints paths with a trailing slash, so that is allowed.
fn check_path(violations: &mut Violations, field: &str, path: Option<&str>) {
    let is_name = |name: &str| {
        !["", ".", ".."].contains(&name) && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    };
    if path.is_some_and(|path| !path.trim_end_matches('/').split('/').all(is_name)) {
        violations.add(field, "must be a relative path of letters, digits, '-', '_' and '.'");
    }
}
