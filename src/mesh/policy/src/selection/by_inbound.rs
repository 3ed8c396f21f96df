//! A map by inbound. Each proxy has a dozen of them, most with one entry, for which a tree would allocate ten times as much.

use std::sync::Arc;

use super::InboundKey;

/// Values in the order of their inbounds. Clones share them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ByInbound<T>(Arc<[(InboundKey, T)]>);

impl<T> ByInbound<T> {
    pub fn get(&self, key: &InboundKey) -> Option<&T> {
        self.0.binary_search_by(|(own, _)| own.cmp(key)).ok().map(|at| &self.0[at].1)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&InboundKey, &T)> {
        self.0.iter().map(|(key, value)| (key, value))
    }

    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|(_, value)| value)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<T> Default for ByInbound<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

/// If an inbound occurs twice, the later value wins.
impl<T> FromIterator<(InboundKey, T)> for ByInbound<T> {
    fn from_iter<I: IntoIterator<Item = (InboundKey, T)>>(entries: I) -> Self {
        let mut entries = Vec::from_iter(entries);
        entries.reverse();
        entries.sort_by(|a, b| a.0.cmp(&b.0));
        entries.dedup_by(|a, b| a.0 == b.0);
        Self(entries.into())
    }
}
