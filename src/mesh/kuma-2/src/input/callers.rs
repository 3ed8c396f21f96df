//! Converts selectors of clients. Certificates had all tags of a proxy; now they have only its SPIFFE ID.

use std::collections::BTreeSet;

use model::Labels;
use model::labels::{NAMESPACE, ZONE};
use serde_json::{Value, json};

use super::inventory::Inventory;
use super::selectors::OldRef;
use super::source::OldResource;
use super::tags::{ANY, KnownProxy, PROTOCOL, SERVICE, without_any_service};
use crate::difference::ConversionDifference;
use crate::report::{Acceptance, Result, refuse};

/// Clients by their SPIFFE ID. Two sets are disjoint, or one covers the other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CallerSet {
    /// Ends with a slash.
    Prefix(String),
    Exact(String),
}

/// What a rule does to its clients. Leaving clients out is safe only for an allow.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RuleEffect {
    Allow,
    Other,
}

impl CallerSet {
    pub(crate) fn all(inventory: &Inventory<'_>) -> Self {
        Self::Prefix(format!("spiffe://{}/", inventory.mesh))
    }

    /// The clients of an item of `from`.
    pub(crate) fn from_reference(
        inventory: &Inventory<'_>,
        acceptance: &mut Acceptance<'_>,
        old: &OldResource,
        field: &str,
        reference: &Value,
        effect: RuleEffect,
    ) -> Result<Vec<Self>> {
        let reference = OldRef::read(old, field, reference)?;
        let tags = reference.selected_tags(field)?;
        if !reference.proxy_types.is_empty() || tags.values().any(|value| value == ANY) {
            return refuse(field, "proxyTypes and \"*\" did not select clients: use kind Mesh, or name the services");
        }
        Self::from_tags(inventory, acceptance, field, &tags, effect)
    }

    pub(crate) fn from_tags(
        inventory: &Inventory<'_>,
        acceptance: &mut Acceptance<'_>,
        field: &str,
        tags: &Labels,
        effect: RuleEffect,
    ) -> Result<Vec<Self>> {
        let mut tags = without_any_service(tags);
        let is_known = |key: &str| key == SERVICE || inventory.has_kubernetes && key != ZONE && key != PROTOCOL;
        for (key, _) in tags.clone().iter().filter(|(key, value)| *value == ANY || !is_known(key)) {
            let reason = format!("a SPIFFE ID does not have the tag {key}");
            let remedy = "select the clients only by their service, and give them one of their own if needed";
            if !tags.contains_key(SERVICE) {
                return refuse(field, format!("{reason}: {remedy}"));
            }
            acceptance.require(ConversionDifference::SharedIdentity, field, reason, remedy)?;
            tags.remove(key);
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
            Self::from_pods(inventory, acceptance, field, &tags, effect)
        }
    }

    /// The service accounts of the Pods with these tags.
    fn from_pods(
        inventory: &Inventory<'_>,
        acceptance: &mut Acceptance<'_>,
        field: &str,
        tags: &Labels,
        effect: RuleEffect,
    ) -> Result<Vec<Self>> {
        let has_tags = |proxy: &&KnownProxy| {
            tags.iter().all(|(key, value)| proxy.inbounds.iter().any(|(_, own)| own.get(key) == Some(value)))
        };
        let (selected, others): (Vec<_>, Vec<_>) = inventory.proxies.iter().partition(has_tags);
        let ids: BTreeSet<_> = selected.iter().map(|proxy| inventory.spiffe_id(proxy)).collect();
        if ids.is_empty() {
            let reason = format!("no Pod of the input has the tags {tags:?}, so their service account is unknown");
            if effect != RuleEffect::Allow {
                return refuse(field, format!("{reason}: {}", inventory.advice()));
            }
            acceptance.require(ConversionDifference::UnknownClients, field, reason, inventory.advice())?;
        }
        for id in &ids {
            let sharing = others.iter().filter(|proxy| inventory.spiffe_id(proxy) == *id);
            let names = Vec::from_iter(BTreeSet::from_iter(sharing.map(|proxy| proxy.workload.as_str())));
            if !names.is_empty() {
                let reason = format!("these clients share the identity {id} with {}", names.join(", "));
                let remedy = "give them a service account of their own";
                acceptance.require(ConversionDifference::SharedIdentity, field, reason, remedy)?;
            }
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
