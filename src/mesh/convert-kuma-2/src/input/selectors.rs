//! Converts selectors of proxies, and checks that they still select the same proxies of the input.

use std::cmp::Reverse;

use model::labels::{DISPLAY_NAME, NAMESPACE, WORKLOAD, ZONE, is_reserved};
use model::{Labels, Timestamp};
use serde::Deserialize;
use serde_json::{Value, json};

use super::fields::decode;
use super::inventory::Inventory;
use super::source::OldResource;
use super::tags::{ANY, ClusterTag, KnownProxy, SERVICE, are_compatible, has_all, one_label, without_any_service};
use crate::report::{Result, refuse};

/// An item of `sources`, `destinations` or `selectors`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TagSelector {
    #[serde(rename = "match")]
    pub(crate) tags: Labels,
}

/// A policy with `sources` and `destinations`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ConnectionPolicy {
    pub(crate) sources: Vec<TagSelector>,
    pub(crate) destinations: Vec<TagSelector>,
    #[serde(default)]
    pub(crate) conf: Value,
}

impl ConnectionPolicy {
    pub(crate) fn read(old: &OldResource) -> Result<Self> {
        let policy: Self = decode("", &old.spec)?;
        for (field, selectors) in [("sources", &policy.sources), ("destinations", &policy.destinations)] {
            if selectors.is_empty() || selectors.iter().any(|selector| selector.tags.is_empty()) {
                return refuse(field, "must have an item, and each item must have a tag");
            }
        }
        Ok(policy)
    }
}

/// The kinds of references, by rising precedence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(crate) enum OldRefKind {
    #[default]
    Mesh,
    Dataplane,
    MeshSubset,
    MeshGateway,
    MeshService,
    MeshExternalService,
    MeshMultiZoneService,
    MeshServiceSubset,
    #[serde(rename = "MeshHTTPRoute")]
    MeshHttpRoute,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
pub(crate) enum OldProxyType {
    Sidecar,
    Gateway,
}

/// A `targetRef` or a `backendRef`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct OldRef {
    pub(crate) kind: OldRefKind,
    pub(crate) name: Option<String>,
    pub(crate) namespace: Option<String>,
    pub(crate) tags: Labels,
    pub(crate) labels: Labels,
    pub(crate) section_name: Option<String>,
    pub(crate) proxy_types: Vec<OldProxyType>,
    mesh: Option<String>,
}

impl OldRef {
    pub(crate) fn read(old: &OldResource, field: &str, value: &Value) -> Result<Self> {
        let reference: Self = decode(field, value)?;
        if reference.mesh.as_ref().is_some_and(|mesh| *mesh != old.mesh) {
            return refuse(field, "a policy cannot refer to another mesh: remove the reference");
        }
        Ok(reference)
    }

    /// The tags by which it selects proxies.
    pub(crate) fn selected_tags(&self, field: &str) -> Result<Labels> {
        let is_by_tags = self.labels.is_empty() && self.namespace.is_none() && self.section_name.is_none();
        let service = match (self.kind, &self.name) {
            (OldRefKind::Mesh, _) if is_by_tags && self.tags.is_empty() => Labels::new(),
            (OldRefKind::MeshSubset, None) if is_by_tags => Labels::new(),
            (OldRefKind::MeshService, Some(name)) if is_by_tags && self.tags.is_empty() => one_label(SERVICE, name),
            (OldRefKind::MeshServiceSubset, Some(name)) if is_by_tags => one_label(SERVICE, name),
            (OldRefKind::MeshHttpRoute, _) => return refuse(field, "select the route in to[].targetRef"),
            _ => {
                return refuse(
                    field,
                    "expected Mesh, MeshSubset with tags, MeshService with a service tag as its name, or MeshServiceSubset with both",
                );
            }
        };
        Ok(service.into_iter().chain(self.tags.clone()).collect())
    }

    /// Its labels, with those that replace `name` and `namespace`.
    pub(crate) fn selected_labels(&self, old: &OldResource) -> Labels {
        let namespace =
            self.namespace.as_ref().or(old.namespace.as_ref().filter(|_| self.name.is_some() && old.is_object));
        let named = [(DISPLAY_NAME, self.name.as_ref()), (NAMESPACE, namespace)];
        let named = named.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?.clone())));
        self.labels.clone().into_iter().chain(named).collect()
    }
}

/// The precedence of a policy in Kuma 2.x, before its name is compared. The greater one won.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OldRank {
    /// A field of the Mesh.
    #[default]
    Mesh,
    /// Of the policies with tag selectors, only the best one applied.
    Tags { count: usize, exact: usize, created: Option<Timestamp> },
    /// Policies with a `targetRef` were merged.
    Reference { kind: OldRefKind, is_named: bool, has_section: bool, origin: bool, is_namespaced: bool },
}

impl OldRank {
    pub(crate) fn from_tags(old: &OldResource, selectors: &[&TagSelector]) -> Self {
        let values = || selectors.iter().flat_map(|selector| selector.tags.values());
        Self::Tags {
            count: values().count(),
            exact: values().filter(|value| *value != ANY).count(),
            created: old.created,
        }
    }

    pub(crate) fn from_reference(old: &OldResource, top: &OldRef) -> Self {
        Self::Reference {
            kind: top.kind,
            is_named: top.kind == OldRefKind::Dataplane && top.name.is_some(),
            has_section: top.section_name.is_some(),
            origin: old.origin_rank(),
            is_namespaced: old.is_namespaced,
        }
    }

    /// The whole sort key: of equal ranks, the smaller name won.
    pub(crate) fn with_name(self, old: &OldResource) -> (Self, Reverse<&str>) {
        (self, Reverse(old.display_name()))
    }
}

/// What a policy configures.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Configured {
    Inbounds,
    WholeProxy,
}

/// Proxies by their labels, and one or all of their inbounds.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProxyTarget {
    pub(crate) labels: Labels,
    pub(crate) section: Option<String>,
}

impl ProxyTarget {
    pub(crate) fn from_tags(inventory: &Inventory<'_>, field: &str, tags: &Labels, part: Configured) -> Result<Self> {
        let tags = without_any_service(tags);
        let mut target = Self { labels: tags.clone(), section: None };
        let service = target.labels.remove(SERVICE);
        for (key, value) in &target.labels {
            if value == ANY || is_reserved(key) && key != NAMESPACE && key != ZONE {
                return refuse(
                    field,
                    format!(
                        "labels cannot express the tag {key}: {value:?}: select by the service, or by exact values of your own tags"
                    ),
                );
            }
        }
        let selector = match &service {
            None => Labels::new(),
            Some(tag) if inventory.is_external(tag) => {
                return refuse(
                    field,
                    format!("{tag} is an external service: write a policy for the zone egress that matches its sni"),
                );
            }
            Some(tag) if inventory.is_of_pods(tag) => inventory.service(field, tag)?.selector.clone(),
            Some(tag) => inventory.check_workload(field, tag).map(|()| one_label(WORKLOAD, tag))?,
        };
        if !are_compatible(&selector, &target.labels) {
            return refuse(
                field,
                "the tags contradict the selector of the Service, and select nothing: remove the item",
            );
        }
        target.labels.extend(selector);
        if part == Configured::Inbounds && service.as_deref().and_then(ClusterTag::parse).is_some() {
            let mut inbounds = inventory.proxies.iter().flat_map(|proxy| &proxy.inbounds);
            let Some((section, _)) = inbounds.find(|(_, own)| own.get(SERVICE) == service.as_ref()) else {
                return refuse(field, format!("the input has no Pods of this Service: {}", inventory.advice()));
            };
            target.section = Some(section.clone()).filter(|section| !section.is_empty());
        }
        target.checked(inventory, field, |proxy, section| {
            let mut inbounds =
                proxy.inbounds.iter().filter(|(own, _)| part == Configured::WholeProxy || own == section);
            inbounds.any(|(_, own)| has_all(own, &tags))
        })
    }

    /// Converts the top-level `targetRef`, except for its `proxyTypes`.
    pub(crate) fn from_reference(
        inventory: &Inventory<'_>,
        old: &OldResource,
        top: &OldRef,
        part: Configured,
    ) -> Result<Self> {
        let field = "spec.targetRef";
        if top.kind != OldRefKind::Dataplane || !top.tags.is_empty() {
            return Self::from_tags(inventory, field, &top.selected_tags(field)?, part);
        }
        let labels = top.selected_labels(old);
        let target = Self { labels: labels.clone(), section: None };
        let target = target.checked(inventory, field, |proxy, _| has_all(&proxy.old_labels, &labels))?;
        Ok(Self { section: top.section_name.clone().filter(|section| !section.is_empty()), ..target })
    }

    fn checked(
        self,
        inventory: &Inventory<'_>,
        field: &str,
        was_selected: impl Fn(&KnownProxy, &str) -> bool,
    ) -> Result<Self> {
        for proxy in &inventory.proxies {
            if proxy.inbounds.iter().any(|(section, _)| was_selected(proxy, section) != self.selects(proxy, section)) {
                return refuse(
                    field,
                    format!(
                        "would select other inbounds of {} than before, because tags become labels: select by a label that only the intended proxies have",
                        proxy.workload
                    ),
                );
            }
        }
        Ok(self)
    }

    pub(crate) fn selects(&self, proxy: &KnownProxy, section: &str) -> bool {
        has_all(&proxy.labels, &self.labels) && self.section.as_ref().is_none_or(|own| own == section)
    }

    /// Whether it selects all that `other` can select.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        has_all(&other.labels, &self.labels) && (self.section.is_none() || self.section == other.section)
    }

    /// What both select; `None` if no proxy can match both.
    pub(crate) fn intersection(&self, other: &Self) -> Option<Self> {
        let share_section = self.section.is_none() || other.section.is_none() || self.section == other.section;
        (share_section && are_compatible(&self.labels, &other.labels)).then(|| Self {
            labels: self.labels.clone().into_iter().chain(other.labels.clone()).collect(),
            section: self.section.clone().or(other.section.clone()),
        })
    }

    /// Its `targetRef`; null for the whole mesh.
    pub(crate) fn reference(&self) -> Value {
        if *self == Self::default() {
            return Value::Null;
        }
        json!({"kind": "Dataplane", "labels": self.labels, "sectionName": self.section})
    }
}
