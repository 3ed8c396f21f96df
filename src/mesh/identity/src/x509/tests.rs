//! Certificates, parsed by another library.

use std::sync::Arc;
use std::time::Duration;

use jiff::SignedDuration;
use model::Timestamp;
use model::spiffe::SpiffeId;
use rcgen::{CertificateParams, IsCa, KeyPair, KeyUsagePurpose};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate};

use super::*;

fn now() -> Timestamp {
    "2026-05-01T10:00:00Z".parse().unwrap()
}

fn id() -> SpiffeId {
    SpiffeId::parse("spiffe://default.east.mesh.local/workload/web").unwrap()
}

fn check(pem: &str, look: impl FnOnce(&X509Certificate<'_>)) {
    let der = first_certificate(pem).unwrap();
    look(&X509Certificate::from_der(&der).unwrap().1);
}

fn uris(certificate: &X509Certificate<'_>) -> Vec<String> {
    let names = certificate.subject_alternative_name().unwrap().map(|san| &san.value.general_names);
    names
        .into_iter()
        .flatten()
        .map(|name| match name {
            GeneralName::URI(uri) => (*uri).to_owned(),
            other => other.to_string(),
        })
        .collect()
}

#[test]
fn a_generated_authority_is_that_of_kuma_with_an_ecdsa_key() {
    let pair = generate_authority(CertificateSubject::TrustDomain("default.east.mesh.local"), now()).unwrap();
    assert!(pair.key_pem.starts_with("-----BEGIN EC PRIVATE KEY-----\n"));
    check(&pair.certificate_pem, |certificate| {
        assert_eq!(certificate.subject().to_string(), "O=Kuma, OU=Mesh, CN=default.east.mesh.local");
        assert_eq!(uris(certificate), ["spiffe://default.east.mesh.local"]);
        let constraints = certificate.basic_constraints().unwrap().unwrap();
        assert!(constraints.critical && constraints.value.ca);
        let usage = certificate.key_usage().unwrap().unwrap().value;
        assert!(usage.key_cert_sign() && usage.crl_sign() && !usage.digital_signature());
        let at = now().as_second();
        assert_eq!(certificate.validity().not_before.timestamp(), 0);
        assert_eq!(certificate.validity().not_after.timestamp(), at + 10 * 365 * 86_400);
    });
    let authority = Authority::load(&pair).unwrap();
    assert!(authority.is_self_signed());
    assert!(authority.check_given(true).is_empty());
    assert_eq!(authority.check_given(false).to_string(), "cert: self-signed certificates are not allowed");
}

#[test]
fn workload_certificates_name_one_workload_and_have_the_kind_of_key_that_is_asked_for() {
    let generated = generate_authority(CertificateSubject::TrustDomain("default.east.mesh.local"), now()).unwrap();
    let ca = |algorithm| {
        let key = KeyPair::generate_for(algorithm).unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let certificate = params.self_signed(&key).unwrap();
        CertificatePair { certificate_pem: certificate.pem(), key_pem: key.serialize_pem() }
    };
    for (pair, leaf_key, tag) in [
        (generated.clone(), KeyAlgorithm::P256, "EC PRIVATE KEY"),
        (generated, KeyAlgorithm::Rsa, "RSA PRIVATE KEY"),
        (ca(&rcgen::PKCS_RSA_SHA256), KeyAlgorithm::P256, "EC PRIVATE KEY"),
        (ca(&rcgen::PKCS_ECDSA_P384_SHA384), KeyAlgorithm::P256, "EC PRIVATE KEY"),
        (ca(&rcgen::PKCS_ED25519), KeyAlgorithm::P256, "EC PRIVATE KEY"),
    ] {
        let authority = Authority::load(&pair).unwrap();
        let leaf = issue_workload(&authority, &id(), leaf_key, validity(None), now()).unwrap();
        assert!(leaf.pair.key_pem.starts_with(&format!("-----BEGIN {tag}-----")), "{}", leaf.pair.key_pem);
        let own = Authority::load(&leaf.pair).expect("certificate and key belong together");
        assert!([&PKCS_ECDSA_P256_SHA256, &PKCS_RSA_SHA256].contains(&own.key().algorithm()), "Envoys use no others");
        let issuer = first_certificate(&pair.certificate_pem).unwrap();
        let issuer = X509Certificate::from_der(&issuer).unwrap().1;
        check(&leaf.pair.certificate_pem, |certificate| {
            certificate.verify_signature(Some(issuer.public_key())).unwrap();
            assert_eq!(certificate.subject().to_string(), "");
            assert_eq!(uris(certificate), [id().as_str()]);
            assert!(certificate.subject_alternative_name().unwrap().unwrap().critical);
            assert!(!certificate.is_ca() && certificate.basic_constraints().unwrap().is_some());
            let usage = certificate.key_usage().unwrap().unwrap().value;
            assert!(usage.key_encipherment() && usage.key_agreement() && usage.digital_signature());
            let extended = certificate.extended_key_usage().unwrap().unwrap().value;
            assert!(extended.server_auth && extended.client_auth);
        });
        assert_eq!(leaf.expires_at, now() + SignedDuration::from_hours(120));
        assert_eq!(leaf.expires_at.duration_since(renew_at(validity(None), now())), SignedDuration::from_hours(96));
        let short = issue_workload(&authority, &id(), KeyAlgorithm::P256, SignedDuration::from_secs(1), now()).unwrap();
        assert_eq!(validity_period(&short.pair.certificate_pem), Some((later(now(), -300), later(now(), 5))));
        assert_eq!(renew_at(SignedDuration::from_secs(1), now()), now() + SignedDuration::from_secs(1));
    }
}

#[test]
fn certificates_that_are_not_renewed_are_valid_after_the_clock_is_corrected() {
    let hosts = &["cp".to_owned()];
    for wrong in [Timestamp::UNIX_EPOCH, later(now(), 7200), later(now(), 900_000_000)] {
        let ca = generate_authority(CertificateSubject::ENVOY_ADMIN, wrong).unwrap();
        let admin = issue_for_hosts(&Authority::load(&ca).unwrap(), hosts, Purpose::Both, wrong).unwrap();
        let server = GeneratedServer { common_name: "kuma", hosts, algorithm: KeyAlgorithm::P256 };
        for pair in [ca, admin, generate_server(server, wrong).unwrap()] {
            let (from, to) = validity_period(&pair.certificate_pem).unwrap();
            assert!((from..to).contains(&now()), "issued at {wrong}");
        }
    }
}

#[test]
fn a_zero_validity_is_the_default() {
    assert_eq!(validity(Some(SignedDuration::ZERO)), SignedDuration::from_hours(120));
    assert_eq!(validity(Some(SignedDuration::from_mins(5))), SignedDuration::from_mins(5));
}

#[test]
fn given_authorities_are_checked() {
    let one = generate_authority(CertificateSubject::ENVOY_ADMIN, now()).unwrap();
    let other = generate_authority(CertificateSubject::INTER_CP, now()).unwrap();
    let mixed = CertificatePair { key_pem: other.key_pem.clone(), ..one.clone() };
    assert_eq!(
        Authority::load(&mixed).unwrap_err().to_string(),
        "not a valid TLS key pair: private key does not match public key"
    );
    let nothing = CertificatePair { certificate_pem: "x".to_owned(), ..one.clone() };
    assert!(matches!(Authority::load(&nothing), Err(X509Error::KeyPair(_))));
    let leaf =
        issue_workload(&Authority::load(&one).unwrap(), &id(), KeyAlgorithm::P256, validity(None), now()).unwrap();
    let text = Authority::load(&leaf.pair).unwrap().check_given(false).to_string();
    for part in
        ["cert[0]: basic constraint 'CA' must be set", "'keyCertSign' must be set", "'keyAgreement' must NOT be set"]
    {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn bundles_of_certificate_and_key_come_apart_again() {
    let pair = generate_authority(CertificateSubject::ENVOY_ADMIN, now()).unwrap();
    assert_eq!(CertificatePair::from_bundle(&pair.to_bundle()), Some(pair));
    assert_eq!(CertificatePair::from_bundle("nothing"), None);
}

#[test]
fn trust_grows_and_never_repeats() {
    let one = generate_authority(CertificateSubject::TrustDomain("a"), now()).unwrap().certificate_pem;
    let two = generate_authority(CertificateSubject::TrustDomain("a"), now()).unwrap().certificate_pem;
    let mut bundles = Vec::new();
    assert!(append_to_bundle(&mut bundles, &one) && append_to_bundle(&mut bundles, &two));
    assert!(!append_to_bundle(&mut bundles, &one));
    assert_eq!(bundles.len(), 2);
}

#[test]
fn server_certificates_name_their_hosts() {
    let hosts = ["cp.local".to_owned(), "127.0.0.1".to_owned(), "::1".to_owned()];
    let pair =
        generate_server(GeneratedServer { common_name: "kuma", hosts: &hosts, algorithm: KeyAlgorithm::P256 }, now())
            .unwrap();
    check(&pair.certificate_pem, |certificate| {
        assert!(!certificate.is_ca());
        assert_eq!(certificate.subject_alternative_name().unwrap().unwrap().value.general_names.len(), 3);
        assert!(certificate.validity().not_before.timestamp() <= now().as_second() - 300);
    });
    let authority = Authority::load(&generate_authority(CertificateSubject::ENVOY_ADMIN, now()).unwrap()).unwrap();
    let client = issue_for_hosts(&authority, &["kuma-cp".to_owned()], Purpose::Client, now()).unwrap();
    check(&client.certificate_pem, |certificate| {
        let extended = certificate.extended_key_usage().unwrap().unwrap().value;
        assert!(extended.client_auth && !extended.server_auth);
        assert_eq!(certificate.issuer().to_string(), "O=Kuma, OU=Mesh, CN=Envoy Admin CA");
    });
}

#[test]
fn a_client_that_trusts_a_generated_chain_accepts_the_server() {
    let hosts = ["localhost".to_owned()];
    let server = GeneratedServer { common_name: "kuma", hosts: &hosts, algorithm: KeyAlgorithm::P256 };
    let pair = generate_server(server, now()).unwrap();
    let chain: Vec<_> =
        CertificateDer::pem_slice_iter(pair.certificate_pem.as_bytes()).collect::<Result<_, _>>().unwrap();
    let mut roots = rustls::RootCertStore::empty();
    roots.add(chain[1].clone()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build().unwrap();
    let at = UnixTime::since_unix_epoch(Duration::from_secs(now().as_second().try_into().unwrap()));
    let name = "localhost".try_into().unwrap();
    verifier.verify_server_cert(&chain[0], &chain[1..], &name, &[], at).unwrap();
}

#[test]
fn the_issuer_of_a_certificate_is_the_subject_of_its_authority_byte_for_byte() {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::OrganizationName, "example");
    params.distinguished_name.push(rcgen::DnType::OrganizationalUnitName, "mesh");
    let made = params.self_signed(&key).unwrap();
    // The library can write none of these subjects, so they are patched in. Nobody checks the signature of a root.
    let patches: [(&str, &[u8], &[u8]); 3] = [
        ("a repeated attribute", b"\x55\x04\x0a", b"\x55\x04\x0b"),
        ("a question mark in a PrintableString", b"\x0c\x04mesh", b"\x13\x04who?"),
        ("the attribute 2.999.1", b"\x55\x04\x0a", b"\x88\x37\x01"),
    ];
    for (case, old, new) in patches {
        let mut der = made.der().to_vec();
        let subject = der.windows(old.len()).enumerate().filter(|(_, bytes)| *bytes == old).nth(1).unwrap().0;
        der[subject..][..old.len()].copy_from_slice(new);
        let pair =
            CertificatePair { certificate_pem: pem_blocks::encode("CERTIFICATE", &der), key_pem: key.serialize_pem() };
        let leaf =
            issue_workload(&Authority::load(&pair).unwrap(), &id(), KeyAlgorithm::P256, validity(None), now()).unwrap();
        let authority = X509Certificate::from_der(&der).unwrap().1;
        check(&leaf.pair.certificate_pem, |certificate| {
            assert_eq!(certificate.issuer().as_raw(), authority.subject().as_raw(), "{case}");
            certificate.verify_signature(Some(authority.public_key())).unwrap();
        });
    }
}
