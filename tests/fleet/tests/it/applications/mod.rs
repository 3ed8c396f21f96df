//! Without a policy, real programs behave behind sidecars as they do without them (`docs/concepts/sidecar.md`).

mod calls;
mod changes;
pub(crate) mod connections;
mod failures;
mod policy_samples;
mod servers;
mod soak;
mod upgrade;
