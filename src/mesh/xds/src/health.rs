//! Health discovery (HDS). `checks` decides which health checks Envoy runs on its workload and on itself, and `reports` how their
//! results change the Dataplane.

mod checks;
mod reports;
#[cfg(test)]
mod tests;

pub use checks::{HealthSettings, has_probes, pending_probes, specifier, specify_start};
pub use reports::{after_report, brought, only_becomes_ready, stopping, without_health};
