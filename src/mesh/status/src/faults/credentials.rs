//! The certificates and tokens in use, grouped so that their number does not grow with that of the proxies.

use model::{Expiry, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::control_plane::NamedResource;

/// The credentials of one type, state, mesh and zone.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct CredentialGroup {
    /// Such as `mesh CA` or `dataplane token`.
    pub(super) credential: String,
    /// Only set by a global control plane.
    pub(super) zone: String,
    pub(super) state: CredentialState,
    /// The number of proxies with such a credential; 0 if it does not belong to a proxy.
    pub(super) proxies: usize,
    /// When the first one expires, in RFC 3339.
    #[schemars(with = "String")]
    pub(super) expires: Timestamp,
    /// The resource that depends on the first one.
    pub(crate) resource: NamedResource,
    /// How to renew it.
    pub(super) remedy: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub(super) enum CredentialState {
    Expired,
    Expiring,
    Valid,
}

impl CredentialGroup {
    pub(super) fn of(expiry: &Expiry, now: Timestamp) -> Self {
        Self {
            credential: expiry.credential.to_owned(),
            zone: String::new(),
            state: match expiry.report(now) {
                None => CredentialState::Valid,
                Some(_) if expiry.expires > now => CredentialState::Expiring,
                Some(_) => CredentialState::Expired,
            },
            proxies: usize::from(expiry.key.kind == model::registry::DATAPLANE),
            expires: Timestamp::from_second(expiry.expires.as_second()).unwrap_or(expiry.expires),
            resource: (&expiry.key).into(),
            remedy: expiry.remedy.to_owned(),
        }
    }

    /// Merges the groups that belong together. The most urgent one comes first.
    pub(super) fn merge(groups: impl Iterator<Item = Self>) -> Vec<Self> {
        let mut groups: Vec<_> = groups.collect();
        groups.sort_by(|a, b| (a.key(), a.expires).cmp(&(b.key(), b.expires)));
        groups.dedup_by(|later, first| {
            let same = later.key() == first.key();
            if same {
                first.proxies = first.proxies.saturating_add(later.proxies);
            }
            same
        });
        groups.sort_by_key(|group| (group.state, group.expires));
        groups
    }

    fn key(&self) -> (&str, &str, &str, CredentialState) {
        (&self.credential, &self.zone, &self.resource.mesh, self.state)
    }
}
