//! The fields of a policy that decide which dataplanes and inbounds it selects.

use model::GatewayRules;
use model::kinds::mesh_identity::SelectedProxies;
use model::kinds::target_ref::{RefKind, TargetRef};
use model::labels::{NAMESPACE, ZONE};

use super::{ProxySubject, Selection};
use crate::policy::{Policy, PolicyOrigin, PolicyRole};
use crate::target_ref::includes;

/// Selection reads nothing else of a policy, so policies with equal selectors select the same.
#[derive(PartialEq)]
pub(crate) struct Selector<'a> {
    target: &'a TargetRef,
    /// The zone of the dataplanes; `None` for all zones.
    zone: Option<&'a str>,
    /// The namespace of the dataplanes; `None` for all namespaces.
    namespace: Option<&'a str>,
    /// The namespace of the dataplanes whose inbounds get the `rules`; `None` for all that are selected.
    rules_namespace: Option<&'a str>,
    /// See [`Policy::is_confined`].
    is_confined: bool,
    excluded: Option<&'a SelectedProxies>,
    at_gateway: GatewayRules,
}

impl<'a> Selector<'a> {
    /// A producer decides about calls to its service in all zones and namespaces, and else only about its own namespace. (In Kuma its
    /// `rules` apply to all dataplanes.) Other policies from a zone stay in that zone, and in their namespace unless they are the
    /// operator's.
    pub(crate) fn new(policy: &'a Policy) -> Self {
        let is_producer = policy.role == PolicyRole::Producer;
        let is_for_all_clients = is_producer && !policy.is_confined;
        // A producer's policy from another zone has the origin of the global control plane that passed it on.
        let is_for_one_zone = !is_for_all_clients && (policy.is_confined || policy.origin == PolicyOrigin::Zone);
        let read = |label| policy.resource.label(label).unwrap_or_default();
        Self {
            target: &policy.spec.target_ref,
            zone: is_for_one_zone.then(|| read(ZONE)).filter(|zone| !zone.is_empty()),
            namespace: (policy.role != PolicyRole::System && !is_for_all_clients).then(|| read(NAMESPACE)),
            rules_namespace: (is_producer && !policy.spec.rules.is_empty()).then(|| read(NAMESPACE)),
            is_confined: policy.is_confined,
            excluded: policy.list_excluded(),
            at_gateway: policy.resource.key.kind.at_gateway,
        }
    }

    pub(crate) fn select(&self, subject: &ProxySubject) -> Selection {
        if !self.matches_labels(subject) {
            return Selection::None;
        }
        match self.target.section().filter(|_| self.target.kind == RefKind::Dataplane) {
            None => Selection::All,
            Some(section) if subject.has_section(section) => Selection::Section(section.into()),
            Some(_) => Selection::None,
        }
    }

    pub(super) fn matches_labels(&self, subject: &ProxySubject) -> bool {
        let is_target = match self.target.kind {
            RefKind::Mesh => true,
            RefKind::Dataplane => self.target.labels.as_ref().is_none_or(|wanted| includes(&subject.labels, wanted)),
            RefKind::MeshGateway
            | RefKind::MeshService
            | RefKind::MeshExternalService
            | RefKind::MeshMultiZoneService
            | RefKind::MeshHttpRoute
            | RefKind::Unknown(_) => false,
        };
        is_target
            && self.allows_zone(subject)
            && (self.is_confined && subject.trusts_producers || is_in_namespace(subject, self.namespace))
            && !self.excluded.is_some_and(|excluded| excluded.contains(&subject.labels))
    }

    /// Whether the `rules` apply to the inbounds of a dataplane that is selected.
    pub(crate) fn applies_rules(&self, subject: &ProxySubject) -> bool {
        let applies_at_gateways = || match self.at_gateway {
            GatewayRules::Never => false,
            GatewayRules::IfSelected => self.target.labels.as_ref().is_some_and(|labels| !labels.is_empty()),
            GatewayRules::Always => true,
        };
        is_in_namespace(subject, self.rules_namespace) && (!subject.is_gateway || applies_at_gateways())
    }

    /// A dataplane without the labels of a zone belongs to this control plane.
    fn allows_zone(&self, subject: &ProxySubject) -> bool {
        let zone = self.zone.filter(|_| self.is_confined || subject.zone_origin);
        zone.is_none_or(|zone| subject.label(ZONE).is_none_or(|own| own == zone))
    }
}

/// No dataplane is in the empty namespace.
fn is_in_namespace(subject: &ProxySubject, namespace: Option<&str>) -> bool {
    namespace.is_none() || namespace == subject.label(NAMESPACE)
}
