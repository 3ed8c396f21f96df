//! A connection on which no request waits forever.

use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_postgres::config::{SslMode, TargetSessionAttrs};
use tokio_postgres::types::ToSql;
use tokio_postgres::{AsyncMessage, Client, Config, Row, Statement, ToStatement};
use tokio_util::task::AbortOnDropHandle;

use crate::error::PostgresError;
use crate::settings::{PostgresSettings, PostgresTls};

/// The longest wait for an answer or its next row. After it, the caller drops the connection, which may be a black hole.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The server ends the transaction of a frozen or unreachable replica before the others give up waiting for its lock.
/// A stronger `synchronous_commit` is kept.
const SESSION: &str = "
    SET idle_in_transaction_session_timeout = '5s'; SET lock_timeout = '8s';
    SET tcp_keepalives_idle = 3; SET tcp_keepalives_interval = 1; SET tcp_keepalives_count = 3; SET tcp_user_timeout = '6s';
    SET default_transaction_isolation = 'read committed'; SET jit = off;
    SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') = 'off'";

/// One connection. Dropping it rolls back its transaction.
///
/// Requests that are polled together are sent without waiting for answers, in the order of their first poll.
pub(crate) struct Connection {
    client: Client,
    /// Notified when another session has sent a notification, and when the connection ends.
    pub(crate) wake: Arc<Notify>,
    _driver: AbortOnDropHandle<()>,
}

impl Connection {
    /// Connects to the first host that is of the wanted kind.
    pub(crate) async fn open(settings: &PostgresSettings, wanted: TargetSessionAttrs) -> Result<Self, PostgresError> {
        let mut failure = None;
        for host in &settings.hosts {
            let opened = timeout(settings.connect_timeout, Box::pin(Self::to_host(settings, host, wanted))).await;
            match opened.unwrap_or_else(|_| Err(no_answer(settings.connect_timeout))) {
                Ok(connection) => return Ok(connection),
                // A host that is down must not hide a wrong password.
                Err(_) if matches!(failure, Some(PostgresError::Setup(_))) => {}
                Err(error) => failure = Some(error),
            }
        }
        Err(failure.unwrap_or_else(|| PostgresError::Setup("store.postgres.host is empty".to_owned())))
    }

    async fn to_host(
        settings: &PostgresSettings,
        host: &str,
        wanted: TargetSessionAttrs,
    ) -> Result<Self, PostgresError> {
        let ssl_mode = match settings.tls {
            PostgresTls::Disable => SslMode::Disable,
            PostgresTls::Prefer => SslMode::Prefer,
            PostgresTls::VerifyNone | PostgresTls::VerifyCa(_) | PostgresTls::VerifyFull(_) => SslMode::Require,
        };
        let (client, mut socket) = Config::new()
            .host(host)
            .port(settings.port)
            .user(&settings.user)
            .password(settings.password.read()?)
            .dbname(&settings.database)
            .application_name("kuma-cp")
            .target_session_attrs(wanted)
            .ssl_mode(ssl_mode)
            .connect(settings.tls_connector()?)
            .await?;
        let wake = Arc::new(Notify::new());
        let own_process = Arc::new(std::sync::OnceLock::new());
        let woken = Arc::clone(&wake);
        let own = Arc::clone(&own_process);
        let driver = tokio::spawn(background::named("PostgreSQL connection", async move {
            while let Some(Ok(message)) = std::future::poll_fn(|context| socket.poll_message(context)).await {
                if matches!(message, AsyncMessage::Notification(sent) if own.get() != Some(&sent.process_id())) {
                    woken.notify_one();
                }
            }
            woken.notify_one();
        }));
        let connection = Self { client, wake, _driver: AbortOnDropHandle::new(driver) };
        connection.run(SESSION).await?;
        own_process.set(connection.row("SELECT pg_backend_pid()").await?.try_get::<_, i32>(0)?).ok();
        Ok(connection)
    }

    /// Runs statements without parameters.
    pub(crate) async fn run(&self, sql: &str) -> Result<(), PostgresError> {
        answer(self.client.batch_execute(sql)).await
    }

    pub(crate) async fn prepare(&self, sql: &str) -> Result<Statement, PostgresError> {
        answer(self.client.prepare(sql)).await
    }

    /// The only row of a query.
    pub(crate) async fn row(&self, sql: &str) -> Result<Row, PostgresError> {
        answer(self.client.query_one(sql, &[])).await
    }

    /// Runs one statement. The timeout is for each row, so the result can have any size.
    pub(crate) async fn query(
        &self,
        statement: &(impl ToStatement + Sync + ?Sized),
        parameters: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, PostgresError> {
        let mut stream = Box::pin(answer(self.client.query_raw(statement, parameters.to_vec())).await?);
        let mut rows = Vec::new();
        while let Some(row) = answer(stream.try_next()).await? {
            rows.push(row);
        }
        Ok(rows)
    }
}

async fn answer<T>(request: impl Future<Output = Result<T, tokio_postgres::Error>>) -> Result<T, PostgresError> {
    Ok(timeout(ANSWER_TIMEOUT, request).await.map_err(|_| no_answer(ANSWER_TIMEOUT))??)
}

pub(crate) fn no_answer(waited: Duration) -> PostgresError {
    PostgresError::Connection(format!("no answer for {}s", waited.as_secs()))
}
