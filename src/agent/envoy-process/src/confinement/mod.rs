//! Keeps Envoy away from the credentials and the cache of kuma-dp, with Landlock. Policies choose the files that Envoy writes,
//! and can run code in it.
//!
//! ```text
//! setup --ConfinementFlags--> kuma-dp exec-envoy: allow_list --> ruleset --> Envoy
//!   '--> log_files <-- log_paths <-- the responses of ADS
//! ```
//!
//! Landlock cannot deny a file: it allows existing files, and directories with all that is below them. So Envoy gets everything
//! beside the way to a protected file, and cannot create files in the directories on that way, such as `/tmp` in a Pod.
//! kuma-dp writes the logs that policies put there.

mod allow_list;
mod flags;
mod log_files;
mod log_paths;
pub(crate) mod ruleset;
mod setup;

pub use allow_list::ResolvedPath;
pub use flags::ConfinementFlags;
pub use log_files::LogFiles;
pub use ruleset::probe_landlock;
pub use setup::{Confinement, ProtectedFiles};
