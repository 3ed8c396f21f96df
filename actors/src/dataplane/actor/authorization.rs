//! Decides whether the Dataplane still belongs to the stream's proxy. The Dataplane can change after admission, and another
//! proxy can register the same name at another replica.

use std::sync::Arc;

use store::State;
use xds::view::DataplaneEntry;

use crate::context::SharedContext;
use crate::credentials::{AdmissionError, Grants, OwnDataplane, TokenHash};
use crate::proxy_id::ProxyId;
use crate::publisher::PublishedView;
use crate::settings::ActorSettings;

/// The rights that the token of the stream gives the proxy.
pub(super) struct Authorization {
    /// The hash of the stream's token. A later stream inherits this stream's certificates and excluded policies only if it uses
    /// the same token.
    pub(super) token_hash: TokenHash,
    pub(super) grants: Grants,
    own_dataplane: OwnDataplane,
    checked_dataplane: Option<Arc<DataplaneEntry>>,
}

impl Authorization {
    pub(super) fn new(token_hash: TokenHash, grants: Grants, own_dataplane: OwnDataplane) -> Self {
        Self { token_hash, grants, own_dataplane, checked_dataplane: None }
    }

    /// The Dataplane that [`Self::check_in_view`] checked last, if that Dataplane belongs to this proxy.
    pub(super) fn checked_dataplane(&self) -> Option<&DataplaneEntry> {
        self.checked_dataplane.as_deref()
    }

    /// Checks that the stored Dataplane still belongs to this proxy.
    ///
    /// # Errors
    /// The reason why the stream must end.
    pub(super) fn check_stored(
        &self,
        state: &State,
        settings: &ActorSettings,
        id: &ProxyId,
    ) -> Result<(), AdmissionError> {
        if let Some(dataplane) = state.get(&id.dataplane()) {
            self.grants.check_stored(state, settings, id, dataplane)?;
        }
        self.own_dataplane.check(state, id)
    }

    /// Returns whether `entry`, the Dataplane in a view, belongs to this proxy, and remembers the result.
    pub(super) fn check_in_view(
        &mut self,
        shared: &SharedContext,
        id: &ProxyId,
        published: &PublishedView,
        entry: &Arc<DataplaneEntry>,
    ) -> bool {
        if let Some(own) = self.checked_dataplane.as_mut().filter(|own| own.is_same_for_proxy(entry)) {
            *own = Arc::clone(entry);
            return true;
        }
        let state = shared.store.snapshot();
        let stored = published.stored(&entry.resource);
        let is_own = self.own_dataplane.may_serve(stored)
            && self.grants.check_stored(&state, &shared.settings, id, stored).is_ok();
        self.checked_dataplane = is_own.then(|| Arc::clone(entry));
        is_own
    }

    /// The fair-queuing key for this proxy's background work: the namespace for a service account, and otherwise the token's
    /// hash.
    pub(super) fn owner(&self) -> String {
        self.grants.owner(self.token_hash)
    }
}
