//! The REST API of the control plane. It is compatible with Kuma's paths, bodies and status codes, and adds endpoints of its
//! own.
//!
//! [`router`] is the whole API as one service. The binary adds listeners and TLS, and passes in what the API needs as
//! [`ApiState`]. This crate only serves HTTP: the crates `status`, `diagnostics`, `history` and `join-server` compute the answers, and
//! their errors become status codes here.
//!
//! | directory or module | what it contains |
//! |---|---|
//! | `server` | the router and its layers, and the table of all paths in `endpoints.rs` |
//! | `request` | routes and their permissions; the input of handlers: user, parameters, filters, pages, body; the audit log |
//! | `response` | JSON, and conversion of errors to HTTP responses |
//! | `state` | what all requests share: services, queues and the limits of streams |
//! | `openapi` | the OpenAPI document, from the descriptions of routes and the schemas of kinds |
//! | `resources` | read, list, write and delete resources |
//! | `writes` | several writes at once: `/preview`, `/apply`, and the control of rollouts; draining an instance |
//! | `streams` | watches of lists, and the live stream of the web interface |
//! | `status` | `/faults`, `/propagation`, `/check`, `/replicas`, `_identity` and `/zones/_vitals` |
//! | `inspect` | policies, rules, configuration and admin pages of a proxy; insights |
//! | `inventory` | services and proxies with their health, who may call a service, and the search |
//! | `explain`, `traffic`, `history` | `_explain`, `_traffic` and `/history` |
//! | `editing` | the states of policies, and the manifests and schemas for an editor |
//! | `admin` | `/raft`, and the rotation of the CAs of meshes and of the control plane |
//! | `tokens`, `joining` | tokens, their revocation, and the paths under `/join` on the ports for proxies and zones |
//! | `users` | revokes users, and lets them in again |
//! | `web` | the files of the web interface, single sign-on, and the permissions of its user |
//! | `permissions` | the rights of a user, and the reason for a decision |
//! | `meta` | the identity of the control plane, its settings, and the kinds that it serves |

mod admin;
mod cluster_id;
mod editing;
mod explain;
mod history;
mod inspect;
mod inventory;
pub mod joining;
mod kinds;
mod local_token;
mod meta;
mod openapi;
mod permissions;
mod request;
mod resources;
mod response;
mod server;
mod settings;
mod state;
mod status;
mod streams;
mod tokens;
mod traffic;
mod users;
mod web;
mod writes;

pub use ::server::http::Connection;
pub use local_token::LocalToken;
pub use request::auth::{administrators_only, dataplane_readers_only, find_permissions};
pub use server::router::router;
pub use settings::{GuiSettings, Settings, ValidityLimit};
pub use state::ApiState;
pub use state::preview::{ObjectAdmission, ObjectRefusal, PreviewSettings};
