//! Response formats and errors.

pub(crate) mod errors;
pub(crate) mod gzip;
pub(crate) mod joining;
pub(crate) mod json;
mod oidc;
pub(crate) mod text;
pub(crate) mod write_result;
