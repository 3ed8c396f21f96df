//! The operator's commands: change members, rotate secrets and the CA, back up, and restore.

mod backup;
pub(crate) mod backup_file;
pub(crate) mod ca_rotation;
pub(crate) mod membership_change;
pub(crate) mod offline_recovery;
mod quorum_check;
pub(crate) mod restore;
pub(crate) mod secret_rotation;
