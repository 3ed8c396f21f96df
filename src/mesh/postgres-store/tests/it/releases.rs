//! Every version reads the column `store_meta` and the table `store_log` of all releases before it.
//!
//! `tests/releases/<version>.sql` is the output of `pg_dump --no-owner --inserts` for a new database, after the control plane
//! of that release was killed. Its keys protect nothing. **Never change an archive**: if a test fails, add a migration.

use std::path::Path;

use anyhow::Result;
use postgres_store::PostgresSettings;
use store::Store;
use store_conformance::fixture::{commit, config, number, put};
use test_support::eventually;

use crate::fixture::{migrated, open};

/// The value of a Secret that was deleted before each dump.
const DELETED: &str = "RGVsZXRlZFZhbHVl";

#[tokio::test]
async fn the_table_and_the_log_of_each_release_are_read() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    for archive in Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases").read_dir()? {
        let (server, settings) = migrated().await?;
        server.write("archive.sql", &std::fs::read_to_string(archive?.path())?)?;
        server.run("createdb", &["old"]).await?;
        server.run("psql", &["--dbname=old", "--set=ON_ERROR_STOP=1", "--file=archive.sql"]).await?;
        server.run("psql", &["--dbname=old", "--command=\\copy store_log TO entries"]).await?;

        // This database has no rows, so its replica gets all that it has from the entries.
        let follower = open(&settings).await?;
        let advance = "--command=UPDATE store_head SET revision = (SELECT max(revision) FROM store_log)";
        server.run("psql", &["--single-transaction", "--command=\\copy store_log FROM entries", advance]).await?;
        let replayed = follower.consistent().await?;

        server.run("psql", &["--dbname=old", "--command=DELETE FROM locks"]).await?;
        let upgraded = open(&PostgresSettings { database: "old".to_owned(), ..settings.clone() }).await?;
        assert_eq!(upgraded.ignored(), []);
        // The first revision has no entry.
        let loaded: Vec<_> = upgraded.snapshot().iter().filter(|it| it.meta.version > 1).cloned().collect();
        assert!(loaded.len() > 20);
        assert_eq!(loaded, replayed.iter().cloned().collect::<Vec<_>>());

        // A restore has emptied the log of the other database. Here a start finds the entries.
        let _started = open(&settings).await?;
        assert!(!server.run("pg_dump", &[]).await?.contains(DELETED));
    }
    Ok(())
}

#[tokio::test]
async fn a_newer_format_is_refused() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let (server, settings) = migrated().await?;
    let store = open(&settings).await?;
    commit(&store, put(config("a"), number(1))).await;
    let formats = "SELECT store_meta::json->>'format', entry::json->>'format' FROM resources, store_log";
    assert_eq!(server.sql(formats).await?, "1|1");
    let assert_refused = async |place: &str| {
        let error = open(&settings).await.unwrap_err().to_string();
        assert!(error.contains(&format!("{place} was written by a newer version (format 2")), "{error}");
    };

    let append = r#"UPDATE store_head SET revision = 3; INSERT INTO store_log VALUES (3, '{"format": 2}')"#;
    server.sql(append).await?;
    eventually("the running replica stops following", async || store.outage().is_some()).await?;
    assert_eq!(store.snapshot().revision().0, 2);
    assert_refused("store_log").await;
    store.close().await;

    let update = r#"SET kuma.logged_write = on; UPDATE resources SET store_meta = '{"format": 2}'"#;
    server.sql(&format!("DELETE FROM store_log; {update}")).await?;
    assert_refused("store_meta").await;
    Ok(())
}
