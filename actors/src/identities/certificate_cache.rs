//! Keeps certificates for proxies that reconnect, and forgets those of proxies that are gone.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::credentials::TokenHash;

/// A cache with fewer certificates is never swept.
const SWEEP_LEN_MIN: usize = 256;

/// Certificates, each with the hash of the token for which it was issued. The actor of a connected proxy has a reference to its own.
///
/// Only a new proxy causes a sweep, so proxies that all reconnect at once find their certificates.
#[derive(Debug)]
pub(super) struct CertificateCache<K, T> {
    entries: BTreeMap<K, (TokenHash, Arc<T>)>,
    /// The number of certificates in use at the last sweep.
    used_len: usize,
}

impl<K, T> Default for CertificateCache<K, T> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), used_len: 0 }
    }
}

impl<K: Ord, T> CertificateCache<K, T> {
    pub(super) fn get(&self, key: &K) -> Option<(TokenHash, Arc<T>)> {
        self.entries.get(key).cloned()
    }

    /// Forgets the unused certificates whenever the cache has doubled.
    pub(super) fn insert(&mut self, key: K, token: TokenHash, certificate: &Arc<T>) {
        if self.entries.len() >= SWEEP_LEN_MIN.max(2 * self.used_len) && !self.entries.contains_key(&key) {
            self.entries.retain(|_, (_, kept)| Arc::strong_count(kept) > 1);
            self.used_len = self.entries.len();
        }
        self.entries.insert(key, (token, Arc::clone(certificate)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxies_that_come_and_go_leave_the_cache_small_and_the_others_in_it() {
        let mut cache = CertificateCache::default();
        let connected = Arc::new(());
        cache.insert(0, TokenHash::default(), &connected);
        for name in 1..10_000 {
            cache.insert(name, TokenHash::default(), &Arc::new(()));
            assert!(cache.entries.len() <= SWEEP_LEN_MIN && cache.get(&0).is_some());
        }
    }
}
