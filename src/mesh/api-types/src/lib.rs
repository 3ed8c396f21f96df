//! The bodies of the REST API that Kuma does not define. The control plane writes them, and `kumactl` and other control
//! planes read them.
//!
//! A field that the server always writes is required when it is read, so a renamed field is an error and not an empty value.
//! A new field needs `#[serde(default)]`, because older releases do not send it. Documentation comments become the
//! descriptions in the OpenAPI document.
//!
//! | directory | what it contains |
//! |---|---|
//! | `answers` | explanations, previews, live traffic, the search, and the lists of services, proxies and policies |
//! | `checks` | findings and their codes, the body of `GET /check`, and the checks that `kumactl` runs itself |
//! | `control_plane` | the identity of a control plane, its replicas, its Raft group, credentials and the rotation of CAs |
//! | `drain.rs` | the maintenance of an instance, and its open connections |
//! | `history.rs` | the writes of users, and their rollbacks |
//! | `status` | faults, the propagation of a write, recorded findings, zones, and the replicas and zones that did not answer |
//! | `tokens.rs` | join tokens and revocation |
//! | `users.rs` | the tokens that users have issued, and the revocation of users |
//! | `writes.rs` | several writes in one transaction or in stages (`POST /apply`) |

mod answers;
pub mod checks;
mod control_plane;
mod drain;
mod history;
mod status;
mod tokens;
mod users;
mod writes;

pub use answers::access::*;
pub use answers::drain::*;
pub use answers::effect::*;
pub use answers::excerpt::*;
pub use answers::explain::*;
pub use answers::gateways::*;
pub use answers::inventory::*;
pub use answers::neighbors::*;
pub use answers::observed::*;
pub use answers::policies::*;
pub use answers::preview::*;
pub use answers::search::*;
pub use answers::traffic::*;
pub use control_plane::credentials::*;
pub use control_plane::meta::*;
pub use control_plane::permissions::*;
pub use control_plane::raft::*;
pub use control_plane::replicas::*;
pub use control_plane::rotation::*;
pub use drain::*;
pub use history::*;
pub use status::faults::*;
pub use status::findings::*;
pub use status::impact::*;
pub use status::propagation::*;
pub use status::unreachable::*;
pub use status::verdict::*;
pub use status::zones::*;
pub use tokens::*;
pub use users::*;
pub use writes::*;
