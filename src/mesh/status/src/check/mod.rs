//! `GET /check`: everything that is wrong, with remedies.

mod control_planes;
mod item;
pub(crate) mod proxies;
pub(crate) mod route;
#[cfg(test)]
mod tests;
