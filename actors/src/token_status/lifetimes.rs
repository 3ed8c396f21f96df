//! Tracks when the tokens of connected proxies expire. Each entry describes the token that the proxy will use for its next
//! connection.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use identity::token::validity;
use model::{Expiry, Timestamp};

use crate::proxy_id::ProxyId;

const REMEDY: &str = "write a new one (`kumactl generate dataplane-token`) to the token file of its kuma-dp; if the \
                      machine has joined, its log says why renewal fails";

/// The tokens of the proxies that are connected to this replica.
#[derive(Debug, Default)]
pub(crate) struct TokenLifetimes(Mutex<BTreeMap<ProxyId, Entry>>);

#[derive(Debug)]
struct Entry {
    stream: Weak<()>,
    validity: Option<(Timestamp, Timestamp)>,
}

impl TokenLifetimes {
    /// Tracks the token of a proxy's stream until the returned guard is dropped.
    pub(crate) fn track(&self, id: &ProxyId, token: &str) -> Arc<()> {
        let stream = Arc::new(());
        let validity = validity(token);
        self.entries().insert(id.clone(), Entry { stream: Arc::downgrade(&stream), validity });
        stream
    }

    pub(crate) fn is_connected(&self, id: &ProxyId) -> bool {
        self.entries().get(id).is_some_and(|entry| entry.stream.strong_count() > 0)
    }

    /// Records that a connected proxy has a renewed token.
    pub(crate) fn renew(&self, id: &ProxyId, token: &str) {
        if let Some(entry) = self.entries().get_mut(id) {
            entry.validity = validity(token);
        }
    }

    /// When the token of a proxy expires.
    pub(crate) fn expires(&self, id: &ProxyId) -> Option<Timestamp> {
        Some(self.entries().get(id)?.validity?.1)
    }

    /// Lists all tokens that have an expiry, and removes the entries of ended streams.
    pub(crate) fn list(&self) -> Vec<Expiry> {
        let mut entries = self.entries();
        entries.retain(|_, entry| entry.stream.strong_count() > 0);
        let expiry = |(id, entry): (&ProxyId, &Entry)| {
            let (issued, expires) = entry.validity?;
            Some(Expiry {
                key: id.dataplane(),
                credential: "dataplane token",
                not_before: None,
                issued,
                expires,
                remedy: REMEDY,
            })
        };
        entries.iter().filter_map(expiry).collect()
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<ProxyId, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
