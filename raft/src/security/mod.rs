//! Certificate authority, join token and sealing keys.

pub(crate) mod ca;
pub(crate) mod join_token;
pub(crate) mod key_file;
pub(crate) mod tls;
pub(crate) mod trust;
pub(crate) mod trust_state;
