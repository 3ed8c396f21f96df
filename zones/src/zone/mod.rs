//! The side of a zone: its leader keeps a connection to the global control plane.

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
