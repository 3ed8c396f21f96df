//! The certificates and keys of a cluster, and the tokens of its users.

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose};

/// The token of the administrator.
pub(crate) const ADMIN_TOKEN: &str = "admin";

/// The address of the API server's service: the first one of the range of services.
const SERVICE_ADDRESS: &str = "10.96.0.1";

/// Writes the files that the API server is started with, and returns the certificate of their authority.
pub(crate) fn write(directory: &Path, address: Ipv4Addr) -> Result<String> {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "test cluster");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
    let address = address.to_string();
    // Pods know it by its service.
    let names = ["localhost", "127.0.0.1", &address, "kubernetes.default.svc", SERVICE_ADDRESS].map(str::to_owned);
    let key = KeyPair::generate()?;
    let certificate = CertificateParams::new(names)?.signed_by(&key, &authority)?;
    let of_accounts = KeyPair::generate()?;
    // A user without rights, who authenticates with a client certificate.
    let mut user = CertificateParams::default();
    let user_key = KeyPair::generate()?;
    user.distinguished_name.push(DnType::CommonName, "certificate-user");
    for (name, text) in [
        ("ca.crt", authority.pem()),
        ("server.crt", certificate.pem()),
        ("server.key", key.serialize_pem()),
        ("user.crt", user.signed_by(&user_key, &authority)?.pem()),
        ("user.key", user_key.serialize_pem()),
        ("accounts.pub", of_accounts.public_key_pem()),
        ("accounts.key", of_accounts.serialize_pem()),
        ("tokens.csv", format!("{ADMIN_TOKEN},admin,admin,\"system:masters\"\n")),
    ] {
        std::fs::write(directory.join(name), text).with_context(|| format!("could not write {name}"))?;
    }
    Ok(authority.pem())
}

/// Text in base64.
pub(crate) fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}
