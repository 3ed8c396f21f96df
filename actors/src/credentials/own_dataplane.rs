//! Decides which stored Dataplane may be used to configure a proxy. Envoy opens the ports that the Dataplane lists, so only two
//! sources are trusted: the proxy's own inline Dataplane, and a Dataplane written by a user. The check is needed because
//! another proxy with a valid token can connect to another replica and register a Dataplane with the same name.

use model::kinds::dataplane::{Dataplane, registering_token};
use model::{Labels, Resource, Spec};
use store::{Revision, State};
use xds::health::without_health;

use super::error::AdmissionError;
use super::grants::Grants;
use crate::proxy_id::ProxyId;

/// The criteria by which a stream recognizes a stored Dataplane as belonging to its proxy.
#[derive(Debug)]
pub(crate) enum OwnDataplane {
    /// The proxy is trusted, so any Dataplane with the proxy's name belongs to the proxy.
    Any,
    /// The proxy has sent this inline Dataplane, which is in the store as of revision `since`. The stored Dataplane must have
    /// been registered with one of `token_ids`. The list contains the id of the proxy's token. If the registration was
    /// deferred, the list also contains the id of the previous token.
    Inline { labels: Labels, spec: Spec, token_ids: Vec<String>, since: Revision },
    /// The proxy has sent no inline Dataplane. Any registration under the proxy's name therefore comes from another proxy, even
    /// if that registration used the same token.
    Stored,
}

impl OwnDataplane {
    pub(crate) fn inline(grants: &Grants, labels: Labels, spec: Spec, token_ids: Vec<String>, since: Revision) -> Self {
        if grants.is_limited_by_token() { Self::Inline { labels, spec, token_ids, since } } else { Self::Any }
    }

    pub(crate) fn stored(grants: &Grants) -> Self {
        if grants.is_limited_by_token() { Self::Stored } else { Self::Any }
    }

    /// Whether this stored Dataplane may be used to configure the stream's proxy.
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
    /// The Dataplane was deleted or belongs to another proxy, so the stream must end. A proxy with an inline Dataplane
    /// registers that Dataplane again on reconnecting.
    pub(crate) fn check(&self, state: &State, id: &ProxyId) -> Result<(), AdmissionError> {
        match (self, state.get(&id.dataplane())) {
            (Self::Inline { since, .. }, _) if state.revision() < *since => Ok(()),
            (Self::Inline { .. }, None) => Err(AdmissionError::Deleted(id.clone())),
            (_, Some(stored)) if !self.may_serve(stored) => Err(AdmissionError::OtherProxy(id.clone())),
            _ => Ok(()),
        }
    }
}

/// Whether the Dataplane is protected against changes and deletion by this token. A Dataplane is protected if a user created it
/// and was the last to write it, and the token is not bound to a Dataplane name.
pub(crate) fn is_protected_from(grants: &Grants, stored: &Resource) -> bool {
    grants.is_for_any_name() && stored.meta.owner.is_none() && registering_token(stored).is_none()
}

/// Whether the stored Dataplane has these labels and this spec, ignoring its health.
pub(crate) fn is_same_but_for_health(stored: &Resource, labels: &Labels, spec: &Spec) -> bool {
    let plain = |spec: &Spec| spec.get::<Dataplane>().map(without_health);
    stored.meta.labels == *labels && (stored.spec == *spec || plain(&stored.spec) == plain(spec))
}
