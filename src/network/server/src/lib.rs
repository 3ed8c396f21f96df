//! What every server needs: HTTP, certificates that are reloaded from files, and limits for clients.

pub mod http;
pub mod interfaces;
pub mod limits;
pub mod measure;
pub mod tls_files;
