//! The client side, which runs in a zone. The zone's leader stays connected to the global control plane.
//!
//! `global_connection` is the loop that reconnects. It tries `link_session` first, and `kds_session` if the server runs Kuma.
//! `replies` answers the questions of the global control plane, and `reports` tells it which revision the proxies run.

mod answers;
mod dial;
mod former_global;
mod global_ca;
mod global_connection;
mod kds_session;
mod link_session;
mod membership;
mod replies;
mod reports;
mod settings;
mod unencrypted;

pub use answers::{LinkQuestion, ZoneAnswerError, ZoneAnswers, ZoneFacts};
pub use credential_files::CredentialFile;
pub use dial::grpc_channel;
pub use former_global::forget_global;
pub use global_connection::{GlobalStatus, run};
pub use membership::{JoinedZone, ZoneMembership};
pub use settings::{GlobalTrust, ZoneSettings, ZoneToken};
