//! `kuma-dp join`, `leave`, `drain` and `undrain`.

mod drain;
mod join;
mod kept_flags;
mod leave;
mod preflight;
mod report;
mod requests;

pub use drain::{drain, undrain};
pub use join::{join, print_join_plan};
pub use leave::leave;
