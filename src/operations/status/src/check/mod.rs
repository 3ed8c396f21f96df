//! The checks of `kumactl check` that read the state of control planes, proxies and resources. Each file has its codes, the
//! function that finds them, and its tests; `run` calls these functions.
//!
//! The module `check` of the crate `diagnostics` lists all checks, including those of traffic.

mod connections;
pub(crate) mod proxies;
mod replicas;
mod resources;
mod run;
#[cfg(test)]
mod tests;
mod unreachable;
pub(crate) mod versions;
