//! The template languages that users write: Go's for hostnames and SPIFFE IDs, Mustache for files.

pub mod go_template;
pub mod mustache;
