//! Secrets with the certificate and the trusted CAs of a proxy, or the cluster of the SPIRE agent.

use std::collections::BTreeMap;
use std::time::Duration;

use super::envoy_builders::{endpoint_of, http_options};
use super::tls::inline_bytes;
use crate::envoy::cluster::Cluster;
use crate::envoy::core::TypedExtensionConfig;
use crate::envoy::endpoint::{ClusterLoadAssignment, LocalityLbEndpoints};
use crate::envoy::tls::spiffe_cert_validator_config::TrustDomain;
use crate::envoy::tls::{CertificateValidationContext, Secret, SpiffeCertValidatorConfig, TlsCertificate, secret};
use crate::envoy::{duration, pack, pipe};
use crate::names::{SPIRE_AGENT, TRUST_BUNDLE};
use crate::protocol::Protocol;
use crate::resource_set::{ClusterResource, Origin};

/// The secret with an issued certificate: PEM chain and key.
pub fn certificate_secret(name: &str, chain: &[u8], key: &[u8]) -> Secret {
    Secret {
        name: name.to_owned(),
        r#type: Some(secret::Type::TlsCertificate(TlsCertificate {
            certificate_chain: Some(inline_bytes(chain)),
            private_key: Some(inline_bytes(key)),
            ..Default::default()
        })),
    }
}

/// Up to this length of all CAs (PEM) their subjects fit into the 64 KiB of a CertificateRequest (RFC 8446, section 4.2.4).
const LISTED_CAS_LEN_MAX: usize = 48 << 10;

/// The secret with the CAs (PEM) of each trust domain; `None` without trust domains.
pub fn trust_bundle_secret(cas: &BTreeMap<String, Vec<String>>) -> Option<Secret> {
    if cas.is_empty() {
        return None;
    }
    let domain = |(name, pems): (&String, &Vec<String>)| TrustDomain {
        name: name.clone(),
        trust_bundle: Some(inline_bytes(pems.join("\n").as_bytes())),
        ..Default::default()
    };
    let validator = SpiffeCertValidatorConfig { trust_domains: cas.iter().map(domain).collect(), ..Default::default() };
    let context = CertificateValidationContext {
        custom_validator_config: Some(TypedExtensionConfig {
            name: "envoy.tls.cert_validator.spiffe".to_owned(),
            typed_config: Some(pack(&validator)),
        }),
        // Otherwise one trust with long subjects would make all handshakes fail. Clients have only one certificate to choose from.
        suppress_client_ca_list: cas.values().flatten().map(String::len).sum::<usize>() > LISTED_CAS_LEN_MAX,
        ..Default::default()
    };
    Some(Secret { name: TRUST_BUNDLE.to_owned(), r#type: Some(secret::Type::ValidationContext(context)) })
}

/// The same that trusts nobody. Without a secret Envoy would keep the former CAs, and it refuses an empty one. So this has the
/// certificate of the proxy itself, which can sign nothing, for a domain that does not exist.
pub fn no_trust_secret(chain_pem: &[u8]) -> Option<Secret> {
    let own = pem_blocks::split(str::from_utf8(chain_pem).ok()?).next()?;
    trust_bundle_secret(&[("nobody.invalid".to_owned(), vec![own.text.to_owned()])].into())
}

/// The cluster of the SPIRE agent on `socket_path`.
pub fn spire_cluster(socket_path: &str, connect_timeout: Duration) -> ClusterResource {
    let cluster = Cluster {
        name: SPIRE_AGENT.to_owned(),
        connect_timeout: Some(duration(connect_timeout)),
        load_assignment: Some(ClusterLoadAssignment {
            cluster_name: SPIRE_AGENT.to_owned(),
            endpoints: vec![LocalityLbEndpoints {
                lb_endpoints: vec![endpoint_of(pipe(socket_path))],
                ..Default::default()
            }],
            ..Default::default()
        }),
        ..Default::default()
    };
    ClusterResource {
        origin: Origin::IdentitySpire,
        destination: None,
        protocol: Protocol::Grpc,
        cluster,
        http_options: http_options(Protocol::Http2),
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn the_subjects_of_many_authorities_are_not_sent_in_a_handshake() {
        for (domains, is_suppressed) in [(2, false), (50, true)] {
            let cas = (0..domains).map(|number| (format!("zone-{number}"), vec!["x".repeat(1200)])).collect();
            let Some(secret::Type::ValidationContext(context)) = trust_bundle_secret(&cas).unwrap().r#type else {
                panic!("expected a validation context");
            };
            assert_eq!(context.suppress_client_ca_list, is_suppressed);
        }
    }

    #[test]
    fn without_trusts_a_proxy_trusts_no_authority() {
        let chain =
            ["own", "issuer"].map(|name| format!("-----BEGIN CERTIFICATE-----\n{name}\n-----END CERTIFICATE-----\n"));
        let secret = no_trust_secret(chain.concat().as_bytes()).unwrap();
        let sent = String::from_utf8_lossy(&secret.encode_to_vec()).into_owned();
        assert!(secret.name == TRUST_BUNDLE && sent.contains(&chain[0]) && !sent.contains("issuer"), "{sent}");
    }
}
