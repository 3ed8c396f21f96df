//! Questions to the other replicas and to zones. [`crate::PeerClient`] has the methods that ask them.

pub(crate) mod dispatch;
pub(crate) mod filter;
pub(crate) mod peers;
pub(crate) mod question;
pub(crate) mod timeout;
pub(crate) mod wire;
pub(crate) mod zone_link;
pub(crate) mod zone_questions;
