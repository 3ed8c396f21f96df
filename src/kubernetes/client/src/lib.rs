//! The API server of Kubernetes: requests, and collections that are followed by watches.
//!
//! Objects are JSON. What they mean is not known here.

mod api;
mod collection;
mod connection;
mod json_parts;
mod lenient;
mod outage;
mod port_forward;
mod retries;
mod server_verifier;
mod watcher;

pub use api::{ApiError, KubernetesApi};
pub use collection::{Collection, ObjectList, is_object_name};
pub use connection::{ConnectError, connect};
pub use kube::core::Status;
pub use lenient::SmallObject;
pub use port_forward::{PortForwarder, current_context};
pub use retries::API_BACKOFF;
pub use watcher::{WatchEvent, Watched, Watcher};
