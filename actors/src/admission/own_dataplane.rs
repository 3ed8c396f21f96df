//! Which Dataplane a stream may be served. Its Envoy opens the ports that the Dataplane names, so that must be the one that the proxy
//! has brought, or one that a user has written. Another holder of a token can register the same name at another replica.

use std::net::IpAddr;

use model::kinds::dataplane::{Dataplane, Registration};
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
    /// The proxy has brought this one with the token of this id. It is stored since this revision.
    Brought { labels: Labels, spec: Spec, token_id: String, since: Revision },
    /// The proxy has brought none. If its token has a name, this is its id.
    Stored { token_id: Option<String> },
}

impl OwnDataplane {
    pub(super) fn brought(grants: &Grants, labels: Labels, spec: Spec, token_id: String, since: Revision) -> Self {
        if grants.is_limited_by_token() { Self::Brought { labels, spec, token_id, since } } else { Self::Any }
    }

    pub(super) fn stored(grants: &Grants, token_id: String) -> Self {
        let token_id = Some(token_id).filter(|_| !grants.is_for_any_name());
        if grants.is_limited_by_token() { Self::Stored { token_id } } else { Self::Any }
    }

    /// Whether the stream may be served the Dataplane of a view. That has an IP address in place of a host name. It can have an older
    /// registration than `state`, and no new view is offered for that alone. So its content decides.
    pub(crate) fn is_in_view(&self, of_view: &Resource, state: &State) -> bool {
        let is_copy_of = |labels, spec: &Spec| {
            let spec = with_address_of(spec, of_view).map_or_else(|| Ok(spec.clone()), Spec::of);
            spec.is_ok_and(|spec| is_same_but_for_health(of_view, labels, &spec))
        };
        self.is(of_view)
            || matches!(self, Self::Brought { labels, spec, .. } if is_copy_of(labels, spec))
            || state
                .get(&of_view.key)
                .is_some_and(|stored| self.is(stored) && is_copy_of(&stored.meta.labels, &stored.spec))
    }

    fn is(&self, stored: &Resource) -> bool {
        registering_token(stored).is_none_or(|registered| match self {
            Self::Any => true,
            Self::Brought { labels, spec, token_id, .. } => {
                token_id == registered && is_same_but_for_health(stored, labels, spec)
            }
            Self::Stored { token_id } => token_id.as_deref() == Some(registered),
        })
    }

    /// Checks the Dataplane in a state.
    ///
    /// # Errors
    /// The stream must end. A proxy that has brought its Dataplane registers it again with the next one.
    pub(crate) fn check(&self, state: &State, id: &ProxyId) -> Result<(), AdmissionError> {
        match (self, state.get(&id.dataplane())) {
            (Self::Brought { since, .. }, _) if state.revision() < *since => Ok(()),
            (Self::Brought { .. }, None) => Err(AdmissionError::Deleted(id.clone())),
            (_, Some(stored)) if !self.is(stored) => Err(AdmissionError::OtherProxy(id.clone())),
            _ => Ok(()),
        }
    }
}

/// The id of the token that has registered a Dataplane, unless a user has written it since.
pub(crate) fn registering_token(stored: &Resource) -> Option<&str> {
    stored.status::<Registration>().map(|registration| &*registration.token_id).filter(|id| !id.is_empty())
}

/// The spec of a Dataplane with the address that a view has found for its host name; `None` if it has an IP address.
pub(crate) fn with_address_of(spec: &Spec, of_view: &Resource) -> Option<Dataplane> {
    let mut spec = spec.get::<Dataplane>().filter(|spec| spec.address().parse::<IpAddr>().is_err())?.clone();
    of_view.spec::<Dataplane>()?.address().clone_into(&mut spec.networking.as_mut()?.address);
    Some(spec)
}

/// Whether a token may neither change nor delete a Dataplane: it has no name, and a user has created and last written the Dataplane.
pub(super) fn is_protected_from(grants: &Grants, stored: &Resource) -> bool {
    grants.is_for_any_name() && stored.meta.owner.is_none() && registering_token(stored).is_none()
}

pub(super) fn is_same_but_for_health(stored: &Resource, labels: &Labels, spec: &Spec) -> bool {
    let without_health = |spec: &Spec| spec.get::<Dataplane>().map(|it| stopping(it).unwrap_or_else(|| it.clone()));
    stored.meta.labels == *labels && (stored.spec == *spec || without_health(&stored.spec) == without_health(spec))
}

#[cfg(test)]
mod tests {
    use model::registry::DATAPLANE;
    use model::{Key, Meta, Timestamp};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_replica_that_is_behind_serves_a_proxy_what_it_has_brought_and_nothing_else() {
        let spec = |address: &str, port: u16| {
            DATAPLANE.codec.admit(json!({"networking": {"address": address, "inbound": [{"port": port}]}})).unwrap()
        };
        for (brought, in_view, is_served) in [
            (spec("10.0.0.1", 80), spec("10.0.0.1", 80), true),
            (spec("web.example", 80), spec("10.0.0.1", 80), true),
            (spec("10.0.0.2", 80), spec("10.0.0.1", 80), false),
            (spec("web.example", 80), spec("10.0.0.1", 81), false),
        ] {
            let status = Spec::of(Registration { token_id: "former".to_owned(), ..Registration::default() }).ok();
            let (key, meta) = (Key::new(DATAPLANE, "default", "web"), Meta::new(Timestamp::UNIX_EPOCH));
            let own = OwnDataplane::Brought {
                labels: Labels::new(),
                spec: brought,
                token_id: "new".to_owned(),
                since: Revision(9),
            };
            assert_eq!(
                own.is_in_view(&Resource { key, meta, spec: in_view, status }, &State::new()),
                is_served,
                "{own:?}"
            );
        }
    }
}
