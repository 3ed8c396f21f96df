//! Tests of all kinds: canonical forms and faults.

mod canonical;
mod envoy_faults;
mod faults;
mod policy_faults;
