//! Creates and checks the tables.

use tokio_postgres::config::TargetSessionAttrs;

use crate::connection::Connection;
use crate::error::PostgresError;
use crate::settings::PostgresSettings;

/// The last migration of Kuma 3.0.
const VERSION: i64 = 1_710_856_785;

/// Replicas may start together. The number is "kuma" in ASCII.
const BEGIN_MIGRATION: &str = "BEGIN; SELECT pg_advisory_xact_lock(1802857825)";

/// Why Kuma's tables cannot be used.
#[derive(Debug, thiserror::Error)]
enum VersionError {
    #[error("database is not migrated. Run \"kuma-cp migrate up\" to update database to the newest schema")]
    NotMigrated,
    #[error("Kuma's migration {0} is in progress or has failed: complete it with Kuma")]
    Unfinished(i64),
    #[error("the schema is that of an older Kuma ({0}, expected {VERSION}): use \"kumactl convert\"")]
    Older(i64),
    #[error(
        "the schema is that of a newer Kuma ({0}, expected {VERSION}): upgrade this control plane, or set \
         store.postgres.tolerateNewerDBVersions"
    )]
    Newer(i64),
}

/// Creates the missing tables in one transaction, and returns whether there were any.
///
/// # Errors
/// If the database cannot be reached, or has the schema of another version of Kuma.
pub async fn migrate(settings: &PostgresSettings) -> Result<bool, PostgresError> {
    let connection = Connection::open(settings, TargetSessionAttrs::ReadWrite).await?;
    let has_changed = begin_migration(&connection, settings).await?;
    connection.run("COMMIT").await.map(|()| has_changed)
}

/// The same as [`migrate`], but the transaction stays open.
pub(crate) async fn begin_migration(
    connection: &Connection,
    settings: &PostgresSettings,
) -> Result<bool, PostgresError> {
    connection.run(BEGIN_MIGRATION).await?;
    if version(connection).await?.is_none() {
        connection.run(include_str!("kuma_schema.sql")).await?;
        connection.run(&format!("INSERT INTO schema_migrations VALUES ({VERSION}, false)")).await?;
    }
    check_kuma(connection, settings).await?;
    let is_needed = !is_extended(connection).await?;
    if is_needed {
        connection.run(include_str!("additions.sql")).await?;
    }
    Ok(is_needed)
}

/// Adds our tables to those of Kuma. An empty database is refused, because it is probably the wrong one.
pub(crate) async fn extend(connection: &Connection, settings: &PostgresSettings) -> Result<(), PostgresError> {
    check_kuma(connection, settings).await?;
    begin_migration(connection, settings).await?;
    connection.run("COMMIT").await
}

/// Checks that our tables exist. `pg_restore` creates triggers last, so a half-restored database fails this check.
pub(crate) async fn check_extended(connection: &Connection) -> Result<(), PostgresError> {
    let missing = "the trigger store_guard is missing: wait until the restore has ended, or run \"kuma-cp migrate up\"";
    is_extended(connection).await?.then_some(()).ok_or_else(|| PostgresError::Setup(missing.to_owned()))
}

async fn is_extended(connection: &Connection) -> Result<bool, PostgresError> {
    let sql =
        "SELECT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = to_regclass('resources') AND tgname = 'store_guard')";
    Ok(connection.row(sql).await?.try_get(0)?)
}

/// Checks that Kuma's tables have the expected version.
pub(crate) async fn check_kuma(connection: &Connection, settings: &PostgresSettings) -> Result<(), PostgresError> {
    check_version(version(connection).await?, settings.tolerates_newer_schema)
        .map_err(|error| PostgresError::Setup(error.to_string()))
}

/// The last migration, and whether it is unfinished.
async fn version(connection: &Connection) -> Result<Option<(i64, bool)>, PostgresError> {
    // `to_regclass` may answer from a cache that is older than the wait for the lock.
    let exists =
        "SELECT FROM pg_tables WHERE tablename = 'schema_migrations' AND schemaname = ANY (current_schemas(false))";
    if connection.query(exists, &[]).await?.is_empty() {
        return Ok(None);
    }
    let rows = connection.query("SELECT version, dirty FROM schema_migrations", &[]).await?;
    rows.first().map(|row| Ok((row.try_get(0)?, row.try_get(1)?))).transpose()
}

fn check_version(found: Option<(i64, bool)>, tolerates_newer: bool) -> Result<(), VersionError> {
    match found.ok_or(VersionError::NotMigrated)? {
        (version, true) => Err(VersionError::Unfinished(version)),
        (version @ ..VERSION, _) => Err(VersionError::Older(version)),
        (version, _) if version == VERSION || tolerates_newer => Ok(()),
        (version, _) => Err(VersionError::Newer(version)),
    }
}
