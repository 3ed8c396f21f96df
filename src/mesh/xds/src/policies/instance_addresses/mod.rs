//! Calls to the addresses of instances with a sidecar: Pods, and the declared ports of machines.
//!
//! The outbound passthrough looks the address up in a [`table`] of SPIFFE IDs. If it is there, one filter chain and one cluster
//! ([`tunnel`]) carry the connection to it in mTLS, and accept only those IDs. The instance serves it with its inbound for
//! that port. A Pod serves its other ports with [`super::Part::OtherPorts`].

pub(crate) mod chain_matcher;
pub(crate) mod table;
pub(crate) mod tunnel;
