//! The previous versions of withheld resources, for as long as Envoy may reject the newest ones.
//!
//! Envoy shows with a sample whether it accepts a change. A service that is loaded before that gets its previous version first. If Envoy
//! then rejects the newest one, it keeps the previous one, as it would have if the service had always been loaded.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::resources::ResourceKey;

#[derive(Default)]
pub(super) struct Fallbacks(BTreeMap<ResourceKey, Fallback>);

struct Fallback {
    resource: Bytes,
    /// Whether Envoy has rejected a change while the newest version was withheld. Only another version ends that.
    is_needed: bool,
}

impl Fallbacks {
    /// Records that a withheld resource has changed. `has_rejections` tells whether Envoy rejects any service now.
    pub(super) fn replace(&mut self, key: ResourceKey, previous: Bytes, newest: &[u8], has_rejections: bool) {
        if previous == newest {
            return;
        }
        let resource = self.0.remove(&key).map_or(previous, |older| older.resource);
        if resource != newest {
            self.0.insert(key, Fallback { resource, is_needed: has_rejections });
        }
    }

    pub(super) fn take(&mut self, key: &ResourceKey) -> Option<Bytes> {
        self.0.remove(key).map(|fallback| fallback.resource)
    }

    /// Keeps all of them, because Envoy has rejected a change, or has not said whether it accepts one.
    pub(super) fn keep_all(&mut self) {
        self.0.values_mut().for_each(|fallback| fallback.is_needed = true);
    }

    /// Forgets those that came with changes which Envoy has accepted.
    pub(super) fn forget_unneeded(&mut self) {
        self.0.retain(|_, fallback| fallback.is_needed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::on_demand::resources::Kind;

    #[test]
    fn the_last_accepted_version_stays_until_envoy_accepts_another() {
        // A letter is a new version. Envoy accepts a sample with `+`, and rejects one with `-`.
        for (events, expected) in [
            ("b", Some("a")),
            ("b+", None),
            ("b-+", Some("a")),
            ("b-c", Some("a")),
            ("b-c+", None),
            ("b-a", None),
            ("b+c-", Some("b")),
        ] {
            let key = (Kind::Listener, "web".to_owned());
            let mut fallbacks = Fallbacks::default();
            let mut newest = Bytes::from("a");
            for event in events.chars() {
                match event {
                    '+' => fallbacks.forget_unneeded(),
                    '-' => fallbacks.keep_all(),
                    version => {
                        let previous = std::mem::replace(&mut newest, version.to_string().into());
                        fallbacks.replace(key.clone(), previous, &newest, false);
                    }
                }
            }
            assert_eq!(fallbacks.take(&key), expected.map(Bytes::from), "{events}");
        }
    }
}
