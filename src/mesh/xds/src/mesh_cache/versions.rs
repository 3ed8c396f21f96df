//! Tells what has changed between two views, without keeping the older one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use imbl::OrdMap;
use model::Kri;

/// So many changes of endpoints are remembered.
pub(crate) const HISTORY_LEN: usize = 256;

/// Equal for two views only if all destinations have the same endpoints in both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EndpointsVersion(u64);

/// Equal for two views only if their destinations differ in nothing but endpoints. Policies and scopes do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PortsVersion(u64);

/// Several views can be derived from one, so a counter in the view would give different contents the same version.
fn unique_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// The versions of a view. The default is that of a view without destinations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Versions {
    ports: PortsVersion,
    endpoints: EndpointsVersion,
    /// Former versions, each with the destinations that differ in the next one.
    history: OrdMap<EndpointsVersion, Arc<[Kri]>>,
}

impl Versions {
    pub(crate) fn ports(&self) -> PortsVersion {
        self.ports
    }

    pub(crate) fn endpoints(&self) -> EndpointsVersion {
        self.endpoints
    }

    /// The destinations whose endpoints have changed since a version; `None` if that version is not in the history.
    pub(crate) fn list_changed_since(&self, former: EndpointsVersion) -> Option<impl Iterator<Item = &Kri>> {
        let is_known = former == self.endpoints || self.history.contains_key(&former);
        is_known.then(|| self.history.range(former..).flat_map(|(_, changed)| changed.iter()))
    }

    pub(crate) fn change_ports(&mut self) {
        self.ports = PortsVersion(unique_number());
    }

    pub(crate) fn change_endpoints(&mut self, destinations: Arc<[Kri]>) {
        self.history.insert(self.endpoints, destinations);
        self.endpoints = EndpointsVersion(unique_number());
        if self.history.len() > HISTORY_LEN {
            self.history = self.history.without_min().1;
        }
    }
}
