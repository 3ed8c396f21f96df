//! The credentials of a group: its certificate authority (CA), its join token, and the sealing keys that encrypt stored
//! secrets.

pub(crate) mod ca;
pub(crate) mod credentials;
pub(crate) mod join_token;
pub(crate) mod key_check;
pub(crate) mod key_file;
pub(crate) mod pki_file;
pub(crate) mod tls;
pub(crate) mod trust;
pub(crate) mod trust_state;
