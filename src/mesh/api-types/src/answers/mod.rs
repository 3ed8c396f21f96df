//! Computed answers: explanations, previews, traffic, and the lists of services, proxies and policies.

pub(crate) mod access;
pub(crate) mod drain;
pub(crate) mod effect;
pub(crate) mod excerpt;
pub(crate) mod explain;
pub(crate) mod gateways;
pub(crate) mod inventory;
pub(crate) mod neighbors;
pub(crate) mod observed;
pub(crate) mod policies;
pub(crate) mod preview;
pub(crate) mod search;
pub(crate) mod traffic;
