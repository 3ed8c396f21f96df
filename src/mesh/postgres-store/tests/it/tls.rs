//! The TLS modes, and client certificates.

use anyhow::Result;
use identity::x509::{Authority, CertificateSubject, Purpose, generate_authority, issue_for_hosts};
use postgres_store::PostgresTls::{Disable, Prefer, VerifyCa, VerifyFull, VerifyNone};
use postgres_store::{PostgresError, PostgresSettings, read_rows};

use crate::fixture::migrated;

#[tokio::test]
async fn each_mode_checks_what_it_promises() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let (server, settings) = migrated().await?;
    let without_tls = read_rows(&PostgresSettings { tls: VerifyNone, ..settings.clone() }).await;
    assert!(without_tls.is_err(), "there is no fallback to plaintext");
    read_rows(&PostgresSettings { tls: Prefer, ..settings.clone() }).await?;

    let new_ca = || generate_authority(CertificateSubject::Named("test"), clock::now());
    let authority = new_ca()?;
    let pair = issue_for_hosts(&Authority::load(&authority)?, &["localhost".to_owned()], Purpose::Both, clock::now())?;
    let ca = server.write("data/ca.crt", &authority.certificate_pem)?;
    let other_ca = server.write("other.crt", &new_ca()?.certificate_pem)?;
    let own =
        (server.write("data/server.crt", &pair.certificate_pem)?, server.write("data/server.key", &pair.key_pem)?);
    server.write("data/postgresql.auto.conf", "ssl = on\nssl_ca_file = 'ca.crt'\n")?;
    server.write("data/pg_hba.conf", "hostssl all all all scram-sha-256 clientcert=verify-ca\n")?;
    server.run("pg_ctl", &["restart", "--log=log"]).await?;

    for (tls, hosts, has_certificate, connects) in [
        (Disable, "localhost", true, false),
        (Prefer, "127.0.0.1", true, true),
        (VerifyNone, "127.0.0.1", true, true),
        (VerifyNone, "127.0.0.1", false, false),
        (VerifyCa(ca.clone()), "127.0.0.1", true, true),
        (VerifyCa(other_ca.clone()), "127.0.0.1", true, false),
        (VerifyFull(ca.clone()), "127.0.0.9,localhost", true, true),
        (VerifyFull(ca), "127.0.0.1,127.0.0.9", true, false),
        (VerifyFull(other_ca), "localhost", true, false),
    ] {
        let client_certificate = has_certificate.then(|| own.clone());
        let hosts = hosts.split(',').map(str::to_owned).collect();
        let settings = PostgresSettings { hosts, tls, client_certificate, ..settings.clone() };
        let result = read_rows(&settings).await;
        let is_expected = if connects { result.is_ok() } else { matches!(result, Err(PostgresError::Setup(_))) };
        assert!(is_expected, "{settings} {:?}: {result:?}", settings.tls);
    }
    Ok(())
}
