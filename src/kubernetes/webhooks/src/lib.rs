//! Serves the admission webhooks, which the Kubernetes API server calls before it stores an object. They inject sidecars into
//! Pods, and complete and validate Kuma's resources.
//!
//! The pure functions of the crate `kubernetes-convert` make the decisions. This crate reads their input from the cluster,
//! and serves the responses over HTTPS.
//!
//! - `server` is the HTTPS server, `endpoints` handles the admission reviews, and `body` limits their size and duration.
//! - `webhook` lists the webhooks and what each does with a request. `injection` handles new Pods.
//! - `cluster` defines what the webhooks read from the cluster, and `api_server` reads it. `facts` collects only the parts
//!   that one review needs.
//! - `author_rights` checks that the author of a resource has the permissions that the control plane would use on their
//!   behalf.
//! - `certificate` keeps and renews the server's certificate in a Secret, if none is configured.
//! - `settings` and `control_plane` set up the webhooks from the settings of a control plane.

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
