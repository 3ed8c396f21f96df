//! The certificates and tokens in use, grouped so that their number does not grow with that of the proxies.

use api_types::{CredentialGroup, CredentialState};
use model::{Expiry, Timestamp};

/// A group with one credential.
pub(crate) fn describe(expiry: &Expiry, now: Timestamp) -> CredentialGroup {
    CredentialGroup {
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
pub(crate) fn merge(groups: impl Iterator<Item = CredentialGroup>) -> Vec<CredentialGroup> {
    let mut groups: Vec<_> = groups.collect();
    groups.sort_by(|a, b| (key(a), a.expires).cmp(&(key(b), b.expires)));
    groups.dedup_by(|later, first| {
        let same = key(later) == key(first);
        if same {
            first.proxies = first.proxies.saturating_add(later.proxies);
        }
        same
    });
    groups.sort_by_key(|group| (group.state, group.expires));
    groups
}

fn key(group: &CredentialGroup) -> (&str, &str, &str, CredentialState) {
    (&group.credential, &group.zone, &group.resource.mesh, group.state)
}
