//! The zone ingress and the zone egress: listeners that traffic between zones passes.

pub mod egress;
pub mod ingress;
pub mod listener;
