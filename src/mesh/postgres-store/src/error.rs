//! Why the database cannot be used.

use std::error::Error;
use std::io;

use tokio_postgres::error::{Severity, SqlState};

/// Why the database cannot be used. No message contains the password or the content of a row.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PostgresError {
    /// The connection failed or timed out. The server may have run the last statement.
    #[error("{0}")]
    Connection(String),
    /// The server has rolled back the transaction, for example because its disk is full.
    #[error("{0}")]
    Failed(String),
    /// The server has rolled back the transaction, because it cannot store a value.
    #[error("PostgreSQL cannot store it: {0}")]
    InvalidData(String),
    /// The settings or the database are wrong. Waiting does not help.
    #[error("{0}")]
    Setup(String),
    /// An instance of Kuma with this id holds the leader lock.
    #[error("Kuma runs on this database (instance {0}): stop all of its instances")]
    UsedByKuma(String),
}

impl PostgresError {
    /// A text for clients, who may be anonymous. It names no role, file or secret.
    pub(crate) fn summary(&self) -> String {
        match self {
            Self::Setup(_) => "cannot use PostgreSQL: the log of the control plane says why".to_owned(),
            other => format!("cannot use PostgreSQL: {other}"),
        }
    }
}

impl From<tokio_postgres::Error> for PostgresError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(answer) = error.as_db_error() else {
            let text = error.source().map_or_else(|| error.to_string(), |source| format!("{error}: {source}"));
            let cause = error.source().and_then(|source| source.downcast_ref::<io::Error>()).map(io::Error::kind);
            // This is how rustls reports a failed handshake.
            return match cause {
                Some(io::ErrorKind::InvalidData) => Self::Setup(format!(
                    "{text}: the server needs TLS 1.2 or later, and a certificate of X.509 version 3 that \
                     store.postgres.tls accepts; the mode disable connects without TLS"
                )),
                _ => Self::Connection(text),
            };
        };
        // Without the detail, which quotes rows.
        let text = answer.message().to_owned();
        match answer.code().code().get(..2).unwrap_or_default() {
            "28" => Self::Setup(format!("{text} (store.postgres.user, password and tls)")),
            "3D" => Self::Setup(format!("{text}: create it, or change store.postgres.dbName")),
            _ if *answer.code() == SqlState::INSUFFICIENT_PRIVILEGE => {
                Self::Setup(format!("{text}: make store.postgres.user the owner of the database and its tables"))
            }
            _ if [SqlState::DUPLICATE_PSTATEMENT, SqlState::INVALID_SQL_STATEMENT_NAME].contains(answer.code()) => {
                Self::Setup(format!(
                    "{text}: a pooler such as PgBouncer is in transaction mode; set it to session mode"
                ))
            }
            _ if answer.parsed_severity() != Some(Severity::Error) => Self::Connection(text),
            "22" | "23" | "54" => Self::InvalidData(text),
            "42" => Self::Setup(format!("{text}: the database does not have Kuma's schema (store.postgres.dbName)")),
            _ => Self::Failed(text),
        }
    }
}

impl From<serde_json::Error> for PostgresError {
    fn from(error: serde_json::Error) -> Self {
        Self::Failed(format!("could not encode a change: {error}"))
    }
}
