//! A decoded policy and its precedence.

use std::cmp::{Ordering, Reverse};
use std::sync::Arc;

use model::kinds::mesh_identity::SelectedProxies;
use model::kinds::mesh_request_authentication::MeshRequestAuthentication;
use model::kinds::target_ref::RefKind;
use model::labels::{DISPLAY_NAME, NAMESPACE, ROUTE_CREATION_TIME, gateway_route, namespace_of_http_route};
use model::{Key, Resource, producer, registry};
use serde_json::Value;

use crate::policy_spec::{PolicySpec, PolicySpecError};
use crate::target_ref::rank;
use model::kri::{Kri, display_name};

/// The control plane on which a resource was created, in order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PolicyOrigin {
    /// The global control plane.
    Global,
    Unset,
    /// A zone control plane.
    Zone,
}

impl PolicyOrigin {
    /// Reads the label of a resource.
    pub fn from_resource(resource: &Resource) -> Self {
        match resource.label("kuma.io/origin") {
            Some("global") => Self::Global,
            Some("zone") => Self::Zone,
            _ => Self::Unset,
        }
    }
}

/// Who a policy belongs to, in order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PolicyRole {
    /// The mesh operator. This is the default.
    System,
    /// The owner of a service, for all its clients.
    Producer,
    /// The owner of a client, for its own calls.
    Consumer,
    /// The owner of a workload, for its own proxy.
    WorkloadOwner,
}

impl PolicyRole {
    /// Reads the label of a resource. An unknown role counts as the lowest one, [`PolicyRole::System`].
    pub fn from_resource(resource: &Resource) -> Self {
        match resource.label("kuma.io/policy-role") {
            Some("producer") => Self::Producer,
            Some("consumer") => Self::Consumer,
            Some("workload-owner") => Self::WorkloadOwner,
            _ => Self::System,
        }
    }
}

/// A policy with the data that matching needs.
#[derive(Debug)]
pub struct Policy {
    /// The stored policy.
    pub resource: Arc<Resource>,
    /// Its spec.
    pub spec: PolicySpec,
    /// The identifier.
    pub kri: Kri,
    /// Where it was created.
    pub origin: PolicyOrigin,
    /// Who it belongs to.
    pub role: PolicyRole,
    /// Whether it is a producer policy with unsafe fields, which applies only in its own namespace.
    pub is_confined: bool,
    /// Whether it is only evaluated and never applied (label `kuma.io/effect: shadow`).
    pub shadow: bool,
    /// Whether it is an unedited default policy of its mesh. These have the lowest precedence.
    pub is_default: bool,
}

/// The item of a policy that a rule comes from.
#[derive(Clone, Debug)]
pub struct RuleOrigin {
    /// The policy.
    pub policy: Arc<Policy>,
    /// The index in `rules` or `to` of the policy.
    pub rule_index: usize,
}

/// An invalid policy, and why it is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidPolicy {
    pub key: Key,
    pub message: String,
}

impl Policy {
    /// Decodes a stored policy. The rules of a MeshRequestAuthentication get the keys from its status.
    ///
    /// # Errors
    /// If its spec is invalid.
    pub fn read(resource: &Arc<Resource>) -> Result<Self, PolicySpecError> {
        let authentication = resource.spec::<MeshRequestAuthentication>().zip(resource.status());
        let with_keys = authentication.map(|(spec, status)| serde_json::json!(spec.with_keys(status)).to_string());
        let spec = PolicySpec::decode(resource.key.kind, with_keys.as_deref().unwrap_or(resource.spec.json()))?;
        Ok(Self::with_spec(resource, spec))
    }

    /// Replaces an invalid policy that protects traffic. It still selects the same dataplanes, but its
    /// configuration is invalid, so that the policy fails closed. `None` for other kinds.
    pub(crate) fn unreadable(resource: &Arc<Resource>) -> Option<Self> {
        resource.key.kind.fails_closed.then(|| Self::with_spec(resource, PolicySpec::unreadable(resource.spec.json())))
    }

    fn with_spec(resource: &Arc<Resource>, mut spec: PolicySpec) -> Self {
        let role = PolicyRole::from_resource(resource);
        let namespace = resource.label(NAMESPACE).filter(|own| spec.target_ref.label(NAMESPACE) != Some(own));
        // A producer's route runs in the clients of others. Its backends must stay in its namespace, also after merging.
        if role == PolicyRole::Producer
            && registry::ROUTES.contains(&resource.key.kind)
            && let Some(namespace) = namespace
        {
            spec.to.iter_mut().for_each(|item| name_namespace(&mut item.conf, namespace));
        }
        Self {
            spec,
            kri: Kri::from_resource(resource),
            origin: PolicyOrigin::from_resource(resource),
            role,
            is_confined: role == PolicyRole::Producer && producer::is_confined(resource),
            shadow: resource.label("kuma.io/effect") == Some("shadow"),
            is_default: model::defaults::is_default_policy(resource),
            resource: Arc::clone(resource),
        }
    }

    /// For the default permission, the proxies that it does not select: see [`SelectedProxies::exclude_from`].
    pub fn list_excluded(&self) -> Option<&SelectedProxies> {
        self.resource.status()
    }

    /// Zone and namespace of its author; `None` for the operator.
    pub(crate) fn author(&self) -> Option<(&str, &str)> {
        let namespace = match self.role {
            PolicyRole::System => namespace_of_http_route(&self.resource.meta.labels)?,
            PolicyRole::Producer | PolicyRole::Consumer | PolicyRole::WorkloadOwner => &self.kri.namespace,
        };
        Some((&self.kri.zone, namespace))
    }

    /// Whether the owner of a service wrote it for all clients, also as an HTTPRoute.
    pub(crate) fn is_of_producer(&self) -> bool {
        let is_of_http_route = self.role == PolicyRole::System && self.author().is_some();
        self.role == PolicyRole::Producer || is_of_http_route && self.spec.target_ref.kind == RefKind::Mesh
    }

    /// The zone and namespace of its author, if that is the owner of a service, who writes for the proxies of others.
    pub fn producer(&self) -> Option<(&str, &str)> {
        self.author().filter(|_| self.is_of_producer())
    }

    /// The name for the last comparison between equal policies.
    pub fn display_name(&self) -> &str {
        display_name(&self.resource)
    }

    fn has_section(&self) -> bool {
        self.spec.target_ref.kind == RefKind::Dataplane && self.spec.target_ref.section().is_some()
    }

    /// The part of the sort key before the kind in `to`.
    fn head(&self) -> (bool, u8, bool, PolicyOrigin, PolicyRole) {
        (!self.is_default, rank(&self.spec.target_ref.kind), self.has_section(), self.origin, self.role)
    }

    /// The part of the sort key after it. A hand-written policy wins, then the older Gateway API route, then the smaller name.
    /// Identifier and key make the order total.
    fn tail(&self) -> (Reverse<Option<i64>>, Reverse<&str>, &Kri, &Key) {
        let created = self.resource.label(ROUTE_CREATION_TIME).and_then(|time| time.parse().ok());
        let name = gateway_route(&self.resource.meta.labels).map_or_else(|| self.display_name(), |(name, _)| name);
        (Reverse(created), Reverse(name), &self.kri, &self.resource.key)
    }

    /// For the keys of caches: its names, its author, and what decides its precedence.
    pub fn cache_key(&self) -> impl std::hash::Hash {
        (self.head(), self.tail(), self.author(), self.is_of_producer(), gateway_route(&self.resource.meta.labels))
    }

    /// The same for an item of `to`, with its conf.
    pub fn cache_key_of_item(&self, index: usize) -> impl std::hash::Hash {
        let item = self.spec.to.get(index);
        let item = item.map(|item| (rank(&item.target_ref.kind), item.target_ref.section(), item.conf.to_string()));
        (self.cache_key(), index, item)
    }

    /// Compares by precedence; the lower one is less.
    pub fn precedence(&self, other: &Self) -> Ordering {
        self.head().cmp(&other.head()).then_with(|| self.tail().cmp(&other.tail()))
    }

    /// Why it has a lower precedence than `winner`, in words. `items` are the indexes in `to` of both.
    pub fn why_lower(&self, winner: &Self, items: Option<(usize, usize)>) -> &'static str {
        let targets = items.and_then(|(own, other)| self.spec.to.get(own).zip(winner.spec.to.get(other)));
        let targets = targets.map(|(own, other)| (&own.target_ref, &other.target_ref));
        let names_port = targets.is_some_and(|(a, b)| a.kind == RefKind::MeshService && a.section() < b.section());
        let own = self.head();
        let other = winner.head();
        let criteria = [
            (own.0 != other.0, "an unedited default policy has the lowest precedence"),
            (own.1 != other.1, "a policy for Dataplanes overrides one for the Mesh"),
            (own.2 != other.2, "a policy for one inbound overrides one for all inbounds"),
            (own.3 != other.3, "a policy of the zone overrides one of the global control plane"),
            (own.4 != other.4, "by role: workload-owner overrides consumer, producer and system, in this order"),
            (targets.is_some_and(|(a, b)| a.kind != b.kind), "an item with a more specific targetRef overrides it"),
            (names_port, "an item for one port overrides one for the whole service"),
            (self.tail().0 != winner.tail().0, "a policy, or an older route, overrides a Gateway API route"),
            (self.tail().1 != winner.tail().1, "of equally specific policies, the first name in the alphabet wins"),
            (self.tail() != winner.tail(), "of equal names, the last zone and namespace in the alphabet wins"),
        ];
        criteria.into_iter().find(|(decides, _)| *decides).map_or("a later item overrides an earlier one", |it| it.1)
    }

    /// Compares items of `to` by precedence; the lower one is less. The policies are compared before the
    /// items.
    pub fn to_precedence(&self, item: usize, other: &Self, other_item: usize) -> Ordering {
        let (Some(a), Some(b)) = (self.spec.to.get(item), other.spec.to.get(other_item)) else {
            return item.cmp(&other_item);
        };
        let a = &a.target_ref;
        let b = &b.target_ref;
        let section = match (&a.kind, &b.kind) {
            (RefKind::MeshService, RefKind::MeshService) => a.section().is_some().cmp(&b.section().is_some()),
            _ => Ordering::Equal,
        };
        self.head()
            .cmp(&other.head())
            .then_with(|| rank(&a.kind).cmp(&rank(&b.kind)))
            .then(section)
            .then_with(|| self.tail().cmp(&other.tail()))
            .then(item.cmp(&other_item))
    }
}

/// Writes a namespace into all backends in a conf that have a name, but no namespace.
fn name_namespace(conf: &mut Value, namespace: &str) {
    if let Some(Value::Object(labels)) = conf.get_mut("labels") {
        if labels.contains_key(DISPLAY_NAME) && labels.get(NAMESPACE).is_none_or(|named| named == "") {
            labels.insert(NAMESPACE.to_owned(), namespace.into());
        }
        return;
    }
    match conf {
        Value::Object(fields) => fields.values_mut().for_each(|field| name_namespace(field, namespace)),
        Value::Array(items) => items.iter_mut().for_each(|item| name_namespace(item, namespace)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
