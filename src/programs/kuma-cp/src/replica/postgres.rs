//! Opens the store on PostgreSQL, and reports its outages.

use std::sync::Arc;

use anyhow::{Context, Result};
use model::labels::Site;
use model::registry::ZONE;
use model::{Fault, FaultReason, Key, Timestamp};
use postgres_store::{PostgresSettings, PostgresStore};
use status::StatusComponents;
use store::{Observation, State};
use zones::link::Position;

use crate::server::certificates::hostname;

/// How long lost writes are reported: long enough for the next working day. Afterwards, only the log has them.
const LOSS_REPORTED_S: i64 = 24 * 3600;

/// Waits for the database, and reads it.
///
/// # Errors
/// If the settings or the schema are wrong.
pub(super) async fn open(database: &PostgresSettings, site: Site) -> Result<Arc<PostgresStore>> {
    let adopt = Arc::new(move |state: &State| adoption(state, &site).map_err(|error| format!("{error:#}").into()));
    let store = PostgresStore::open(database.clone(), &hostname(), adopt).await;
    store.map(Arc::new).with_context(|| format!("could not open the database {database}"))
}

/// The changes that are needed after Kuma has used the database.
fn adoption(state: &State, site: &Site) -> Result<Vec<Observation>> {
    let adopted = crate::adoption::adopt(state, site, clock::now())?;
    let written =
        adopted.into_iter().map(|resource| Observation { key: resource.key.clone(), resource: Some(resource) });
    // Kuma may have changed the copies from other control planes, so these must send everything again.
    let senders = state.list_kind(ZONE).map(|zone| Some(&*zone.key.name)).chain([None]);
    Ok(written.chain(senders.map(|zone| Observation { key: Position::key(zone), resource: None })).collect())
}

/// Makes the API report that this replica gets no changes, or that the database has lost writes.
pub(crate) fn report_to(store: Arc<PostgresStore>, status: &mut StatusComponents) {
    let zone = Key::global(ZONE, status.site.zone().unwrap_or("global"));
    let replica = hostname();
    status.unapplied_sources.push(Arc::new(move || {
        let outage = store.outage().map(|why| {
            let message = format!("replica {replica} {why}; writes fail, and its proxies keep their configuration");
            Fault::new(&zone, FaultReason::DatabaseUnavailable, message)
        });
        let is_recent = |at: &Timestamp| clock::now().as_second() - at.as_second() < LOSS_REPORTED_S;
        let loss = store.lost_writes().filter(is_recent).map(|at| {
            let message =
                format!("the database returned to an older state at {at:.0}: repeat the last changes and revocations");
            Fault::new(&zone, FaultReason::WritesLost, message)
        });
        outage.into_iter().chain(loss).collect()
    }));
}
