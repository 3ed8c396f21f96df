//! The checks of `kumactl check` that read the state of control planes, proxies and resources.
//!
//! The module `check` of the crate `diagnostics` lists all checks, including those of traffic. Their codes and remedies are in
//! the module `checks` of `api-types`.

mod control_planes;
mod item;
pub(crate) mod proxies;
mod run;
#[cfg(test)]
mod tests;
pub(crate) mod versions;
