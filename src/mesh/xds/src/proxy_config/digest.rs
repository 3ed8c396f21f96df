//! Keys of the caches that proxies share. Proxies and namespaces choose parts of the input. With a collision they would get
//! the configuration of others, or give them their own, so the hash must be a cryptographic one.

use std::hash::{Hash, Hasher};

/// A hash of all inputs of a cached value: 128 bits of BLAKE3. It is valid only within one process.
/// SHA-256 takes five times as long on processors without instructions for it.
pub(crate) type InputsHash = u128;

/// The hash of a value.
pub(crate) fn digest(value: impl Hash) -> InputsHash {
    let mut hasher = InputsHasher::default();
    value.hash(&mut hasher);
    hasher.digest()
}

/// Computes an [`InputsHash`] step by step.
#[derive(Clone, Default)]
pub(crate) struct InputsHasher(blake3::Hasher);

impl InputsHasher {
    pub(crate) fn digest(self) -> InputsHash {
        self.0.finalize().as_bytes().first_chunk().copied().map_or(0, u128::from_be_bytes)
    }
}

impl Hasher for InputsHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// The first 64 bits. They are too few for the key of a shared cache.
    fn finish(&self) -> u64 {
        (self.clone().digest() >> 64) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_shared_caches_cannot_be_forged() {
        // BLAKE3 of "abc".
        assert_eq!(digest((b'a', b'b', b'c')), 0x6437_b3ac_3846_5133_ffb6_3b75_273a_8db5);
    }
}
