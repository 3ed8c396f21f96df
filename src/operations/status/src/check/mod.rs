//! Everything that is wrong, by code and with remedies.

mod control_planes;
mod item;
pub(crate) mod proxies;
mod run;
#[cfg(test)]
mod tests;
pub(crate) mod versions;
