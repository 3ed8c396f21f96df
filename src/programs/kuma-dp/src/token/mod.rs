//! The dataplane token: its file, and how it is kept off the command line.

pub(crate) mod command_line;
mod file;

pub(crate) use file::TokenFile;
