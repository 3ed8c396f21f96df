//! Decides which Secrets are sent to a zone. Only users of the global control plane can influence this decision.
//!
//! A zone gets the Secrets that resources of the global control plane refer to, and the Secrets that are labeled for the zone.
//! Signing keys and token revocation lists are recognized by their names. References in a zone's own resources are ignored,
//! because the zone could otherwise use such references to read Secrets that are meant for other zones.

use imbl::OrdMap;
use model::kinds::references::{is_for_tokens, is_revocation_list, is_signing_key_name, secrets_read_for};
use model::labels::{ENABLED, KDS_SYNC};
use model::{Change, Key, Kind, Resource, registry};

use super::origin::{is_of_global, is_sync_disabled};

/// The prefix of the labels that restrict a Secret to certain zones, as in `zone.kuma.io/east: enabled`.
const FOR_ZONE: &str = "zone.kuma.io/";

/// Counts, for each Secret, the references from resources of the global control plane. Clones share their data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretReferences(OrdMap<Key, i64>);

impl SecretReferences {
    /// Collects the references of these resources.
    pub fn from_resources<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut references = Self::default();
        resources.into_iter().for_each(|resource| references.count(Some(resource), 1));
        references
    }

    /// Updates the counts for a change of any resource.
    pub fn follow(&mut self, change: &Change) {
        self.count(change.before.as_deref(), -1);
        self.count(change.after.as_deref(), 1);
    }

    /// Reverts [`Self::follow`] for a change. Several changes can be reverted in any order.
    pub fn undo(&mut self, change: &Change) {
        self.count(change.before.as_deref(), 1);
        self.count(change.after.as_deref(), -1);
    }

    /// Whether any resource refers to this Secret.
    pub fn contains(&self, secret: &Key) -> bool {
        self.0.get(secret).is_some_and(|references| *references > 0)
    }

    /// Whether a zone gets a Secret or GlobalSecret of the global control plane.
    pub(super) fn is_sent_to(&self, zone: &str, secret: &Resource) -> bool {
        let name = &*secret.key.name;
        let is_for_zone = if secret.meta.labels.keys().any(|label| label.starts_with(FOR_ZONE)) {
            secret.label(&format!("{FOR_ZONE}{zone}")) == Some(ENABLED)
        } else {
            // The administrator of a mesh can refer to the key of an ACME account, but may not read it.
            secret.label(KDS_SYNC) == Some(ENABLED) || self.contains(&secret.key) && !is_signing_key_name(&secret.key)
        };
        // Only a Secret can be a signing key for dataplane tokens, and only a Secret is reduced to its public key before it is
        // sent. If a GlobalSecret with the same name matched here, the zone would get its content in full.
        secret.key.kind == registry::SECRET && is_for_tokens(name) || is_revocation_list(name) || is_for_zone
    }

    fn count(&mut self, resource: Option<&Resource>, by: i64) {
        let Some(resource) = resource.filter(|resource| is_of_global(resource) && !is_sync_disabled(resource)) else {
            return;
        };
        for secret in secrets_read_for(resource) {
            let references = self.0.get(&secret).copied().unwrap_or_default() + by;
            if references == 0 {
                self.0.remove(&secret);
            } else {
                self.0.insert(secret, references);
            }
        }
    }
}

/// Whether the kind is Secret or GlobalSecret. A zone gets only the secrets that it needs.
pub(crate) fn is_secret(kind: Kind) -> bool {
    [registry::SECRET, registry::GLOBAL_SECRET].contains(&kind)
}
