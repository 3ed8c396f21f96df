//! Generates the documentation of a command line program from its clap definition and a file of examples: `--help`, shell
//! completion, man pages, and the reference page in the manual.
//!
//! - `tree` lists the commands and arguments that users see.
//! - `examples` adds the examples to the help of each command, and checks them.
//! - `groups` groups the commands in the help by task.
//! - `commands` implements the commands `completion` and `man-pages`.
//! - `markdown` writes the reference page.

mod commands;
mod examples;
mod groups;
mod markdown;
mod tree;

pub use commands::DocsCommand;
pub use examples::{Documented, problems};
pub use markdown::reference_page;
