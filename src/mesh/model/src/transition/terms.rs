//! What a caller and a server assume about each other.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::tls_terms::TlsTerms;
use crate::kinds::mesh_identity::{self, IdentitySelector, MeshIdentity, SpiffeIdTemplate};
use crate::kinds::selector::LabelSelector;
use crate::registry::MESH_IDENTITY;
use crate::{Key, Labels, Meta, Resource, Spec, Timestamp};

/// The terms of one mesh in one zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Terms {
    /// The proxies that are called with mTLS.
    pub encrypted: ProxySet,
    /// The identities that issue certificates.
    pub identities: BTreeSet<IdentityTerms>,
    pub tls: TlsTerms,
}

/// The parts in which some terms differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TermsDifference {
    pub encrypted: bool,
    pub identities: bool,
    pub tls: bool,
}

impl Terms {
    /// The parts in which any of the others differs from these terms.
    pub fn compare<'a>(&self, others: impl IntoIterator<Item = &'a Self>) -> TermsDifference {
        others.into_iter().fold(TermsDifference::default(), |found, other| TermsDifference {
            encrypted: found.encrypted || self.encrypted != other.encrypted,
            identities: found.identities || self.identities != other.identities,
            tls: found.tls || self.tls != other.tls,
        })
    }

    /// Whether a proxy with these labels could fail a call if it moved to the other terms before or after its peers.
    pub fn needs_steps_to(&self, other: &Self, labels: &Labels) -> bool {
        self.encrypted.contains(labels) != other.encrypted.contains(labels)
            || self.identities.symmetric_difference(&other.identities).any(|identity| identity.selects(labels))
            || !self.tls.is_compatible(&other.tls, labels)
    }
}

/// The proxies that have all labels of at least one selector. No selector is contained in another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProxySet(BTreeSet<Labels>);

impl ProxySet {
    /// Whether it has a proxy with these labels. Given a selector, it tells whether it has all proxies that this selects.
    pub fn contains(&self, labels: &Labels) -> bool {
        self.0.iter().any(|selector| matches(selector, labels))
    }

    /// Whether it has all proxies of the other set.
    pub fn includes(&self, other: &Self) -> bool {
        other.0.iter().all(|selector| self.contains(selector))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn list_selectors(&self) -> impl Iterator<Item = &Labels> {
        self.0.iter()
    }
}

impl FromIterator<Labels> for ProxySet {
    fn from_iter<I: IntoIterator<Item = Labels>>(selectors: I) -> Self {
        let all = BTreeSet::from_iter(selectors);
        let is_contained = |selector: &Labels| all.iter().any(|wider| wider != selector && matches(wider, selector));
        Self(all.iter().filter(|selector| !is_contained(selector)).cloned().collect())
    }
}

fn matches(selector: &Labels, labels: &Labels) -> bool {
    selector.iter().all(|(key, value)| labels.get(key) == Some(value))
}

/// The part of a MeshIdentity from which the SPIFFE IDs of its proxies follow.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IdentityTerms {
    name: String,
    pub selector: Labels,
    trust_domain: String,
    path: Option<String>,
}

impl IdentityTerms {
    /// `None` if the identity issues no certificate to any proxy.
    pub fn read(identity: &Resource, zone: &str) -> Option<Self> {
        Some(Self {
            name: identity.key.name.to_string(),
            selector: Self::read_selector(identity)?,
            trust_domain: mesh_identity::trust_domain(identity, zone).ok()?,
            path: identity.spec::<MeshIdentity>()?.spiffe_id.as_ref().and_then(|template| template.path.clone()),
        })
    }

    /// The labels of the proxies that get certificates from an identity; `None` if there are no such proxies.
    pub fn read_selector(identity: &Resource) -> Option<Labels> {
        let spec = identity.spec::<MeshIdentity>().filter(|spec| spec.provider.is_some())?;
        Some(spec.selector.as_ref()?.dataplane.as_ref()?.match_labels.clone().unwrap_or_default())
    }

    pub fn selects(&self, labels: &Labels) -> bool {
        matches(&self.selector, labels)
    }

    /// Whether the other one gives a proxy the same certificate, if both select it.
    pub fn issues_like(&self, other: &Self) -> bool {
        (&self.name, &self.trust_domain, &self.path) == (&other.name, &other.trust_domain, &other.path)
    }

    /// A MeshIdentity without a provider, which announces the same SPIFFE IDs.
    pub fn to_announcement(&self, mesh: &str) -> Option<Arc<Resource>> {
        let dataplane = Some(LabelSelector { match_labels: Some(self.selector.clone()) });
        let template = SpiffeIdTemplate { trust_domain: Some(self.trust_domain.clone()), path: self.path.clone() };
        let spec =
            MeshIdentity { selector: Some(IdentitySelector { dataplane }), spiffe_id: Some(template), provider: None };
        Some(Arc::new(Resource {
            key: Key::new(MESH_IDENTITY, mesh, &self.name),
            meta: Meta::new(Timestamp::UNIX_EPOCH),
            spec: Spec::from_typed(spec).ok()?,
            status: None,
        }))
    }
}
