//! The server side of the web interface: its files, its settings, single sign-on, and the permissions of its user.

pub(crate) mod access;
pub(crate) mod files;
pub(crate) mod page;
pub(crate) mod sign_in;
