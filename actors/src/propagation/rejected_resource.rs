//! A rejected resource and its causes.

use std::sync::Arc;

use model::Key;
use xds::session::Rejection;

/// A resource that a proxy rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedResource {
    /// The resource, with the proxy's error message.
    pub rejection: Rejection,
    /// The policies and other stored resources that caused the rejection, sorted. Empty if no cause was found, or the diagnosis
    /// has not finished yet.
    pub causes: Arc<[Key]>,
}
