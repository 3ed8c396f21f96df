//! Tests of all kinds: canonical forms and violations.

mod canonical;
mod envoy_violations;
mod policy_violations;
mod violations;
