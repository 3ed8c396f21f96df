//! Decides which resources a global control plane and its zones send to each other, and how they are rewritten on the way.
//!
//! The functions in this module are pure, and both sync protocols use them: this project's own zone link and Kuma's KDS. The
//! rules mirror the filters, mappers and prefilters that Kuma applies on the global side and on the zone side.

mod copy_name;
mod direction;
mod gateways;
mod identities;
mod origin;
mod private;
mod producer_policy;
mod receive;
mod request_rules;
mod resource_copy;
mod secrets;
mod to_global;
mod to_zone;

pub use copy_name::{BadCopyName, check_other_meshes, names_before_copy};
pub use direction::{Direction, flows, kinds};
pub use identities::check_identities;
pub(crate) use origin::is_of_global;
pub use origin::zone_of;
pub use private::is_private;
pub use receive::{Refused, from_global, from_zone, is_governed_by_global, is_governed_by_zone, looks_like_zone};
pub(crate) use request_rules::explain_unsupported;
pub use resource_copy::ResourceCopy;
pub use secrets::SecretReferences;
pub(crate) use secrets::is_secret;
pub use to_global::{ZoneIdentity, name_at_global, to_global};
pub(crate) use to_zone::name_in_zone;
pub use to_zone::{SigningKeys, ZonePeer, copy_staged_policies, to_zone};

#[cfg(test)]
mod tests;
