//! The admission webhooks of Kubernetes: the API server asks them before it stores an object.
//!
//! [`kubernetes`] decides. This crate reads what a decision needs to know of the cluster, and serves the answers over
//! HTTPS. Where nobody gives it a certificate, it keeps one in a Secret.

mod api_server;
mod author_rights;
mod body;
mod certificate;
mod cluster;
mod control_plane;
mod endpoints;
mod facts;
mod injection;
mod server;
mod settings;
mod webhook;

pub use certificate::{CertificateKeeper, CertificateSettings, KeeperError};
pub use cluster::{ClusterReadError, ClusterReader, DataplaneMeshes, ObjectType, types};
pub use control_plane::{ControlPlaneWebhooks, WebhookStartError, server_address};
pub use endpoints::router;
pub use server::{BindError, WebhookServer};
pub use webhook::{ReplicaSupport, ReplicaSupportSlot, ReviewObserver, Webhook, WebhookSettings, Webhooks};
