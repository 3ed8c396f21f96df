//! The client side, which runs in a zone. The zone's leader stays connected to the global control plane.
//!
//! `global_connection` is the reconnect loop. The loop tries `link_session` first, and falls back to `kds_session` if the server
//! runs Kuma. `replies` answers requests from the global control plane, and `reports` tells the global control plane which
//! revision the zone's proxies run.

mod answers;
mod dial;
mod error;
mod global_ca;
mod global_connection;
mod kds_session;
mod link_session;
mod membership;
mod previous_global;
mod replies;
mod reports;
mod settings;
mod status;
mod unencrypted;

pub use answers::{DispatchError, LinkQuestion, ZoneAnswerError, ZoneAnswers, ZoneFacts};
pub use credential_files::CredentialFile;
pub use dial::grpc_channel;
pub use global_connection::run;
pub use membership::{JoinedZone, ZoneMembership};
pub use previous_global::forget_global;
pub use settings::{GlobalTrust, ZoneSettings, ZoneToken};
pub use status::GlobalStatus;
