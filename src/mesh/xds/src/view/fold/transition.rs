//! Derives from the [`Transition`] of a mesh which handshakes each proxy accepts.

use std::sync::Arc;

use model::registry::{MESH_SUSPENSION, MESH_TLS};
use model::transition::{IdentityTerms, TlsLimits, TlsTerms, Transition};
use model::{Labels, Resource};

use crate::policies::ProxyTransition;
use crate::view::{DataplaneEntry, MeshView};

/// The record of a mesh, with what its resources ask for now. The controller may not have seen that yet.
#[derive(Debug, Default, PartialEq)]
pub(in crate::view) struct MeshTransition {
    record: Option<Transition>,
    wanted_tls: TlsTerms,
    /// Announcements for the identities that are gone, and whose certificates late proxies still have.
    pub(in crate::view) former_identities: Vec<Arc<Resource>>,
}

impl MeshTransition {
    pub(in crate::view) fn read(view: &MeshView) -> Self {
        let record = Transition::record(&view.mesh, false);
        let Some(record) = view.resource(&record.key()).and_then(|stored| record.decode(&stored.spec)) else {
            return Self::default();
        };
        let current = view.identities().filter_map(|it| IdentityTerms::read(it, &view.settings.zone)).collect();
        Self {
            wanted_tls: TlsTerms::read(view.list_kind(MESH_TLS), &Vec::from_iter(view.list_kind(MESH_SUSPENSION))),
            former_identities: record.list_former_identities(&view.mesh, &current),
            record: Some(record),
        }
    }

    pub(in crate::view) fn is_in_progress(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.find_step().is_some())
    }

    /// Whether callers use mTLS for a proxy with these labels; `None` without a record.
    pub(in crate::view) fn is_called_with_mtls(&self, labels: &Labels) -> Option<bool> {
        self.record.as_ref().map(|record| record.used.encrypted.contains(labels))
    }

    /// The versions and ciphers of a proxy while they change.
    fn widen_tls(&self, labels: &Labels) -> Option<TlsLimits> {
        let recorded = self.record.as_ref()?.list_terms().map(|terms| &terms.tls);
        recorded.clone().find(|terms| **terms != self.wanted_tls)?;
        TlsTerms::widen(&Vec::from_iter(recorded.chain([&self.wanted_tls])), labels)
    }
}

impl MeshView {
    /// A zone ingress only forwards encrypted connections, so it takes no part.
    pub(crate) fn find_transition(&self, entry: &DataplaneEntry) -> ProxyTransition {
        let Some(record) = self.transition.record.as_ref().filter(|_| !entry.may_have_replica()) else {
            return ProxyTransition::default();
        };
        let is_leaving = (self.transition.is_in_progress() || !self.transition.former_identities.is_empty())
            && record.allows_mtls(&entry.labels)
            && !self.gets_certificate(entry)
            && !self.read_identity_requirement().applies_to(&entry.resource);
        ProxyTransition {
            accepts_plaintext: is_leaving || record.allows_plaintext(&entry.labels),
            is_leaving,
            tls: self.transition.widen_tls(&entry.labels),
        }
    }
}
