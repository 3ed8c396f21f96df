//! Converts selectors of clients. Certificates had all tags of a proxy; now they have only its SPIFFE ID.

use std::collections::BTreeSet;

use model::Labels;
use model::labels::{NAMESPACE, ZONE};
use serde_json::{Value, json};

use super::inventory::Inventory;
use super::selectors::OldRef;
use super::source::OldResource;
use super::tags::{ANY, KnownProxy, PROTOCOL, SERVICE, without_any_service};
use crate::report::{Result, refuse};

/// Clients by their SPIFFE ID. Two sets are disjoint, or one covers the other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CallerSet {
    /// Ends with a slash.
    Prefix(String),
    Exact(String),
}

impl CallerSet {
    pub(crate) fn all(inventory: &Inventory<'_>) -> Self {
        Self::Prefix(format!("spiffe://{}/", inventory.mesh))
    }

    /// The clients of an item of `from`.
    pub(crate) fn from_reference(
        inventory: &Inventory<'_>,
        old: &OldResource,
        field: &str,
        reference: &Value,
    ) -> Result<Vec<Self>> {
        let reference = OldRef::read(old, field, reference)?;
        let tags = reference.selected_tags(field)?;
        if !reference.proxy_types.is_empty() || tags.values().any(|value| value == ANY) {
            return refuse(field, "proxyTypes and \"*\" did not select clients: use kind Mesh, or name the services");
        }
        Self::from_tags(inventory, field, &tags)
    }

    pub(crate) fn from_tags(inventory: &Inventory<'_>, field: &str, tags: &Labels) -> Result<Vec<Self>> {
        let tags = without_any_service(tags);
        let is_known = |key: &str| key == SERVICE || inventory.has_kubernetes && key != ZONE && key != PROTOCOL;
        if let Some((key, _)) = tags.iter().find(|(key, value)| *value == ANY || !is_known(key)) {
            return refuse(
                field,
                format!(
                    "a SPIFFE ID does not have the tag {key}: select the clients only by their service, and give them one of their own if needed"
                ),
            );
        }
        let only = |key: &str| tags.get(key).filter(|_| tags.len() == 1);
        if tags.is_empty() {
            Ok(vec![Self::all(inventory)])
        } else if let Some(namespace) = only(NAMESPACE) {
            Ok(vec![Self::Prefix(format!("spiffe://{}/ns/{namespace}/", inventory.mesh))])
        } else if let Some(service) = only(SERVICE).filter(|tag| !inventory.is_of_pods(tag)) {
            inventory.check_workload(field, service)?;
            Ok(vec![Self::Exact(inventory.workload_id(service))])
        } else {
            Self::from_pods(inventory, field, &tags)
        }
    }

    /// The service accounts of the Pods with these tags, if no other Pod uses them.
    fn from_pods(inventory: &Inventory<'_>, field: &str, tags: &Labels) -> Result<Vec<Self>> {
        let has_tags = |proxy: &&KnownProxy| {
            tags.iter().all(|(key, value)| proxy.inbounds.iter().any(|(_, own)| own.get(key) == Some(value)))
        };
        let (selected, others): (Vec<_>, Vec<_>) = inventory.proxies.iter().partition(has_tags);
        let ids: BTreeSet<_> = selected.iter().map(|proxy| inventory.spiffe_id(proxy)).collect();
        if ids.is_empty() {
            return refuse(
                field,
                format!(
                    "no Pod of the input has the tags {tags:?}, so their service account is unknown: {}",
                    inventory.advice()
                ),
            );
        }
        if let Some(other) = others.iter().find(|proxy| ids.contains(&inventory.spiffe_id(proxy))) {
            let (id, name) = (inventory.spiffe_id(other), &other.workload);
            return refuse(
                field,
                format!(
                    "these clients would share the identity {id} with {name}: give them a service account of their own"
                ),
            );
        }
        Ok(ids.into_iter().map(Self::Exact).collect())
    }

    pub(crate) fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Prefix(prefix), Self::Prefix(id) | Self::Exact(id)) => id.starts_with(prefix),
            (Self::Exact(_), _) => self == other,
        }
    }

    pub(crate) fn intersection<'a>(&'a self, other: &'a Self) -> Option<&'a Self> {
        if self.covers(other) { Some(other) } else { other.covers(self).then_some(self) }
    }

    /// An item of `matches`, `allow` or `deny`.
    pub(crate) fn matcher(&self) -> Value {
        match self {
            Self::Prefix(value) => json!({"spiffeID": {"type": "Prefix", "value": value}}),
            Self::Exact(value) => json!({"spiffeID": {"type": "Exact", "value": value}}),
        }
    }
}
