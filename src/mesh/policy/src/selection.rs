//! Which policies select a dataplane, and which of its inbounds.

mod by_inbound;
pub mod gateway_routes;
pub(crate) mod index;
pub mod plaintext;
pub mod protection;
mod selector;

pub use by_inbound::ByInbound;
pub(crate) use selector::Selector;

use std::fmt;
use std::sync::Arc;

use model::kinds::mesh_gateway::GatewayListener;
use model::kinds::target_ref::RefKind;
use model::labels::NAMESPACE;
use model::{Labels, Resource};
use serde::Deserialize;

use self::index::{LabelHash, label_hash};
use crate::policy::{Policy, PolicyOrigin, PolicyRole};
use crate::policy_spec::PolicySpecError;
use model::kri::display_name;

/// The address of an inbound, or of a listener of a zone proxy or gateway.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InboundKey {
    /// The address of the inbound, or else of the dataplane. For a gateway it is the hostname of the listener.
    pub address: Arc<str>,
    pub port: u32,
}

impl fmt::Display for InboundKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.address, self.port)
    }
}

/// The fields of a dataplane that matter for matching.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxySubject {
    labels: Labels,
    label_hashes: Box<[LabelHash]>,
    zone_origin: bool,
    /// Section names of inbounds and listeners.
    inbounds: ByInbound<Arc<str>>,
    trusts_producers: bool,
    is_gateway: bool,
}

#[derive(Deserialize)]
struct RawDataplane {
    #[serde(default)]
    networking: RawNetworking,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RawNetworking {
    address: String,
    inbound: Vec<RawInbound>,
    listeners: Vec<RawInbound>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RawInbound {
    address: String,
    port: u32,
    name: String,
}

impl ProxySubject {
    /// Decodes a Dataplane.
    ///
    /// # Errors
    /// If its spec is invalid.
    pub fn read(dataplane: &Resource) -> Result<Self, PolicySpecError> {
        let raw: RawDataplane = serde_json::from_str(dataplane.spec.json()).map_err(PolicySpecError::new)?;
        let networking = raw.networking;
        let inbounds = networking.inbound.iter().chain(&networking.listeners).map(|inbound| {
            let address = if inbound.address.is_empty() { &networking.address } else { &inbound.address };
            let section = if inbound.name.is_empty() { inbound.port.to_string() } else { inbound.name.clone() };
            (InboundKey { address: address.as_str().into(), port: inbound.port }, section.into())
        });
        let mut labels = dataplane.meta.labels.clone();
        labels.insert("kuma.io/display-name".to_owned(), display_name(dataplane).to_owned());
        Ok(Self {
            label_hashes: labels.iter().map(|(key, value)| label_hash((key, value))).collect(),
            labels,
            zone_origin: PolicyOrigin::from_resource(dataplane) == PolicyOrigin::Zone,
            inbounds: inbounds.collect(),
            trusts_producers: false,
            is_gateway: false,
        })
    }

    /// Sets whether all policies of the producers in its zone apply, as in Kuma (`policies.trustProducers`).
    #[must_use]
    pub fn trusting_producers(self, trusts_producers: bool) -> Self {
        Self { trusts_producers, ..self }
    }

    /// Replaces its inbounds by the listeners of its gateway.
    #[must_use]
    pub fn with_gateway_listeners(self, listeners: &[GatewayListener]) -> Self {
        let key = |it: &GatewayListener| InboundKey { address: it.hostname().into(), port: it.port.into() };
        Self {
            inbounds: listeners.iter().map(|it| (key(it), it.section_name().into())).collect(),
            is_gateway: true,
            ..self
        }
    }

    /// The inbounds and the listeners, with their section names.
    pub fn inbounds(&self) -> impl Iterator<Item = (&InboundKey, &str)> {
        self.inbounds.iter().map(|(key, section)| (key, &**section))
    }

    /// Whether an inbound has this section name.
    fn has_section(&self, section: &str) -> bool {
        self.inbounds.values().any(|name| **name == *section)
    }

    fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key).map(String::as_str).filter(|value| !value.is_empty())
    }
}

/// How a policy selects a dataplane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    /// Not at all.
    None,
    /// The dataplane and all its inbounds.
    All,
    /// The dataplane and the inbounds with this section name.
    Section(Arc<str>),
}

impl Selection {
    /// Whether it includes the inbound with this section name.
    pub fn covers(&self, section: &str) -> bool {
        match self {
            Self::None => false,
            Self::All => true,
            Self::Section(name) => **name == *section,
        }
    }
}

/// Whether and how `policy` selects the dataplane.
///
/// A dataplane without inbounds is selected too, so that policies for its outgoing traffic apply. (In Kuma
/// no policy selects it.)
pub fn select(policy: &Policy, subject: &ProxySubject) -> Selection {
    Selector::new(policy).select(subject)
}

/// Whether `policy` would select the dataplane if it had no `sectionName`.
pub fn matches_labels(policy: &Policy, subject: &ProxySubject) -> bool {
    Selector::new(policy).matches_labels(subject)
}

/// Labels that every dataplane has which the policy selects.
pub fn required_labels(policy: &Policy) -> impl Iterator<Item = (&str, &str)> {
    let target = &policy.spec.target_ref;
    let of_target = target.labels.iter().filter(|_| target.kind == RefKind::Dataplane).flatten();
    let is_namespaced = matches!(policy.role, PolicyRole::Consumer | PolicyRole::WorkloadOwner);
    let namespace = is_namespaced.then(|| policy.resource.label(NAMESPACE)).flatten();
    of_target.map(|(key, value)| (key.as_str(), value.as_str())).chain(namespace.map(|name| (NAMESPACE, name)))
}

/// The [`required_labels`] as a map, for a lookup in a [`LabelIndex`](crate::label_index::LabelIndex).
pub fn collect_required_labels(policy: &Policy) -> Labels {
    required_labels(policy).map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}
