//! Decides which Dataplane a stream may be served. Envoy opens the ports that the Dataplane names, so it must be the
//! proxy's own inline Dataplane, or one that a user has written. This needs checking, because another holder of a token can
//! register the same name at another replica.

use model::kinds::dataplane::{Dataplane, registering_token};
use model::{Labels, Resource, Spec};
use store::{Revision, State};
use xds::health::stopping;

use super::error::AdmissionError;
use super::grants::Grants;
use crate::proxy_id::ProxyId;

/// What a stream knows about its Dataplane.
#[derive(Debug)]
pub(crate) enum OwnDataplane {
    /// Proxies are trusted, so any Dataplane with the proxy's name is its own.
    Any,
    /// The proxy has sent this inline Dataplane. It is stored from revision `since` on, with one of `token_ids`: the id of
    /// the proxy's token, or the previous id if the registration was deferred.
    Inline { labels: Labels, spec: Spec, token_ids: Vec<String>, since: Revision },
    /// The proxy has sent no Dataplane. A registration under its name comes from another proxy, even with the same token.
    Stored,
}

impl OwnDataplane {
    pub(crate) fn inline(grants: &Grants, labels: Labels, spec: Spec, token_ids: Vec<String>, since: Revision) -> Self {
        if grants.is_limited_by_token() { Self::Inline { labels, spec, token_ids, since } } else { Self::Any }
    }

    pub(crate) fn stored(grants: &Grants) -> Self {
        if grants.is_limited_by_token() { Self::Stored } else { Self::Any }
    }

    /// Whether the stream may be served this Dataplane.
    pub(crate) fn may_serve(&self, stored: &Resource) -> bool {
        registering_token(stored).is_none_or(|registered| match self {
            Self::Any => true,
            Self::Inline { labels, spec, token_ids, .. } => {
                token_ids.iter().any(|id| id == registered) && is_same_but_for_health(stored, labels, spec)
            }
            Self::Stored => false,
        })
    }

    /// Checks the Dataplane that is stored in `state`.
    ///
    /// # Errors
    /// The stream must end. A proxy with an inline Dataplane registers it again when it reconnects.
    pub(crate) fn check(&self, state: &State, id: &ProxyId) -> Result<(), AdmissionError> {
        match (self, state.get(&id.dataplane())) {
            (Self::Inline { since, .. }, _) if state.revision() < *since => Ok(()),
            (Self::Inline { .. }, None) => Err(AdmissionError::Deleted(id.clone())),
            (_, Some(stored)) if !self.may_serve(stored) => Err(AdmissionError::OtherProxy(id.clone())),
            _ => Ok(()),
        }
    }
}

/// Whether the token may neither change nor delete the Dataplane: the token has no name, and a user has created and last
/// written the Dataplane.
pub(crate) fn is_protected_from(grants: &Grants, stored: &Resource) -> bool {
    grants.is_for_any_name() && stored.meta.owner.is_none() && registering_token(stored).is_none()
}

/// Whether the stored Dataplane has these labels and this spec, ignoring its health.
pub(crate) fn is_same_but_for_health(stored: &Resource, labels: &Labels, spec: &Spec) -> bool {
    let without_health = |spec: &Spec| spec.get::<Dataplane>().map(|it| stopping(it).unwrap_or_else(|| it.clone()));
    stored.meta.labels == *labels && (stored.spec == *spec || without_health(&stored.spec) == without_health(spec))
}
