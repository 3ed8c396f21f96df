//! A store on PostgreSQL, in the tables of Kuma 3.0.
//!
//! Each replica has all resources in memory, and one connection. To write, it locks the only row of `store_head`, catches up,
//! runs `State::apply`, and stores the changed rows and an entry of `store_log` in one SQL transaction. Other replicas read the
//! log, so all have the same revisions. A notification only wakes them: losing one causes no gap.
//!
//! The log cannot be trusted after another program has written to the table, or after the server was restarted, replaced or
//! restored. The first replica that notices *resets* it: it skips to an unused revision, and all replicas read the table again.
//! A machine that resumes from a snapshot shows none of these signs, so each new connection also compares the table with the memory.
//!
//! Any entry of the log may be deleted: a replica that still needs it reads the whole table instead. That is how the log forgets
//! the value of a secret that was replaced or deleted.
//!
//! - `store` implements the `Store` trait, and passes requests through `shared` to the background task in `worker`.
//! - `session` is the work on one connection: following the log, holding the leader's lease, and committing.
//! - `head` and `mirror` have the logic without I/O: the row that orders all writes, and the copy of the table in memory.
//! - `tables` has the SQL statements, `row` converts resources to rows, and `schema` creates and checks the tables.
//! - `format` is the version of what this store adds to Kuma's rows.
//! - `connection` adds timeouts to all requests, and `settings` reads the section `store.postgres`.
//! - `import` fills a database that has never been used.

mod connection;
mod error;
mod format;
mod head;
mod import;
mod mirror;
mod row;
mod schema;
mod session;
mod settings;
mod shared;
mod store;
mod tables;
mod worker;

pub use crate::error::PostgresError;
pub use crate::import::import;
pub use crate::row::{ResourceRow, read_rows};
pub use crate::schema::migrate;
pub use crate::settings::{PostgresPassword, PostgresSettings, PostgresTls};
pub use crate::shared::AdoptionStep;
pub use crate::store::PostgresStore;
