//! Warnings for the author of a policy that is valid, but has no effect on the mesh as it is now.

mod field_needs;
mod gateways;
mod label_lookup;
mod requests;
mod route_overlaps;
mod trust_domains;
mod unused_fields;
mod workloads;
mod zones;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use model::kinds::mesh_identity::{MeshIdentity, best_match};
use model::kinds::mesh_scope::MeshScope;
use model::kinds::target_ref::{BackendRef, RefKind, TargetRef};
use model::labels::{DISPLAY_NAME, GATEWAY, NAMESPACE, ORIGIN, ORIGIN_GLOBAL, WORKLOAD, ZONE};
use model::{Kind, Labels, Resource, VIOLATIONS_MAX, input, registry, shortened};

use self::label_lookup::{LabelLookup, has_labels, label_value};
use crate::backend::{self, Referrer};
use crate::destinations::PolicyTargets;
use crate::outbound::targets::selects_nothing;
use crate::policy::{Policy, PolicyRole};
use crate::selection::{ProxySubject, Selection, select};
use crate::target_ref::section_of;
pub use gateways::{explain_permission_at_gateway, explain_unattached, list_route_mistakes};
pub use requests::{find_tcp_port, find_unknown_issuer, for_delete};
pub use trust_domains::KnownTrustDomains;
pub use unused_fields::find_unused_fields;
pub use workloads::{KnownWorkloads, UnknownWorkload};
pub use zones::{depends_on_zones, find_lost_failover, find_unknown_zone};

/// Finds the warnings for policies that are being written to one mesh. What they have in common is read once.
pub struct WriteWarnings<'a, F> {
    in_mesh: F,
    by_label: LabelLookup<'a>,
    trust_domains: OnceLock<Option<KnownTrustDomains<'a>>>,
    /// The known workloads for the policies of a zone, and of a global control plane.
    workloads: [OnceLock<KnownWorkloads>; 2],
}

impl<'a, F: Fn(Kind) -> I, I: Iterator<Item = &'a Arc<Resource>>> WriteWarnings<'a, F> {
    /// `in_mesh` lists the resources of a kind in the mesh.
    pub fn new(in_mesh: F) -> Self {
        Self {
            in_mesh,
            by_label: LabelLookup::default(),
            trust_domains: OnceLock::new(),
            workloads: Default::default(),
        }
    }

    /// The warnings for a policy. `stored` is the version that it replaces.
    pub fn list(&mut self, policy: &Arc<Resource>, stored: Option<&Resource>) -> Vec<String> {
        let Ok(policy) = Policy::read(policy).map(Arc::new) else { return Vec::new() };
        let target = &policy.spec.target_ref;
        let dataplanes = self.by_label.select(registry::DATAPLANE, target.labels.iter().flatten(), &self.in_mesh);
        let destinations = self.find_destinations(&policy);
        // Of the Dataplanes, only those with the labels of the target.
        let narrowed = |kind| {
            let others = (kind != registry::DATAPLANE).then(|| (self.in_mesh)(kind)).into_iter().flatten();
            others.chain(dataplanes.iter().copied().filter(move |_| kind == registry::DATAPLANE))
        };
        let in_mesh = &self.in_mesh;
        let mut warnings = Vec::new();
        if [registry::MESH_TRAFFIC_PERMISSION, registry::MESH_TLS].contains(&policy.resource.key.kind) {
            let identities: Vec<_> = in_mesh(registry::MESH_IDENTITY).collect();
            warnings.extend(missing_identity(&policy, &identities, dataplanes.iter().copied()));
        }
        warnings.extend(find_tcp_port(&policy, narrowed));
        warnings.extend(find_unknown_issuer(&policy, in_mesh(registry::MESH_REQUEST_AUTHENTICATION)));
        warnings.extend(requests::find_missing_package(&policy));
        warnings.extend(requests::find_redundant_conditions(&policy, narrowed));
        warnings.extend(self.check_zones_and_callers(&policy));
        let selected = || dataplanes.iter().copied().filter(|it| selects(&policy, it));
        warnings.extend(explain_permission_at_gateway(&policy, selected()));
        // A policy for a whole mesh cannot have a wrong selector, and is often written before the first proxy starts.
        let namespace = own_namespace(&policy);
        if target.label(GATEWAY).is_some() {
            warnings.extend(explain_unattached(&policy, in_mesh(registry::MESH_GATEWAY)));
            warnings.extend(stored.and_then(|stored| gateways::find_lost_check(&policy.resource, stored)));
        } else if (target.kind != RefKind::Mesh || namespace.is_some()) && selected().next().is_none() {
            let place = namespace.map(|name| format!(" and namespace {name:?}")).unwrap_or_default();
            let mesh = &policy.resource.key.mesh;
            let hint = typo_hint(target, in_mesh(registry::DATAPLANE));
            warnings
                .push(format!("spec.targetRef selects no proxy in mesh {mesh:?}{place}: {}{hint}", describe(target)));
        }
        let scope = policy.resource.spec::<MeshScope>().and_then(|scope| scope.default.refs.as_ref());
        for (i, reference) in scope.into_iter().flatten().enumerate() {
            let kind = reference.kind.as_str();
            if registry::by_name(kind).is_none_or(|it| self.by_label.select(it, &reference.labels, in_mesh).is_empty())
            {
                warnings.push(format!("spec.default.refs[{i}] selects no {kind}{}", label_hint(&reference.labels)));
            }
        }
        // Only the named destinations were read, which says nothing about an item for all of them.
        let unused =
            find_unused_fields(&policy, (&destinations, policy.spec.to.is_empty()), || dataplanes.iter().copied());
        warnings.extend(unused.into_iter().map(|fault| fault.message));
        warnings.extend(missing_destinations(&policy, &destinations).take(VIOLATIONS_MAX));
        warnings
    }

    fn check_zones_and_callers(&self, policy: &Policy) -> Vec<String> {
        let in_mesh = &self.in_mesh;
        let mut warnings = Vec::new();
        // A global control plane does not know the trust domains of all zones.
        let is_global = policy.resource.label(ORIGIN) == Some(ORIGIN_GLOBAL);
        if !is_global {
            let domains = self.trust_domains.get_or_init(|| KnownTrustDomains::read(in_mesh));
            warnings.extend(domains.iter().flat_map(|domains| domains.warnings(policy)));
        }
        let own_zone = (!is_global).then(|| policy.resource.label(ZONE).unwrap_or_default());
        warnings.extend(find_unknown_zone(&policy.resource, own_zone, in_mesh));
        warnings.extend(find_lost_failover(&policy.resource, in_mesh));
        warnings.extend(zones::find_instance_setting(policy, in_mesh));
        if trust_domains::spiffe_ids(policy).next().is_some() {
            let read =
                || if is_global { KnownWorkloads::in_all_zones(in_mesh) } else { KnownWorkloads::in_zone(in_mesh) };
            let known = self.workloads[usize::from(is_global)].get_or_init(read);
            warnings.extend(known.find_unknown(policy).iter().map(ToString::to_string));
        }
        warnings
    }

    /// The destinations that have a kind and a name which the policy refers to.
    fn find_destinations(&mut self, policy: &Policy) -> PolicyTargets {
        let backends: Vec<_> = backend::list_in_policy(policy).collect();
        let targets = policy.spec.to.iter().map(|item| &item.target_ref).chain(backends.iter().map(|one| &one.target));
        let named = targets.filter_map(|target| {
            let name = target.labels.as_ref().and_then(|labels| labels.get_key_value(DISPLAY_NAME));
            Some((registry::by_name(target.kind.as_str())?, name))
        });
        let wanted = BTreeSet::from_iter(named).into_iter();
        PolicyTargets::new(wanted.flat_map(|(kind, name)| self.by_label.select(kind, name, &self.in_mesh)))
    }
}

/// The end of a message about labels that select no service: the remedy, if they are meant for a Dataplane.
pub fn label_hint(labels: &Labels) -> String {
    let wrong = [WORKLOAD, "kuma.io/service"].into_iter().find(|key| labels.contains_key(*key));
    wrong.map(|key| format!(" (select a service by {DISPLAY_NAME}, not by {key})")).unwrap_or_default()
}

/// The end of a message about a target that selects none of these resources: the nearest value of a label that none has.
pub fn typo_hint<'a>(target: &TargetRef, resources: impl Iterator<Item = &'a Arc<Resource>>) -> String {
    let resources: Vec<_> = resources.collect();
    let nearest = target.labels.iter().flatten().find_map(|(key, value)| {
        let known: BTreeSet<_> = resources.iter().filter_map(|resource| label_value(resource, key)).collect();
        if known.contains(value.as_str()) { None } else { input::nearest(value, known) }
    });
    input::did_you_mean(nearest)
}

/// The namespace to whose proxies a policy is restricted.
fn own_namespace(policy: &Policy) -> Option<&str> {
    policy.resource.label(NAMESPACE).filter(|_| matches!(policy.role, PolicyRole::Consumer | PolicyRole::WorkloadOwner))
}

/// Compares labels first, so that most Dataplanes are not decoded.
fn selects(policy: &Policy, dataplane: &Resource) -> bool {
    policy.spec.target_ref.labels.iter().all(|labels| has_labels(dataplane, labels))
        && own_namespace(policy).is_none_or(|namespace| dataplane.label(NAMESPACE) == Some(namespace))
        && ProxySubject::read(dataplane).is_ok_and(|subject| select(policy, &subject) != Selection::None)
}

fn missing_identity<'a>(
    policy: &Policy,
    identities: &[&'a Arc<Resource>],
    mut dataplanes: impl Iterator<Item = &'a Arc<Resource>>,
) -> Option<String> {
    const EFFECT: &str = "traffic is plain text and every client is allowed";
    let issues = |identity: &Arc<Resource>| identity.spec::<MeshIdentity>().is_some_and(|spec| spec.provider.is_some());
    let kind = policy.resource.key.kind;
    let mesh = &policy.resource.key.mesh;
    if !identities.iter().copied().any(issues) {
        return Some(format!(
            "this {kind} has no effect until mesh {mesh:?} has a MeshIdentity with a provider: {EFFECT}"
        ));
    }
    // An identity that requires no label selects all, and one with a provider takes precedence.
    if best_match(identities.iter().copied(), &Labels::new()).is_some_and(issues) {
        return None;
    }
    let has_identity =
        |dataplane: &Resource| best_match(identities.iter().copied(), &dataplane.meta.labels).is_some_and(issues);
    let name = &dataplanes.find(|dataplane| !has_identity(dataplane) && selects(policy, dataplane))?.key.name;
    Some(format!("this {kind} has no effect on proxies that no MeshIdentity selects, such as {name:?}: their {EFFECT}"))
}

fn missing_destinations(policy: &Policy, destinations: &PolicyTargets) -> impl Iterator<Item = String> {
    let referrer = Referrer { namespace: &policy.kri.namespace, called: None, anywhere: true };
    let check = move |backend: &BackendRef| {
        let section = section_of(backend);
        let problem = match referrer.resolve(backend, destinations) {
            Ok(found) if section.is_empty() || found.destination.port_of_backend(&section).is_some() => return None,
            Ok(_) => format!("has no port {section}"),
            Err(_) => "selects no destination".to_owned(),
        };
        Some(format!("{problem}: {}", describe(&backend.target)))
    };
    let of_items = policy.spec.to.iter().enumerate().flat_map(move |(i, item)| {
        let target = selects_nothing(policy, &item.target_ref, destinations)
            .then(|| format!("spec.to[{i}].targetRef selects no destination: {}", describe(&item.target_ref)));
        let problems = backend::list_in_route(&item.conf).filter_map(move |backend| check(&backend));
        target.into_iter().chain(problems.map(move |problem| format!("a backend of spec.to[{i}] {problem}")))
    });
    of_items.chain(backend::list_authorizers(policy).filter_map(move |(i, backend)| {
        Some(format!("all requests fail, because spec.rules[{i}].default.backendRef {}", check(&backend)?))
    }))
}

fn describe(target: &TargetRef) -> String {
    let labels: String = target.labels.iter().flatten().map(|(key, value)| format!(", {key}={value}")).collect();
    let section = target.section().map(|name| format!(", sectionName {name}")).unwrap_or_default();
    let hint =
        target.labels.as_ref().filter(|_| target.kind == RefKind::MeshService).map(label_hint).unwrap_or_default();
    shortened(format!("kind {}{labels}{section}{hint}", target.kind))
}
