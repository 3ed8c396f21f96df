//! The Secret with the certificate. Its keys are those of Kuma, so others can mount it.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use identity::CertificatePair;
use identity::x509::RenewableCertificate;
use pem_blocks::Block;
use serde_json::{Value, json};

const CERTIFICATE: &str = "tls.crt";
const KEY: &str = "tls.key";
const TRUSTED: &str = "ca.crt";
/// The authorities with their keys, one after the other.
const AUTHORITIES: &str = "authorities.pem";

/// The certificate in a Secret; an empty one for what cannot be read, so that it is made anew.
pub(super) fn read(secret: &Value) -> RenewableCertificate {
    let text = |key: &str| {
        let decoded = BASE64_STANDARD.decode(secret["data"][key].as_str()?).ok()?;
        String::from_utf8(decoded).ok().filter(|text| !text.is_empty())
    };
    let server = text(CERTIFICATE).zip(text(KEY));
    RenewableCertificate {
        server: server.map(|(certificate_pem, key_pem)| CertificatePair { certificate_pem, key_pem }),
        trusted: text(TRUSTED).unwrap_or_default(),
        authorities: authorities(&text(AUTHORITIES).unwrap_or_default()),
    }
}

fn authorities(text: &str) -> Vec<CertificatePair> {
    let blocks = Vec::from_iter(pem_blocks::split(text));
    let bundles =
        blocks.split_inclusive(Block::is_private_key).map(|all| String::from_iter(all.iter().map(|it| it.text)));
    bundles.filter_map(|bundle| CertificatePair::from_bundle(&bundle)).collect()
}

/// The Secret with a certificate. What others added to it stays.
pub(super) fn written(found: Option<Value>, name: &str, certificate: &RenewableCertificate) -> Value {
    let mut secret = found.unwrap_or_else(
        || json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": {"name": name}}),
    );
    let authorities: String = certificate.authorities.iter().map(CertificatePair::to_bundle).collect();
    let server = certificate.server.as_ref();
    for (key, text) in [
        (CERTIFICATE, server.map_or("", |server| &server.certificate_pem)),
        (KEY, server.map_or("", |server| &server.key_pem)),
        (TRUSTED, &certificate.trusted),
        (AUTHORITIES, &authorities),
    ] {
        secret["data"][key] = BASE64_STANDARD.encode(text).into();
    }
    secret
}

#[cfg(test)]
mod tests {
    use model::Timestamp;

    use super::*;

    #[test]
    fn a_certificate_survives_its_secret() {
        let hosts = ["a.b.svc".to_owned()];
        let now = Timestamp::UNIX_EPOCH;
        let mut certificate = RenewableCertificate::default().renewed("ca", &hosts, now).unwrap().unwrap();
        certificate.authorities.push(certificate.authorities[0].clone());
        let secret = written(None, "kuma-tls-cert", &certificate);
        assert_eq!(read(&secret), certificate);
        let labelled = json!({"metadata": {"labels": {"own": "1"}}, "data": {"more": "YQ=="}});
        let secret = written(Some(labelled), "kuma-tls-cert", &certificate);
        assert_eq!((&secret["metadata"]["labels"]["own"], &secret["data"]["more"]), (&json!("1"), &json!("YQ==")));
        assert_eq!(read(&json!({"data": {"tls.crt": "not base64!"}})), RenewableCertificate::default());
    }
}
