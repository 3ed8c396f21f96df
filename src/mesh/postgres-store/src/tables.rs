//! The statements of a running replica. A write takes two round trips: [`Tables::lock`] and [`Tables::commit`].

use std::sync::Arc;

use futures::try_join;
use model::kinds::references::redact_inline_keys;
use model::{Key, Meta, Resource};
use serde_json::to_string;
use store::{ChangeBatch, State};
use tokio_postgres::Statement;

use crate::connection::Connection;
use crate::error::PostgresError;
use crate::format::check_format;
use crate::head::{Head, LEASE_DURATION};
use crate::mirror::{Mirror, RowChanges};
use crate::row::{self, ResourceRow, row_key};
use crate::schema;

/// The entries in `store_log`: as many as the feed keeps in memory. A replica that is further behind reads the whole table.
const LOG_LEN_MAX: u64 = 4096;

const LOG_TABLE: &str = "the table store_log";

/// Changes whenever the content could have been replaced by an older one.
const SERVER: &str = "concat(extract(epoch FROM pg_postmaster_start_time()), ' ', pg_relation_filenode('store_head'))";

/// Reading the whole table takes longer than a write. After this time the server ends the session, and the replica retries.
const LONG_TRANSACTION: &str = "SET LOCAL idle_in_transaction_session_timeout = '60s'";

/// Kuma adds 1 to `version` with each update, so it wraps long before the end of its range.
const UPSERT: &str = "
    INSERT INTO resources AS stored (type, mesh, name, version, spec, labels, status, creation_time, modification_time,
        owner_type, owner_mesh, owner_name, store_meta)
    SELECT kind, mesh, name, 0, spec, labels::jsonb, status::jsonb, creation_time, modification_time,
        owner[1], owner[2], owner[3], exact
    FROM json_to_recordset($1::text::json) AS written (kind text, mesh text, name text, spec text, labels text, status text,
        creation_time timestamp, modification_time timestamp, owner text[], exact text)
    ON CONFLICT (name, mesh, type) DO UPDATE SET version = stored.version % 1000000000 + 1, spec = excluded.spec,
        labels = excluded.labels, status = excluded.status, creation_time = excluded.creation_time,
        modification_time = excluded.modification_time, owner_type = excluded.owner_type, owner_mesh = excluded.owner_mesh,
        owner_name = excluded.owner_name, store_meta = excluded.store_meta";

const DELETE: &str = "
    DELETE FROM resources USING json_array_elements($1::text::json) AS key
    WHERE type = key->>0 AND mesh = key->>1 AND name = key->>2";

/// Deletes all entries that may have a secret, because release 0.3 leaves the outdated ones. It waits for no lock, so it
/// cannot deadlock with a writer.
const SWEEP_LOG: &str = r#"
    DELETE FROM store_log WHERE revision = ANY (ARRAY(
        SELECT revision FROM store_log WHERE entry ~ '"kind":"(Global|Internal)?Secret"|insecureInline|PRIVATE KEY'
        FOR UPDATE SKIP LOCKED))"#;

/// Kuma does not lock `store_head`, so the heartbeat is compared again.
const HOLD_LEASE: &str = "
    WITH held AS (
        INSERT INTO locks (name, record_version_number, owner) VALUES ('kuma-cp-lock', nextval('locks_rvn'), $1)
        ON CONFLICT (name) DO UPDATE SET record_version_number = excluded.record_version_number, owner = excluded.owner
        WHERE locks.record_version_number IS NOT DISTINCT FROM $2 RETURNING owner)
    UPDATE store_head SET leader = owner, term = $3, lease_expires = clock_timestamp() + make_interval(secs => $4)
    FROM held RETURNING term";

/// A connection that listens for changes, with its prepared statements.
pub(crate) struct Tables {
    pub(crate) connection: Connection,
    read: Statement,
    upsert: Statement,
    delete: Statement,
    append: Statement,
    delete_entries: Statement,
    hold_lease: Statement,
}

impl Tables {
    pub(crate) async fn prepare(connection: Connection) -> Result<Self, PostgresError> {
        schema::check_extended(&connection).await?;
        // A plan that is made while the tables are small would scan them when they are large.
        connection.run("LISTEN store_log; SET enable_seqscan = off; SET plan_cache_mode = force_generic_plan").await?;
        connection.run("SET enable_hashjoin = off; SET enable_mergejoin = off; SET enable_bitmapscan = off").await?;
        // A replica that starts replays no entry, but must not write beside a newer release.
        for newest in connection.query("SELECT entry FROM store_log ORDER BY revision DESC LIMIT 1", &[]).await? {
            check_format(newest.try_get(0)?, LOG_TABLE)?;
        }
        // One statement has one snapshot. Entries are only sent if the first one that is needed still exists.
        let read = format!(
            "SELECT 0 AS position, to_json(head)::text FROM (
                 SELECT store_head.*, owner AS holder, record_version_number AS heartbeat, server <> {SERVER} AS has_moved,
                     greatest(0, extract(epoch FROM now() - created))::bigint AS age_s
                 FROM store_head LEFT JOIN locks ON name = 'kuma-cp-lock' WHERE only_row) AS head
             UNION ALL SELECT revision, entry FROM store_log
                 WHERE revision > $1 AND EXISTS (SELECT FROM store_log WHERE revision = $1 + 1)
             ORDER BY position"
        );
        let append = format!(
            "WITH appended AS (
                     INSERT INTO store_log SELECT $1::bigint + n, entry FROM unnest($2::text[]) WITH ORDINALITY AS e (entry, n)),
                 pruned AS (
                     DELETE FROM store_log WHERE revision BETWEEN $1 - {LOG_LEN_MAX} AND $1 - {LOG_LEN_MAX} + cardinality($2))
             UPDATE store_head SET revision = $1 + cardinality($2) WHERE only_row RETURNING pg_notify('store_log', '')::text"
        );
        Ok(Self {
            read: connection.prepare(&read).await?,
            upsert: connection.prepare(UPSERT).await?,
            delete: connection.prepare(DELETE).await?,
            append: connection.prepare(&append).await?,
            delete_entries: connection.prepare("DELETE FROM store_log WHERE revision = ANY ($1)").await?,
            hold_lease: connection.prepare(HOLD_LEASE).await?,
            connection,
        })
    }

    /// The head, and the entries of the log after the revision `known`.
    pub(crate) async fn read(&self, known: u64) -> Result<(Head, Vec<String>), PostgresError> {
        let rows = self.connection.query(&self.read, &[&known.cast_signed()]).await?;
        let mut texts = rows.into_iter().map(|row| row.try_get::<_, String>(1));
        let head = texts.next().transpose()?.and_then(|head| serde_json::from_str(&head).ok());
        let head = head.ok_or_else(|| PostgresError::Failed("the table store_head is empty: restore it".to_owned()))?;
        let entries = texts.collect::<Result<Vec<_>, _>>()?;
        entries.iter().try_for_each(|entry| check_format(entry, LOG_TABLE))?;
        Ok((head, entries))
    }

    /// Begins a transaction, waits for other writers, and then does the same as [`Tables::read`].
    pub(crate) async fn lock(&self, known: u64) -> Result<(Head, Vec<String>), PostgresError> {
        let begin = "BEGIN; SET LOCAL kuma.logged_write = on; SELECT FROM store_head WHERE only_row FOR UPDATE";
        Ok(try_join!(self.connection.run(begin), self.read(known))?.1)
    }

    /// Stores consecutive revisions, and ends the transaction.
    pub(crate) async fn commit(&self, batches: &[Arc<ChangeBatch>]) -> Result<(), PostgresError> {
        let connection = &self.connection;
        let Some(first) = batches.first() else { return connection.run("COMMIT").await };
        let entries = batches
            .chunks(1)
            .map(|batch| to_string(&RowChanges::from_batches(batch)))
            .collect::<Result<Vec<_>, _>>()?;
        let rows = RowChanges::from_batches(batches);
        let written = to_string(&rows.written)?;
        let deleted = to_string(&rows.deleted)?;
        let before = first.revision.0.cast_signed() - 1;
        let outdated = list_outdated_entries(batches);
        let delete_entries = async {
            if outdated.is_empty() {
                return Ok(Vec::new());
            }
            connection.query(&self.delete_entries, &[&outdated]).await
        };
        let (upsert, delete, append, delete_entries, commit) = futures::join!(
            // First, so that a row with a new owner is not deleted together with its former one.
            async { connection.query(&self.upsert, &[&written]).await },
            async { connection.query(&self.delete, &[&deleted]).await },
            async { connection.query(&self.append, &[&before, &entries]).await },
            // After the append, because a secret may be written and deleted in these batches.
            delete_entries,
            // After an error, this rolls back.
            connection.run("COMMIT"),
        );
        upsert.and(delete).and(append).and(delete_entries).and(commit)
    }

    /// Does the same as [`Tables::read`], and reads the whole table without blocking writers; `None` if a reset is needed first.
    pub(crate) async fn load(&self, known: u64) -> Result<Option<(Head, Vec<String>, Mirror)>, PostgresError> {
        self.connection.run(&format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {LONG_TRANSACTION}")).await?;
        let (head, entries) = self.read(known).await?;
        let mirror = if head.needs_reset(known) { None } else { Some(self.mirror(&head).await?) };
        self.connection.run("COMMIT").await?;
        Ok(mirror.map(|mirror| (head, entries, mirror)))
    }

    /// The whole table, in a transaction that has read `head`.
    pub(crate) async fn mirror(&self, head: &Head) -> Result<Mirror, PostgresError> {
        let head = head.clone();
        let rows = row::select(&self.connection, "store_meta").await?;
        let loaded = tokio::task::spawn_blocking(move || Mirror::load(&head, rows)).await;
        loaded.map_err(|error| PostgresError::Failed(error.to_string()))?
    }

    /// Deletes the entries of the log that may have a secret.
    pub(crate) async fn sweep_log(&self) -> Result<(), PostgresError> {
        self.connection.run(SWEEP_LOG).await
    }

    /// Sets [`Head::has_moved`].
    pub(crate) async fn request_reset(&self) -> Result<(), PostgresError> {
        self.connection.run("UPDATE store_head SET server = ''").await
    }

    /// Skips to an unused revision and empties the log, so that all replicas and their readers start from a snapshot.
    pub(crate) async fn reset(&self, head: &mut Head, known: u64) -> Result<(), PostgresError> {
        schema::check_extended(&self.connection).await?;
        let from = head.revision;
        let to = head.unused_revision(known);
        (head.skipped_from, head.skipped_to, head.revision) = (from, to, to);
        if head.written_by_others {
            // Waits for their open transactions.
            self.connection.run(&format!("{LONG_TRANSACTION}; LOCK resources IN SHARE MODE")).await?;
            head.adopted = to;
        }
        let sql = format!(
            "UPDATE store_head SET revision = {to}, skipped_from = {from}, skipped_to = {to}, adopted = {},
                 written_by_others = false, server = {SERVER};
             DELETE FROM store_log; NOTIFY store_log",
            head.adopted
        );
        self.connection.run(&sql).await
    }

    /// Stores these resources of `state` at the revision of the reset, and deletes those that it does not have. No entry of the
    /// log is needed, so there can be any number of them.
    pub(crate) async fn write_after_reset(
        &self,
        head: &Head,
        state: &State,
        mut keys: Vec<&Key>,
    ) -> Result<(), PostgresError> {
        /// Each statement must end within the timeout of an answer.
        const ROWS_PER_STATEMENT: usize = 500;
        // Owners first.
        keys.sort_by_cached_key(|key| {
            std::iter::successors(Some(*key), |key| state.get(key)?.meta.owner.as_ref()).take(state.len()).count()
        });
        for keys in keys.chunks(ROWS_PER_STATEMENT) {
            let rows = keys.iter().filter_map(|key| state.get(key)).map(|stored| {
                let meta = Meta { version: head.revision, ..stored.meta.clone() };
                ResourceRow::from_resource(&Resource { meta, ..(**stored).clone() })
            });
            let written = to_string(&rows.collect::<Vec<_>>())?;
            self.connection.query(&self.upsert, &[&written]).await?;
        }
        let deleted: Vec<_> = keys.into_iter().filter(|key| state.get(key).is_none()).map(row_key).collect();
        self.connection.query(&self.delete, &[&to_string(&deleted)?]).await.map(drop)
    }

    /// Takes or renews the lease for the term of `head`.
    pub(crate) async fn hold_lease(&self, head: &Head, own: &str) -> Result<(), PostgresError> {
        let term = head.term.cast_signed();
        let seconds = LEASE_DURATION.as_secs_f64();
        match self.connection.query(&self.hold_lease, &[&own, &head.heartbeat, &term, &seconds]).await?.len() {
            0 => Err(PostgresError::Failed("Kuma has taken the leader lock".to_owned())),
            _ => Ok(()),
        }
    }

    /// Lets another replica, or Kuma, lead at once.
    pub(crate) async fn release_lease(&self, own: &str) -> Result<(), PostgresError> {
        let sql = "WITH ended AS (UPDATE store_head SET lease_expires = NULL WHERE leader = $1 RETURNING leader)
                   DELETE FROM locks WHERE owner = (SELECT leader FROM ended) RETURNING pg_notify('store_log', '')::text";
        self.connection.query(sql, &[&own]).await.map(drop)
    }
}

/// The revisions that wrote the secrets which these batches replace or delete.
fn list_outdated_entries(batches: &[Arc<ChangeBatch>]) -> Vec<i64> {
    let has_secret = |resource: &&Resource| resource.key.kind.admin_only || redact_inline_keys(resource).is_some();
    let previous = batches.iter().flat_map(|batch| &batch.changes).filter_map(|change| change.before.as_deref());
    previous.filter(has_secret).map(|resource| resource.meta.version.cast_signed()).collect()
}
