//! Fills a database that has never been served.

use store::State;
use tokio_postgres::config::TargetSessionAttrs;

use crate::connection::Connection;
use crate::error::PostgresError;
use crate::schema;
use crate::settings::PostgresSettings;
use crate::tables::Tables;

/// Creates the tables and stores `state`, in one transaction that a dry run rolls back. It replaces an earlier import.
///
/// # Errors
/// If a control plane has used the database, or it cannot store a resource. Nothing has changed then.
pub async fn import(settings: &PostgresSettings, state: &State, is_dry_run: bool) -> Result<(), PostgresError> {
    let connection = Connection::open(settings, TargetSessionAttrs::ReadWrite).await?;
    schema::begin_migration(&connection, settings).await?;
    let tables = Tables::prepare(connection).await?;
    let (mut head, _) = tables.lock(0).await?;
    tables.reset(&mut head, 0).await?;
    let has_rows = !tables.connection.query("SELECT FROM resources LIMIT 1", &[]).await?.is_empty();
    if head.term > 0 || head.heartbeat.is_some() || head.written_by_others && has_rows {
        let why = format!("a control plane has used the database {settings}: name a new one in store.postgres.dbName");
        return Err(PostgresError::Setup(why));
    }
    tables.connection.run("DELETE FROM resources").await?;
    tables.write_after_reset(&head, state, state.iter().map(|resource| &resource.key).collect()).await?;
    tables.connection.run(if is_dry_run { "ROLLBACK" } else { "COMMIT" }).await
}
