//! What a proxy has of one type. It is stored as a reference to a shared configuration and the differences from it,
//! so a proxy that is up to date needs almost no memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::proxy_config::{ContentHash, ProxyResource, TypeConfig};

/// What a proxy has of one resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProxyHas {
    /// It does not have it.
    Nothing,
    /// It has an unknown version, or one that must be sent again.
    UnknownVersion,
    /// It has this version.
    Version(ContentHash),
}

impl ProxyHas {
    fn from_entry(entry: Option<ProxyResource<'_>>) -> Self {
        entry.map_or(Self::Nothing, |entry| Self::Version(entry.version))
    }
}

/// What a proxy has of one type.
#[derive(Clone, Debug, Default)]
pub(super) struct KnownVersions {
    base: TypeConfig,
    /// The differences from that configuration.
    except: BTreeMap<Arc<str>, ProxyHas>,
}

impl KnownVersions {
    /// What the proxy has of a resource.
    pub(super) fn get(&self, name: &str) -> ProxyHas {
        self.except.get(name).copied().unwrap_or_else(|| wanted(&self.base, name))
    }

    /// A resource of the configuration, if the proxy has no version of it.
    pub(super) fn missing(&self, name: &str) -> Option<ProxyResource<'_>> {
        self.base.get(name).filter(|_| self.except.get(name) == Some(&ProxyHas::Nothing))
    }

    /// Records what the proxy has of a resource.
    pub(super) fn set(&mut self, name: &Arc<str>, has: ProxyHas) {
        if has == wanted(&self.base, name) {
            self.except.remove(name);
        } else {
            self.except.insert(Arc::clone(name), has);
        }
    }

    /// Records that the proxy has a resource as the configuration has it, and returns what it had before.
    pub(super) fn catch_up(&mut self, name: &str) -> ProxyHas {
        let had = self.except.remove(name).unwrap_or_else(|| wanted(&self.base, name));
        if self.except.is_empty() {
            // An emptied map keeps a node.
            self.except.clear();
        }
        had
    }

    /// Makes the version of a resource unknown, if the proxy has it.
    pub(super) fn forget(&mut self, name: &Arc<str>) {
        if self.get(name) != ProxyHas::Nothing {
            self.except.insert(Arc::clone(name), ProxyHas::UnknownVersion);
        }
    }

    /// Records that the proxy has exactly these resources; `None` is an unknown version.
    pub(super) fn replace(&mut self, has: &BTreeMap<Arc<str>, Option<ContentHash>>) {
        let base = std::mem::take(&mut self.base);
        let known = |version: &Option<ContentHash>| version.map_or(ProxyHas::UnknownVersion, ProxyHas::Version);
        self.except = has.iter().map(|(name, version)| (Arc::clone(name), known(version))).collect();
        self.compare_with(&base);
    }

    /// Records that the proxy has only those resources for which `keeps` returns true.
    pub(super) fn retain(&mut self, keeps: impl Fn(&str) -> bool) {
        for entry in self.base.iter().filter(|entry| !keeps(&entry.resource.name)) {
            self.except.insert(Arc::clone(&entry.resource.name), ProxyHas::Nothing);
        }
        let is_missing = |name: &str, has: ProxyHas| has == ProxyHas::Nothing && self.base.get(name).is_some();
        self.except.retain(|name, has| keeps(name) || is_missing(name, *has));
    }

    /// Stores the same content as differences from `config`.
    pub(super) fn compare_with(&mut self, config: &TypeConfig) {
        if config.is_same(&self.base) {
            return;
        }
        let former = std::mem::replace(&mut self.base, config.clone());
        let mut of_former = former.get_in_order();
        let mut of_config = config.get_in_order();
        let mut added = Vec::new();
        for name in config.listed_differently(&former) {
            let has = self.except.remove(name).unwrap_or_else(|| ProxyHas::from_entry(of_former(name)));
            if has != ProxyHas::from_entry(of_config(name)) {
                added.push((Arc::clone(name), has));
            }
        }
        // A map is built faster from a sorted list than by insertions.
        if self.except.is_empty() {
            self.except = added.into_iter().collect();
        } else {
            self.except.extend(added);
        }
    }

    /// The differences from the configuration of the last [`Self::compare_with`]: names in order, and what the proxy
    /// has.
    pub(super) fn differences(&self) -> &BTreeMap<Arc<str>, ProxyHas> {
        &self.except
    }

    /// The names for which the proxy may differ from another configuration.
    pub(super) fn list_different<'a>(&'a self, config: &'a TypeConfig) -> BTreeSet<&'a Arc<str>> {
        config.listed_differently(&self.base).into_iter().chain(self.except.keys()).collect()
    }

    /// The shared copy of a name, if there is one.
    pub(super) fn shared_name(&self, name: &Arc<str>) -> Arc<str> {
        Arc::clone(self.base.get(name).map_or(name, |entry| &entry.resource.name))
    }
}

/// What a proxy has that runs exactly this configuration.
fn wanted(config: &TypeConfig, name: &str) -> ProxyHas {
    ProxyHas::from_entry(config.get(name))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::proxy_config::{EncodedResource, ResourceType, VersionedResource};

    fn entry((name, version): (u8, u64)) -> VersionedResource {
        let resource = EncodedResource {
            ty: ResourceType::Cluster,
            name: format!("n{name}").into(),
            hash: ContentHash(version),
            body: Default::default(),
        };
        VersionedResource { resource: Arc::new(resource), version: ContentHash(version) }
    }

    #[derive(Clone, Debug)]
    enum Step {
        Compare(BTreeMap<u8, u64>),
        Set(u8, ProxyHas),
        Replace(BTreeMap<u8, Option<u64>>),
        Retain(Vec<u8>),
    }

    fn step() -> impl Strategy<Value = Step> {
        let version = || 0..3_u64;
        prop_oneof![
            prop::collection::btree_map(0..6_u8, version(), 0..6).prop_map(Step::Compare),
            (0..6_u8, has(version())).prop_map(|(n, has)| Step::Set(n, has)),
            prop::collection::btree_map(0..6_u8, prop::option::of(version()), 0..6).prop_map(Step::Replace),
            prop::collection::vec(0..6_u8, 0..6).prop_map(Step::Retain),
        ]
    }

    fn has(version: impl Strategy<Value = u64>) -> impl Strategy<Value = ProxyHas> {
        let known = version.prop_map(|version| ProxyHas::Version(ContentHash(version)));
        prop_oneof![Just(ProxyHas::Nothing), Just(ProxyHas::UnknownVersion), known]
    }

    fn name(n: u8) -> Arc<str> {
        format!("n{n}").into()
    }

    proptest! {
        #[test]
        fn it_says_what_a_map_would(steps in prop::collection::vec(step(), 0..30)) {
            let mut known = KnownVersions::default();
            let mut map = BTreeMap::<Arc<str>, ProxyHas>::new();
            let mut config = TypeConfig::default();
            for step in steps {
                match step {
                    Step::Compare(entries) => {
                        config = entries.into_iter().map(entry).collect();
                        known.compare_with(&config);
                    }
                    Step::Set(n, has) => {
                        known.set(&name(n), has);
                        map.insert(name(n), has);
                    }
                    Step::Replace(has) => {
                        let has = has.into_iter().map(|(n, version)| (name(n), version.map(ContentHash))).collect();
                        known.replace(&has);
                        let version = |version: Option<_>| version.map_or(ProxyHas::UnknownVersion, ProxyHas::Version);
                        map = has.into_iter().map(|(name, has)| (name, version(has))).collect();
                    }
                    Step::Retain(kept) => {
                        let kept: Vec<_> = kept.into_iter().map(name).collect();
                        known.retain(|name| kept.iter().any(|kept| **kept == *name));
                        map.retain(|name, _| kept.contains(name));
                    }
                }
                for n in (0..6).map(name) {
                    let has = map.get(&n).copied().unwrap_or(ProxyHas::Nothing);
                    let wanted = wanted(&config, &n);
                    prop_assert_eq!(known.get(&n), has);
                    prop_assert_eq!(known.differences().get(&n).copied(), (has != wanted).then_some(has), "{}", n);
                }
            }
        }
    }
}
