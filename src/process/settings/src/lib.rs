//! The settings of control planes: their names, variables and defaults, and how files and the environment change them.
//!
//! Each setting is a typed constant in [`keys`], declared in `table/`: `tree.get(keys::RAFT_NON_VOTING)` is a `bool`. Components
//! convert the tree to their own structs, and take their `Default` from [`SettingsTree::defaults`].
//!
//! - `table` declares every setting with its path, environment variable and default. `setting` has the types of settings.
//! - `load` reads the configuration `file` and the environment into a `tree`, the effective configuration as one JSON document.
//! - `derived` computes the values that depend on several settings.
//! - `warnings` and `error` report settings that are unknown, removed, without effect or invalid.
//! - `reference` generates the reference pages.

mod derived;
mod error;
mod file;
pub mod keys;
mod load;
#[cfg(test)]
mod reference;
mod setting;
mod table;
mod tree;
mod warnings;

pub use error::SettingsError;
pub use load::load;
pub use setting::{Setting, SettingValue, StringMap, Strings, Structs};
pub use tree::SettingsTree;
pub use warnings::{has_effect, unknown_variables};
