//! A Dataplane registration that is not written when the proxy is admitted, but later by the insight writer.

use std::sync::Arc;

use model::kinds::dataplane::{Dataplane, InstanceDrain, Registration, registering_token};
use model::{Resource, Spec};

use crate::credentials::is_same_but_for_health;

/// The registration of a proxy whose Dataplane is already stored. The registration is written later, together with the insight,
/// so that the proxy can connect even while the store has no quorum.
#[derive(Debug)]
pub(crate) struct DeferredRegistration {
    /// The stored Dataplane at the time of admission.
    pub(crate) known: Arc<Resource>,
    /// The spec to store. It differs from the spec of `known` only in its health, if at all.
    pub(crate) spec: Spec,
    pub(crate) registration: Registration,
}

impl DeferredRegistration {
    /// Whether the stored Dataplane is still the one that was seen at admission, and has not been replaced by a user or another
    /// proxy.
    pub(crate) fn applies_to(&self, stored: &Resource) -> bool {
        registering_token(stored) == registering_token(&self.known)
            && drain(&stored.spec) == drain(&self.spec)
            && is_same_but_for_health(stored, &self.known.meta.labels, &self.spec)
    }
}

fn drain(spec: &Spec) -> Option<&InstanceDrain> {
    spec.get::<Dataplane>()?.drain()
}
