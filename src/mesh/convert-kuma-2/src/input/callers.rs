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

/// Converts the selector in one field of a resource.
pub(crate) struct CallerReader<'a, 'job> {
    pub(crate) inventory: &'a Inventory<'a>,
    pub(crate) acceptance: &'a mut Acceptance<'job>,
    pub(crate) field: &'a str,
    pub(crate) effect: RuleEffect,
}

impl CallerReader<'_, '_> {
    /// The clients of an item of `from`.
    pub(crate) fn read_reference(self, old: &OldResource, reference: &Value) -> Result<Vec<CallerSet>> {
        let reference = OldRef::read(old, self.field, reference)?;
        let tags = reference.selected_tags(self.field)?;
        if !reference.proxy_types.is_empty() || tags.values().any(|value| value == ANY) {
            return refuse(
                self.field,
                "proxyTypes and \"*\" did not select clients: use kind Mesh, or name the services",
            );
        }
        self.read_tags(&tags)
    }

    pub(crate) fn read_tags(self, tags: &Labels) -> Result<Vec<CallerSet>> {
        let mut tags = without_any_service(tags);
        let is_known = |key: &str| key == SERVICE || self.inventory.has_kubernetes && key != ZONE && key != PROTOCOL;
        for (key, _) in tags.clone().iter().filter(|(key, value)| *value == ANY || !is_known(key)) {
            let reason = format!("a SPIFFE ID does not have the tag {key}");
            let remedy = "select the clients only by their service, and give them one of their own if needed";
            let Some(service) = tags.get(SERVICE) else { return refuse(self.field, format!("{reason}: {remedy}")) };
            let reason = format!("{reason}, so the rule would apply to all instances of {service}");
            self.acceptance.require(ConversionDifference::SharedIdentity, self.field, reason, remedy)?;
            tags.remove(key);
        }
        let only = |key: &str| tags.get(key).filter(|_| tags.len() == 1);
        if tags.is_empty() {
            Ok(vec![CallerSet::all(self.inventory)])
        } else if let Some(namespace) = only(NAMESPACE) {
            Ok(vec![CallerSet::Prefix(format!("spiffe://{}/ns/{namespace}/", self.inventory.mesh))])
        } else if let Some(service) = only(SERVICE).filter(|tag| !self.inventory.is_of_pods(tag)) {
            self.inventory.check_workload(self.field, service)?;
            Ok(vec![CallerSet::Exact(self.inventory.workload_id(service))])
        } else {
            self.read_pods(&tags)
        }
    }

    /// The service accounts of the Pods with these tags.
    fn read_pods(self, tags: &Labels) -> Result<Vec<CallerSet>> {
        let has_tags = |proxy: &&KnownProxy| {
            tags.iter().all(|(key, value)| proxy.inbounds.iter().any(|(_, own)| own.get(key) == Some(value)))
        };
        let (selected, others): (Vec<_>, Vec<_>) = self.inventory.proxies.iter().partition(has_tags);
        let ids: BTreeSet<_> = selected.iter().map(|proxy| self.inventory.spiffe_id(proxy)).collect();
        if ids.is_empty() {
            let reason = format!("no Pod of the input has the tags {tags:?}, so their service account is unknown");
            if self.effect != RuleEffect::Allow {
                return refuse(self.field, format!("{reason}: {}", self.inventory.advice()));
            }
            self.acceptance.require(
                ConversionDifference::UnknownClients,
                self.field,
                reason,
                self.inventory.advice(),
            )?;
        }
        for id in &ids {
            let sharing = others.iter().filter(|proxy| self.inventory.spiffe_id(proxy) == *id);
            let names = Vec::from_iter(BTreeSet::from_iter(sharing.map(|proxy| proxy.workload.as_str())));
            if !names.is_empty() {
                let reason = format!("these clients share the identity {id} with {}", names.join(", "));
                let remedy = "give them a service account of their own";
                self.acceptance.require(ConversionDifference::SharedIdentity, self.field, reason, remedy)?;
            }
        }
        Ok(ids.into_iter().map(CallerSet::Exact).collect())
    }
}
