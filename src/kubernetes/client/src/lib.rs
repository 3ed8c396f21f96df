//! A client for the Kubernetes API server. It sends requests, and follows collections of objects with watches.
//!
//! Objects are handled as JSON. This crate does not interpret them; its users do.
//!
//! - `connection` holds the connection that all requests and watches share. `dialer` opens it, and `server_verifier` verifies the
//!   server's certificate.
//! - `api` sends requests, `error` says why one failed, and `retries` decides when one is repeated.
//! - `collection` describes the objects of one kind. `watcher` lists them, and then reports every change.
//! - `json_parts` splits a JSON text without parsing it. `lenient` parses objects so that an invalid one does not hide the
//!   others.
//! - `outage` tracks whether the API server and each watch are working, and logs an outage once.
//! - `port_forward` connects to the port of a Pod through the API server.

mod api;
mod client_certificate;
mod collection;
mod connection;
mod dialer;
mod error;
mod json_parts;
mod lenient;
mod outage;
mod port_forward;
mod retries;
mod server_verifier;
mod watcher;

pub use api::KubernetesApi;
pub use collection::{Collection, ObjectList, is_object_name};
pub use connection::{ConnectError, connect};
pub use error::ApiError;
pub use kube::core::Status;
pub use lenient::SmallObject;
pub use port_forward::{PortForwarder, current_context};
pub use retries::API_BACKOFF;
pub use watcher::{WatchEvent, Watched, Watcher};
