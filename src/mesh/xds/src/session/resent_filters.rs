//! Finds the filters that the proxy may have rejected before. `split/resend.rs` says why they must differ.

use std::sync::Arc;

use super::Session;
use super::known_versions::ProxyHas;
use crate::proxy_config::{ContentHash, ResourceType, VersionedResource};
use crate::split::make_distinct;

impl Session {
    /// A session before the first message. `seed` must differ from that of the previous stream of the proxy.
    pub fn with_seed(seed: u64) -> Self {
        Self { seed, ..Self::new() }
    }

    /// `filters` are those of the last response. They keep their versions.
    pub(super) fn distinguish_resent_filters(&mut self, filters: &mut [VersionedResource]) {
        let attempt = ContentHash(self.seed).mix(ContentHash(self.last_nonce));
        // A proxy does not report what it rejected on an earlier stream.
        let is_catching_up = self.is_resumed && self.answered().is_none();
        let Some(sent) = self.type_state(ResourceType::ExtensionConfig).in_flight().last_mut() else { return };
        for (filter, change) in filters.iter_mut().zip(&sent.changes) {
            if (is_catching_up || change.before == ProxyHas::UnknownVersion)
                && let Some(distinct) = make_distinct(&filter.resource, attempt)
            {
                filter.resource = Arc::new(distinct);
            }
        }
    }
}
