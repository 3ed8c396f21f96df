//! The version of the JSON in the column `store_meta` and in the entries of `store_log`.
//!
//! A new field that readers may ignore needs no new version. Write a new version only when all replicas can read it.

use serde::{Deserialize, Serialize};

use crate::error::PostgresError;

/// The field `format`. Release 0.3 neither writes nor reads it; its data has the first format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct FormatVersion(u64);

impl FormatVersion {
    const FIRST: Self = Self(1);
    /// The one that this release writes, and the newest that it reads.
    pub(crate) const CURRENT: Self = Self::FIRST;
}

impl Default for FormatVersion {
    fn default() -> Self {
        Self::FIRST
    }
}

/// What all versions have in common.
#[derive(Deserialize)]
struct Versioned {
    format: FormatVersion,
}

/// Refuses JSON of a newer format. `place` names its column or table.
pub(crate) fn check_format(json: &str, place: &str) -> Result<(), PostgresError> {
    match serde_json::from_str(json) {
        Ok(Versioned { format }) if format > FormatVersion::CURRENT => Err(PostgresError::Setup(format!(
            "{place} was written by a newer version (format {}, this one reads up to {}): upgrade this control plane, or \
             restore a dump from before the upgrade",
            format.0,
            FormatVersion::CURRENT.0
        ))),
        Ok(_) | Err(_) => Ok(()),
    }
}
