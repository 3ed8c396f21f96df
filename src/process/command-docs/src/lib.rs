//! The documentation of a command line, from its clap definition and a file of examples: `--help`, shell completion, man
//! pages, and the reference page of the manual.

mod commands;
mod examples;
mod groups;
mod markdown;
mod tree;

pub use commands::DocsCommand;
pub use examples::{Documented, problems};
pub use markdown::reference_page;
