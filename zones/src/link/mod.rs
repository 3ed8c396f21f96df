//! The link: this project's own protocol between a zone and its global control plane. The messages are defined in
//! `zone_link.proto` of the crate `wire`.
//!
//! Each side sends the changes of its own store (`outbox`). The other side commits these changes (`inbox`) together with the
//! position that it has reached in the sender's change feed (`position`). An interrupted link therefore resumes exactly where it
//! stopped, unless the sender's store was rolled back. Copies that differ from the sender's version for any other reason are
//! found and repaired by `digest`.

mod digest;
mod inbox;
mod message;
mod other_global;
mod outbox;
mod position;
mod proposed_copies;
mod quota;
mod receiver;
mod refused_resource;
mod sender;
mod sent_revisions;
mod stored_name;
mod token_guards;

pub(crate) use inbox::KindChanges;
pub use inbox::{Inbox, InboxError};
pub(crate) use message::{RESOURCE_BYTES_MAX, ReceivedResource, UnreadableResource, id, read_json};
pub(crate) use other_global::until_global_is_confirmed;
pub use other_global::{ConfirmGlobalError, confirm_global};
#[cfg(test)]
pub(crate) use outbox::DIGEST_INTERVAL;
pub use outbox::Outbox;
pub(crate) use outbox::ResyncRequests;
pub(crate) use position::{Caller, is_same_store};
pub use position::{Position, PositionError, refused_by_zone, store_id};
pub use proposed_copies::ProposedCopies;
pub use receiver::Receiver;
pub use refused_resource::RefusedResource;
pub use sender::Sender;
pub(crate) use sent_revisions::{Concern, SentRevisions};
pub(crate) use stored_name::sent_id;

#[cfg(test)]
mod tests;
