//! Whether resources are in effect: on proxies, replicas and zones.

pub(crate) mod faults;
pub(crate) mod findings;
pub(crate) mod impact;
pub(crate) mod propagation;
pub(crate) mod unreachable;
pub(crate) mod verdict;
pub(crate) mod zones;
