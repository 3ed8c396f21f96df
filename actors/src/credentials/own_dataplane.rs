//! Which Dataplane a stream may be served. Its Envoy opens the ports that the Dataplane names, so that must be the one that the proxy
//! has brought, or one that a user has written. Another holder of a token can register the same name at another replica.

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
    /// Proxies are trusted, so every Dataplane of its name is its own.
    Any,
    /// The proxy has brought this one. It is stored since this revision, with one of these token ids: that of the proxy, and
    /// the previous one if the registration was deferred.
    Inline { labels: Labels, spec: Spec, token_ids: Vec<String>, since: Revision },
    /// The proxy has brought none. Whoever registers its name is somebody else, even with the same token.
    Stored,
}

impl OwnDataplane {
    pub(crate) fn brought(
        grants: &Grants,
        labels: Labels,
        spec: Spec,
        token_ids: Vec<String>,
        since: Revision,
    ) -> Self {
        if grants.is_limited_by_token() { Self::Inline { labels, spec, token_ids, since } } else { Self::Any }
    }

    pub(crate) fn stored(grants: &Grants) -> Self {
        if grants.is_limited_by_token() { Self::Stored } else { Self::Any }
    }

    /// Whether the stream may be served this Dataplane.
    pub(crate) fn is(&self, stored: &Resource) -> bool {
        registering_token(stored).is_none_or(|registered| match self {
            Self::Any => true,
            Self::Inline { labels, spec, token_ids, .. } => {
                token_ids.iter().any(|id| id == registered) && is_same_but_for_health(stored, labels, spec)
            }
            Self::Stored => false,
        })
    }

    /// Checks the Dataplane in a state.
    ///
    /// # Errors
    /// The stream must end. A proxy that has brought its Dataplane registers it again with the next one.
    pub(crate) fn check(&self, state: &State, id: &ProxyId) -> Result<(), AdmissionError> {
        match (self, state.get(&id.dataplane())) {
            (Self::Inline { since, .. }, _) if state.revision() < *since => Ok(()),
            (Self::Inline { .. }, None) => Err(AdmissionError::Deleted(id.clone())),
            (_, Some(stored)) if !self.is(stored) => Err(AdmissionError::OtherProxy(id.clone())),
            _ => Ok(()),
        }
    }
}

/// Whether a token may neither change nor delete a Dataplane: it has no name, and a user has created and last written the Dataplane.
pub(crate) fn is_protected_from(grants: &Grants, stored: &Resource) -> bool {
    grants.is_for_any_name() && stored.meta.owner.is_none() && registering_token(stored).is_none()
}

pub(crate) fn is_same_but_for_health(stored: &Resource, labels: &Labels, spec: &Spec) -> bool {
    let without_health = |spec: &Spec| spec.get::<Dataplane>().map(|it| stopping(it).unwrap_or_else(|| it.clone()));
    stored.meta.labels == *labels && (stored.spec == *spec || without_health(&stored.spec) == without_health(spec))
}
