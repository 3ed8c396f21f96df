//! Kuma's table: what does not fit into it, and what others write to it.

use anyhow::Result;
use model::kinds::secret::CONTROL_PLANE_CA;
use model::registry::MESH_TRAFFIC_PERMISSION;
use model::{Key, Labels};
use postgres_store::{PostgresSettings, import, migrate, read_rows};
use sandbox::Postgres;
use store::{CommitError, State, Store, Txn};
use store_conformance::fixture::{canonical, commit, config, global, number, number_in, put, secret, stored, text};
use test_support::eventually;

use crate::fixture::{agree, migrated, open, settings};

#[tokio::test]
async fn kuma_and_this_store_take_turns() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let (server, settings) = migrated().await?;
    let store = open(&settings).await?;
    let long = config(&"o".repeat(253));
    commit(&store, put(long.clone(), text("\0")).put_owned(config("owned"), Labels::new(), number(1), long)).await;
    commit(&store, put(global(CONTROL_PLANE_CA), number(1))).await;
    assert_eq!(server.sql("SELECT name FROM resources WHERE type = 'GlobalSecret'").await?, "");
    let with_nul = canonical(Txn::new().put(config("nul"), [("a".into(), "\0".into())].into(), number(1)));
    let too_long = put(config(&"n".repeat(254)), number(1));
    let together =
        tokio::join!(store.commit(with_nul), store.commit(put(config("a"), number(1))), store.commit(too_long));
    assert!(matches!(together, (Err(CommitError::Refused(_)), Ok(_), Err(CommitError::Refused(_)))), "{together:?}");
    agree(&settings, &[&store]).await?;

    let as_kuma = r#"
        UPDATE resources SET spec = '{"config": "2"}', version = 2147483647, modification_time = now() WHERE name = 'a';
        DELETE FROM resources WHERE length(name) = 253;
        INSERT INTO resources (type, mesh, name, version, spec, labels) VALUES
            ('TrafficRoute', 'default', 'old', 0, '{}', 'null'), ('MeshTrafficPermission', 'default', 'deny', 0, '{', NULL)"#;
    assert!(server.sql(as_kuma).await.unwrap_err().to_string().contains("stop all of its replicas"));
    let before = stored(&store, &config("a")).meta.version;
    server
        .sql(&format!("UPDATE store_head SET lease_expires = NULL; UPDATE locks SET owner = 'kuma-1'; {as_kuma}"))
        .await?;
    eventually("Kuma is reported", async || store.outage().is_some_and(|why| why.contains("kuma-1"))).await?;
    assert!(matches!(store.commit(put(config("b"), number(1))).await, Err(CommitError::Unavailable(_))));
    server.sql("DELETE FROM locks").await?;
    agree(&settings, &[&store]).await?;
    let after = stored(&store, &config("a"));
    assert!(
        number_in(&after.spec) == 2 && after.meta.version > before && store.snapshot().get(&config("owned")).is_none()
    );

    let deny = Key::new(MESH_TRAFFIC_PERMISSION, "default", "deny");
    assert_eq!(store.ignored()[0].key, deny);
    commit(&store, put(config("a"), number(3)).delete(deny)).await;
    assert_eq!(store.ignored(), []);
    assert_eq!(server.sql("SELECT name FROM resources WHERE mesh = 'default'").await?, "old");
    Ok(())
}

#[tokio::test]
async fn the_database_keeps_no_value_of_a_replaced_or_deleted_secret() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let (server, settings) = migrated().await?;
    let writer = open(&settings).await?;
    let follower = open(&settings).await?;
    let write = |name: &str, value: &str| put(secret("m", name), text(value));
    commit(&writer, write("replaced", "Replaced").put(secret("m", "kept"), Labels::new(), text("KeptKept"))).await;
    commit(&follower, write("replaced", "Current0")).await;
    commit(&writer, put(config("owner"), number(1))).await;
    commit(&writer, Txn::new().put_owned(global("owned"), Labels::new(), text("Cascaded"), config("owner"))).await;
    commit(&writer, Txn::new().delete(config("owner"))).await;
    // Both are in one SQL transaction.
    tokio::join!(
        biased;
        commit(&writer, write("brief", "Fleeting")),
        commit(&writer, Txn::new().delete(secret("m", "brief")))
    );
    let dump = server.run("pg_dump", &[]).await?;
    let found = ["Replaced", "Cascaded", "Fleeting", "KeptKept", "Current0"].map(|value| dump.contains(value));
    assert_eq!(found, [false, false, false, true, true]);
    agree(&settings, &[&writer, &follower]).await
}

#[tokio::test]
async fn only_an_unused_database_takes_an_import_and_only_kuma_3_schemas_are_opened() -> Result<()> {
    if !test_support::has_program("postgres") {
        return Ok(());
    }
    let server = Postgres::start().await?;
    let settings = settings(&server);
    let mut state = State::new();
    let owned = |txn: Txn, n: u64| txn.put_owned(config(&n.to_string()), Labels::new(), number(n), global("owner"));
    state.apply(&canonical((0..600).fold(put(global("owner"), number(1)), owned)), clock::now(), 1)?;
    import(&settings, &state, true).await?;
    assert!(open(&settings).await.unwrap_err().to_string().contains("kuma-cp migrate up"));
    let (one, other) = tokio::try_join!(migrate(&settings), migrate(&settings))?;
    assert_ne!(one, other);
    import(&settings, &state, false).await?;
    import(&settings, &state, false).await?;
    open(&settings).await?.close().await;
    assert!(import(&settings, &State::new(), false).await.is_err());
    assert_eq!(read_rows(&settings).await?.len(), 601);

    for (change, expected) in
        [("version = 1", "older"), ("dirty = true", "failed"), ("version = 2e9, dirty = false", "newer")]
    {
        server.sql(&format!("UPDATE schema_migrations SET {change}")).await?;
        assert!(open(&settings).await.unwrap_err().to_string().contains(expected), "{change}");
    }
    open(&PostgresSettings { tolerates_newer_schema: true, ..settings.clone() }).await?;
    let password = postgres_store::PostgresPassword::File(server.write("own-password", "typo\n")?);
    let from_file = PostgresSettings { password, tolerates_newer_schema: true, ..settings };
    let error = open(&from_file).await.unwrap_err().to_string();
    assert!(error.contains("store.postgres.user") && !error.contains("typo"), "{error}");
    server.write("own-password", &format!("\u{feff}{}\r\n", sandbox::Postgres::PASSWORD))?;
    open(&from_file).await?;
    Ok(())
}
