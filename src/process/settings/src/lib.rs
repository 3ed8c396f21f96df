//! The settings of control planes: their names, variables and defaults, and how files and the environment change them.
//!
//! What a setting means is not known here.

mod error;
mod load;
#[cfg(test)]
mod reference;
mod table;
mod tree;
mod warnings;

pub use error::SettingsError;
pub use load::load;
pub use tree::SettingsTree;
pub use warnings::{has_effect, unknown_variables};
