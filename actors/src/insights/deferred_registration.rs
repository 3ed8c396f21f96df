//! A registration that admission leaves to the insight writer.

use std::sync::Arc;

use model::kinds::dataplane::{Registration, registering_token};
use model::{Resource, Spec};

use crate::credentials::is_same_but_for_health;

/// The registration of a proxy whose Dataplane is stored already. It is written with the insight, so the proxy needs no quorum.
#[derive(Debug)]
pub(crate) struct DeferredRegistration {
    /// The stored Dataplane at the time of admission.
    pub(crate) known: Arc<Resource>,
    /// It differs from that of `known` at most in its health.
    pub(crate) spec: Spec,
    pub(crate) registration: Registration,
}

impl DeferredRegistration {
    /// Whether neither a user nor another proxy has replaced the Dataplane since.
    pub(crate) fn applies_to(&self, stored: &Resource) -> bool {
        registering_token(stored) == registering_token(&self.known)
            && is_same_but_for_health(stored, &self.known.meta.labels, &self.spec)
    }
}
