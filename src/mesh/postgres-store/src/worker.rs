//! The task of a store: it keeps a connection, and serves the waiting requests together.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_postgres::config::TargetSessionAttrs;
use tokio_util::sync::CancellationToken;

use crate::connection::Connection;
use crate::error::PostgresError;
use crate::head::LeaseObserver;
use crate::schema;
use crate::session::Session;
use crate::settings::PostgresSettings;
use crate::shared::{AdoptionStep, Link, Request, Shared};
use crate::tables::Tables;

/// Without an answer for this long, a replica reports an outage and stops leading. It is shorter than the lease.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(4);
const RECONNECT_PAUSE: Duration = Duration::from_millis(250);
/// How long a store that closes may take to release the lease. After that, the lease expires.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// These keep the lock short. Further requests wait for the next SQL transaction.
const GROUP_LEN_MAX: usize = 256;
const GROUP_BYTES_MAX: usize = 1 << 20;

pub(crate) struct Worker {
    pub(crate) settings: PostgresSettings,
    pub(crate) shared: Arc<Shared>,
    /// The name of this process in the lease.
    pub(crate) own: String,
    pub(crate) adopt: AdoptionStep,
    pub(crate) stop: CancellationToken,
}

impl Worker {
    pub(crate) async fn run(self, mut requests: mpsc::Receiver<Request>) {
        let serve = async {
            while let Err(error) = Box::pin(self.serve(&mut requests)).await {
                self.report(&error, &mut requests);
                if self.stop.run_until_cancelled(sleep(RECONNECT_PAUSE)).await.is_none() {
                    break;
                }
            }
        };
        let give_up = async {
            self.stop.cancelled().await;
            sleep(CLOSE_TIMEOUT).await;
        };
        tokio::select! {
            () = serve => {}
            () = give_up => {}
            () = self.notice_silence() => {}
        }
        self.shared.step_down();
    }

    /// Serves until the connection fails or the store closes.
    async fn serve(&self, requests: &mut mpsc::Receiver<Request>) -> Result<(), PostgresError> {
        let mut session = Box::pin(self.connect()).await?;
        Box::pin(session.verify_history()).await?;
        loop {
            let first = tokio::select! {
                biased;
                () = self.stop.cancelled() => break,
                // The heartbeat also finds changes whose notification was lost.
                () = sleep_until(session.next_heartbeat) => None,
                Some(request) = requests.recv() => Some(request),
                () = session.tables.connection.wake.notified() => None,
            };
            match Box::pin(serve_group(&mut session, first, requests)).await {
                // The session is kept, to see when Kuma's lease expires.
                Err(error @ PostgresError::UsedByKuma(_)) => self.report(&error, requests),
                result => result?,
            }
        }
        self.shared.step_down();
        session.tables.release_lease(&self.own).await
    }

    async fn connect(&self) -> Result<Session<'_>, PostgresError> {
        let connection = Connection::open(&self.settings, TargetSessionAttrs::ReadWrite).await?;
        // Later, missing tables mean that a restore is in progress.
        if self.shared.feed.snapshot().revision().0 == 0 {
            schema::extend(&connection, &self.settings).await?;
        }
        if connection.row("SHOW fsync").await?.try_get::<_, &str>(0)? == "off" {
            tracing::warn!("PostgreSQL runs with fsync=off: acknowledged writes are lost if its machine loses power");
        }
        Ok(Session {
            tables: Tables::prepare(connection).await?,
            shared: &self.shared,
            own: &self.own,
            adopt: &self.adopt,
            observer: LeaseObserver::default(),
            next_heartbeat: Instant::now(),
        })
    }

    fn report(&self, error: &PostgresError, requests: &mut mpsc::Receiver<Request>) {
        self.shared.step_down();
        let down = Link::Down(error.clone());
        if self.shared.health.send_if_modified(|health| std::mem::replace(&mut health.link, down.clone()) != down) {
            tracing::warn!(database = %self.settings, %error, "cannot use the database (store.postgres)");
        }
        while let Ok(request) = requests.try_recv() {
            request.fail(error);
        }
    }

    /// Never returns. Each answer of the database updates the health.
    async fn notice_silence(&self) {
        let mut health = self.shared.health.subscribe();
        loop {
            if timeout(SILENCE_MAX, health.changed()).await.is_err() && health.borrow().link == Link::Up {
                self.shared.step_down();
                self.shared.health.send_modify(|health| health.link = Link::Waiting);
            }
        }
    }
}

/// Serves `first` and the requests behind it. Without one, it only catches up.
async fn serve_group(
    session: &mut Session<'_>,
    first: Option<Request>,
    requests: &mut mpsc::Receiver<Request>,
) -> Result<(), PostgresError> {
    let mut writes = Vec::new();
    let mut reads = Vec::new();
    let mut bytes = 0;
    let mut next = first;
    while let Some(request) = next.take() {
        match request {
            Request::Read(reply) => reads.push(reply),
            Request::Write(write) => {
                bytes += write.bytes;
                writes.push(write);
            }
        }
        if writes.len() + reads.len() < GROUP_LEN_MAX && bytes < GROUP_BYTES_MAX {
            next = requests.try_recv().ok();
        }
    }
    let needs_refresh = writes.is_empty() || !reads.is_empty();
    let mut result = if writes.is_empty() { Ok(()) } else { Box::pin(session.write(writes)).await };
    if needs_refresh && result.is_ok() {
        result = Box::pin(session.refresh()).await;
    }
    for reply in reads {
        match &result {
            Ok(()) => drop(reply.send(Ok(session.shared.feed.snapshot()))),
            Err(error) => Request::Read(reply).fail(error),
        }
    }
    result
}
