//! Databases and stores for tests.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use postgres_store::{PostgresError, PostgresPassword, PostgresSettings, PostgresStore, PostgresTls, migrate};
use sandbox::Postgres;
use store::Store;
use test_support::eventually;

pub(crate) fn settings(server: &Postgres) -> PostgresSettings {
    PostgresSettings {
        hosts: vec!["127.0.0.1".to_owned()],
        port: server.port(),
        user: "kuma".to_owned(),
        password: PostgresPassword::Text(Postgres::PASSWORD.to_owned()),
        database: "kuma".to_owned(),
        connect_timeout: Duration::from_secs(5),
        tls: PostgresTls::Disable,
        client_certificate: None,
        sends_sni: true,
        tolerates_newer_schema: false,
    }
}

pub(crate) async fn migrated() -> Result<(Postgres, PostgresSettings)> {
    let server = Postgres::start().await?;
    let settings = settings(&server);
    migrate(&settings).await?;
    Ok((server, settings))
}

pub(crate) async fn open(settings: &PostgresSettings) -> Result<PostgresStore, PostgresError> {
    PostgresStore::open(settings.clone(), "test", Arc::new(|_| Ok(Vec::new()))).await
}

/// Checks that running replicas have what a new one reads from the table, including versions and times.
pub(crate) async fn agree(settings: &PostgresSettings, replicas: &[&PostgresStore]) -> Result<()> {
    let new = open(settings).await?;
    new.close().await;
    for replica in replicas {
        eventually("it is connected", async || replica.consistent().await.is_ok()).await?;
        let found = replica.snapshot();
        let expected = new.snapshot();
        ensure!(found.revision() == expected.revision() && found.len() == expected.len(), "{found:?}, {expected:?}");
        let difference = found.iter().zip(expected.iter()).find(|(found, expected)| found != expected);
        ensure!(difference.is_none() && found.fingerprint() == expected.fingerprint(), "{difference:?}");
    }
    Ok(())
}
