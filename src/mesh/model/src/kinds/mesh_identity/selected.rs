//! The proxies that the MeshIdentities of users select, or have ever selected.
//!
//! Deleting an identity must open nothing, so each control plane records the selectors in a Config. A global control plane sends
//! its record to the zones, because they may join after the deletion.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::MeshIdentity;
use crate::key::Key;
use crate::kinds::config::Record;
use crate::kinds::dataplane::{Dataplane, ListenerType};
use crate::kinds::default_names::{is_default_identity, is_default_permission};
use crate::kinds::mesh::{is_encrypted, is_plaintext};
use crate::kinds::selector::LabelSelector;
use crate::meta::Labels;
use crate::registry::{CONFIG, MESH};
use crate::resource::{Resource, Spec};

/// The name of the record of a zone, without that of the mesh.
const ZONE_RECORD: &str = "kuma-identity-selectors-";
/// The name of the record of a global control plane, without that of the mesh.
const GLOBAL_RECORD: &str = "kuma-global-identity-selectors-";

/// The selectors of identities that issue certificates, except the default identity. None is contained in another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SelectedProxies(Vec<LabelSelector>);

impl SelectedProxies {
    /// The Config in which a zone, or a global control plane, records the selectors of a mesh.
    pub fn record(mesh: &str, is_global: bool) -> Record<Self> {
        Record::named(format!("{}{mesh}", if is_global { GLOBAL_RECORD } else { ZONE_RECORD }))
    }

    /// The mesh whose selectors a resource records; `None` for all other resources.
    pub fn find_mesh(record: &Key) -> Option<&str> {
        let mesh = [ZONE_RECORD, GLOBAL_RECORD].into_iter().find_map(|prefix| record.name.strip_prefix(prefix));
        mesh.filter(|_| record.kind == CONFIG)
    }

    /// Whether a resource is the record of a global control plane.
    pub fn is_global_record(key: &Key) -> bool {
        key.kind == CONFIG && key.name.starts_with(GLOBAL_RECORD)
    }

    /// Reads one record. An unreadable one selects all proxies, which opens none of them.
    pub fn parse(record: &Resource) -> Self {
        Record::<Self>::parse(record).unwrap_or_else(|| Self(vec![LabelSelector::default()]))
    }

    /// Reads both records of a mesh with `get`.
    pub fn read<'a>(mesh: &str, get: impl Fn(&Key) -> Option<&'a Arc<Resource>>) -> Self {
        let records = [false, true].into_iter().filter_map(|is_global| get(&Self::record(mesh, is_global).key()));
        records.flat_map(|record| Self::parse(record).0).fold(Self::default(), Self::with_selector)
    }

    /// Adds the proxies that these identities select.
    #[must_use]
    pub fn with<'a>(self, identities: impl IntoIterator<Item = &'a Arc<Resource>>) -> Self {
        let specs = identities.into_iter().filter(|it| !is_default_identity(it)).filter_map(|it| it.spec());
        let issuing = specs.filter(|spec: &&MeshIdentity| spec.provider.is_some());
        issuing.filter_map(|spec| spec.selector.as_ref()?.dataplane.clone()).fold(self, Self::with_selector)
    }

    fn with_selector(mut self, selector: LabelSelector) -> Self {
        let labels = |selector: &LabelSelector| selector.match_labels.clone().unwrap_or_default();
        if !self.contains(&labels(&selector)) {
            self.0.retain(|narrower| !selector.matches(&labels(narrower)));
            self.0.push(selector);
        }
        self
    }

    /// Whether a Dataplane with these labels is among them.
    pub fn contains(&self, labels: &Labels) -> bool {
        self.0.iter().any(|selector| selector.matches(labels))
    }

    /// The labels of the selectors that none of these identities covers any more.
    pub fn list_former<'a>(self, identities: impl IntoIterator<Item = &'a Arc<Resource>>) -> Vec<Labels> {
        let current = Self::default().with(identities);
        let recorded = self.0.into_iter().map(|selector| selector.match_labels.unwrap_or_default());
        recorded.filter(|labels| !current.contains(labels)).collect()
    }

    /// Whether every Dataplane is among them.
    pub fn contains_all(&self) -> bool {
        self.0.iter().any(LabelSelector::is_empty)
    }

    /// A policy as proxies apply it: the default permission gets these proxies as its status, and then does not select them.
    pub fn exclude_from(&self, policy: &Arc<Resource>) -> Arc<Resource> {
        if self.0.is_empty() || !is_default_permission(policy) {
            return Arc::clone(policy);
        }
        Arc::new(Resource { status: Spec::from_typed(self.clone()).ok(), ..Resource::clone(policy) })
    }
}

/// The proxies of a mesh that must not run without an identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdentityRequirement {
    /// No proxy: the mesh has the mode `Plaintext`, or it has no mode and never had an identity.
    None,
    /// The proxies that identities have selected, in a mesh without a mode.
    Selected(SelectedProxies),
    /// All proxies: the mesh has the mode `Encrypted`, or was deleted together with its identities.
    All,
}

impl IdentityRequirement {
    /// Reads the Mesh and its records with `get`.
    pub fn read<'a>(mesh: &str, get: impl Fn(&Key) -> Option<&'a Arc<Resource>>) -> Self {
        match get(&Key::global(MESH, mesh)) {
            Some(mesh) if is_encrypted(&mesh.spec) => Self::All,
            Some(mesh) if is_plaintext(mesh) => Self::None,
            None => Self::All,
            Some(_) => {
                let selected = SelectedProxies::read(mesh, get);
                if selected.0.is_empty() { Self::None } else { Self::Selected(selected) }
            }
        }
    }

    /// The labels by which these proxies are selected.
    pub fn list_selectors(&self) -> Vec<Labels> {
        match self {
            Self::None => Vec::new(),
            Self::Selected(selected) => {
                selected.0.iter().map(|it| it.match_labels.clone().unwrap_or_default()).collect()
            }
            Self::All => vec![Labels::new()],
        }
    }

    /// Whether a Dataplane needs an identity. A zone ingress needs none, because it only forwards encrypted connections.
    pub fn applies_to(&self, dataplane: &Resource) -> bool {
        let is_required = match self {
            Self::None => false,
            Self::Selected(selected) => selected.contains(&dataplane.meta.labels),
            Self::All => true,
        };
        let only_forwards = |spec: &Dataplane| {
            spec.is_zone_proxy() && spec.inbounds().is_empty() && !spec.has_listener(ListenerType::ZoneEgress)
        };
        is_required && !dataplane.spec().is_some_and(only_forwards)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::registry::{DATAPLANE, MESH_IDENTITY};
    use crate::{Kind, Meta, Timestamp};

    fn build(kind: Kind, name: &str, spec: Value) -> Arc<Resource> {
        let spec = (kind.codec.decode)(spec).unwrap();
        let meta = Meta { labels: [("app".to_owned(), name.to_owned())].into(), ..Meta::new(Timestamp::UNIX_EPOCH) };
        Arc::new(Resource { key: Key::new(kind, "m", name), meta, spec, status: None })
    }

    fn build_identity(name: &str, labels: Value) -> Arc<Resource> {
        let provider = json!({"type": "Spire", "spire": {}});
        build(MESH_IDENTITY, name, json!({"selector": {"dataplane": {"matchLabels": labels}}, "provider": provider}))
    }

    #[test]
    fn only_the_widest_selectors_of_issuing_identities_of_users_are_kept() {
        let identities = [
            build_identity("mesh-identity-all-m", json!({})),
            build(MESH_IDENTITY, "announced", json!({"selector": {"dataplane": {}}})),
            build_identity("narrow", json!({"app": "web", "v": "1"})),
            build_identity("wide", json!({"app": "web"})),
            build_identity("again", json!({"app": "web", "v": "2"})),
        ];
        assert_eq!(json!(SelectedProxies::default().with(&identities)), json!([{"matchLabels": {"app": "web"}}]));
    }

    #[test]
    fn the_mode_and_the_record_decide_who_needs_an_identity() {
        let web = r#"[{"matchLabels": {"app": "web"}}]"#;
        let ingress = json!({"networking": {"address": "10.0.0.1", "listeners": [{"type": "ZoneIngress", "port": 1}]}});
        let proxies =
            [build(DATAPLANE, "web", json!({})), build(DATAPLANE, "db", json!({})), build(DATAPLANE, "web", ingress)];
        for (mode, record, expected) in [
            (Some("Encrypted"), None, [true, true, false]),
            (Some("FromALaterRelease"), None, [true, true, false]),
            (Some("Plaintext"), Some(web), [false, false, false]),
            (None, None, [false, false, false]),
            (None, Some(web), [true, false, false]),
            (None, Some("damaged"), [true, true, false]),
        ] {
            let mesh = build(MESH, "m", json!({"mode": mode}));
            let stored = record.map(|config| build(CONFIG, "record", json!({"config": config})));
            let get = |key: &Key| if key.kind == MESH { Some(&mesh) } else { stored.as_ref() };
            let requirement = IdentityRequirement::read("m", get);
            assert_eq!(proxies.each_ref().map(|it| requirement.applies_to(it)), expected, "{mode:?} {record:?}");
        }
    }
}
