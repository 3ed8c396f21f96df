//! The router, its layers, and the table of all paths.

mod cors;
mod endpoints;
mod kuma_paths;
pub(crate) mod router;
#[cfg(test)]
mod tests;
