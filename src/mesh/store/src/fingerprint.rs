//! Tells the histories of a store apart.
//!
//! A store whose disk is rolled back uses the same revisions and terms again, and cannot notice that. But its new writes have other
//! times. So a reader that outlives the process keeps a fingerprint with its revision, and resumes only if
//! [`State::fingerprint_at`](crate::State::fingerprint_at) gives the same one.

use model::Resource;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A hash of the key, version and modification time of all resources in a state. It is computed and not stored, so it is the same on
/// every replica and after a restart. It does not depend on the content of secrets, and anybody may see it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fingerprint(pub u64);

impl Fingerprint {
    /// Adds a resource, or removes one that was added.
    pub(crate) fn toggle(&mut self, Resource { key, meta, .. }: &Resource) {
        let version = meta.version.to_le_bytes();
        let time = meta.modification_time.as_nanosecond().to_le_bytes();
        let fields: [&[u8]; 5] = [key.kind.name.as_bytes(), key.mesh.as_bytes(), key.name.as_bytes(), &version, &time];
        self.0 ^= fields.iter().fold(0, |seed, field| xxh3_64_with_seed(field, seed));
    }
}
