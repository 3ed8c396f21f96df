//! A route as MeshHTTPRoutes or MeshTCPRoutes, one for each Service and each listener that it is attached to.

use std::collections::BTreeMap;

use model::kinds::mesh_rollout::is_staging_label;
use model::kinds::protocol::Protocol;
use model::{Labels, Timestamp, labels};
use serde_json::{Value, json};

use super::backends::{RouteFacts, RouteRole};
use super::conditions::ReferenceError;
use super::fields::{build_gateway_spec, validate_spec};
use super::filters::set_redirect_ports;
use super::gateways::{ListenerParent, name_uniquely};
use super::parents::{Attachment, attach};
use super::route_objects::{GatewayRouteKind, HttpRouteView};
use super::rules::{Translation, fail_requests, leave_namespace, translate};
use super::status::{ParentStatus, RouteReport};
use crate::annotations::mesh_of;
use crate::controllers::derived::DerivedObject;
use crate::objects::{ObjectMeta, stored_len};

/// The size of all MeshHTTPRoutes of one route in the API server, in bytes. One such object can be stored, so a route costs no
/// more than an object that its author could have written.
const STORED_LEN_MAX: usize = 1 << 20;
/// What is stored for a port besides the rules, in bytes.
const TARGET_LEN: usize = 512;

/// What follows from an HTTPRoute.
#[derive(Clone, Debug, PartialEq)]
pub struct HttpRouteOutcome {
    /// Its MeshHTTPRoutes. Others with the same [`owner_label`] are deleted.
    pub routes: Vec<DerivedObject>,
    /// Its status.
    pub report: RouteReport,
}

/// The label and its value by which the MeshHTTPRoutes of an HTTPRoute are found, also when it is gone.
pub fn owner_label(kind: GatewayRouteKind, namespace: &str, name: &str) -> (String, String) {
    let full = format!("{}_{name}", labels::short_namespace(namespace));
    let hash = hash(namespace, name);
    let cut = full.get(..labels::HTTP_ROUTE_OWNER_LEN_MAX).unwrap_or(&full);
    let separator = match kind {
        GatewayRouteKind::Http => '-',
        GatewayRouteKind::Grpc => '.',
        GatewayRouteKind::Tls => 'S',
        GatewayRouteKind::Tcp => 'T',
    };
    (labels::HTTP_ROUTE_OWNER.to_owned(), format!("{cut}{separator}{hash:08x}"))
}

/// The labels of the MeshHTTPRoutes of a route.
fn labels_of(route: &HttpRouteView, mesh: &str) -> Labels {
    let meta = &route.metadata;
    let created = meta.creation_timestamp.as_ref().and_then(|time| time.parse::<Timestamp>().ok());
    let created = created.map(|time| (labels::ROUTE_CREATION_TIME.to_owned(), time.as_nanosecond().to_string()));
    let owner = owner_label(route.kind, &meta.namespace, &meta.name);
    let staging =
        meta.labels.iter().filter(|(key, _)| is_staging_label(key)).map(|(key, value)| (key.clone(), value.clone()));
    [(labels::MESH.to_owned(), mesh.to_owned()), owner].into_iter().chain(created).chain(staging).collect()
}

/// 32-bit FNV-1 of a namespace and a name.
fn hash(namespace: &str, name: &str) -> u32 {
    let step = |hash: u32, byte: u8| hash.wrapping_mul(0x0100_0193) ^ u32::from(byte);
    [namespace, name].iter().flat_map(|part| part.bytes()).fold(0x811c_9dc5, step)
}

/// The name of a MeshHTTPRoute, for one parent: `service.namespace`. Kuma's names do not tell where the name of the route
/// ends and its namespace begins, so those of other namespaces than the parent's have a hash as well. Otherwise they could
/// take the names that routes of the parent's owner need.
fn route_name(kind: GatewayRouteKind, meta: &ObjectMeta, parent: &str) -> String {
    let suffix = if kind == GatewayRouteKind::Grpc { ".grpc" } else { "" };
    let name = format!("{}-{}-{parent}{suffix}", meta.name, meta.namespace);
    let is_of_owner = parent.rsplit_once('.').is_some_and(|(_, namespace)| namespace == meta.namespace);
    if is_of_owner { name } else { format!("{name}-{:08x}", hash(&meta.namespace, &meta.name)) }
}

/// Converts a route to policies, and computes its status.
pub fn http_route(
    route: &HttpRouteView,
    namespace_labels: &Labels,
    system_namespace: &str,
    facts: &RouteFacts<'_>,
) -> HttpRouteOutcome {
    let namespace = &route.metadata.namespace;
    let mesh = mesh_of(&route.metadata.labels, namespace_labels);
    let mut builder = Builder {
        route,
        mesh,
        namespace_labels,
        system_namespace,
        facts,
        objects: BTreeMap::new(),
        len_left: STORED_LEN_MAX,
    };
    let mut translations = BTreeMap::new();
    let mut statuses = Vec::new();
    for parent in &route.spec.parent_refs {
        let gateway = facts.gateways.iter().find(|gateway| gateway.is_named(parent, namespace));
        let (target, role) = match (gateway, attach(parent, namespace, facts)) {
            (Some(gateway), _) => (Target::Gateway(gateway), RouteRole::Gateway),
            (None, Some(service)) if route.kind.is_http() => {
                (Target::Service(service), RouteRole::for_parent(parent, namespace))
            }
            (None, _) => continue,
        };
        let translation = &*translations.entry(role).or_insert_with(|| translate(route, facts, role));
        let mut status = ParentStatus {
            parent: parent.clone(),
            notes: translation.notes.clone(),
            unresolved: translation.unresolved.clone(),
            ..ParentStatus::default()
        };
        status.refusal = match target {
            Target::Service(found) => found.and_then(|parent| builder.accept(parent, translation, &mut status)).err(),
            Target::Gateway(parent) => builder.accept_at_gateway(parent, translation, &mut status).err(),
        };
        statuses.push(status);
    }
    HttpRouteOutcome { routes: builder.objects.into_values().collect(), report: RouteReport(statuses) }
}

enum Target<'a> {
    Service(Result<Attachment<'a>, ReferenceError>),
    Gateway(&'a ListenerParent),
}

/// Collects the policies of a route.
struct Builder<'a> {
    route: &'a HttpRouteView,
    mesh: &'a str,
    namespace_labels: &'a Labels,
    system_namespace: &'a str,
    facts: &'a RouteFacts<'a>,
    /// By their names.
    objects: BTreeMap<String, DerivedObject>,
    /// What is left of [`STORED_LEN_MAX`].
    len_left: usize,
}

impl Builder<'_> {
    /// Applies the rules to a Service. The error is why the route is not `Accepted`.
    fn accept(
        &mut self,
        mut parent: Attachment<'_>,
        translation: &Translation,
        status: &mut ParentStatus,
    ) -> Result<(), ReferenceError> {
        self.check_usable(translation)?;
        if let Some(conflict) = parent.yield_to_grpc(&self.route.metadata.namespace, self.facts) {
            if parent.ports.is_empty() {
                return Err(ReferenceError::new("Conflicted", conflict));
            }
            status.notes.push(conflict);
        }
        // Also for ports that proxies do not route yet, so that the rules apply from the first request that they do.
        status.objects.push(self.add(&parent, &translation.rules)?);
        let ports = parent.http_ports(self.facts)?;
        if ports.len() < parent.ports.len() {
            let numbers: Vec<_> = ports.iter().map(|(number, _)| number).collect();
            status.notes.push(format!("it applies only to the ports {numbers:?}: the others have no HTTP appProtocol"));
        }
        if status.unresolved.is_none() && ports.iter().any(|(_, protocol)| *protocol == Protocol::Http) {
            status.unresolved.clone_from(&translation.tcp_backend);
        }
        report_dropped_rules(translation, status)
    }

    /// The same for a Gateway or ListenerSet, with a policy for each listener.
    fn accept_at_gateway(
        &mut self,
        parent: &ListenerParent,
        translation: &Translation,
        status: &mut ParentStatus,
    ) -> Result<(), ReferenceError> {
        let listeners = parent.select_listeners(self.route, &status.parent, self.namespace_labels)?;
        if parent.mesh != self.mesh {
            let message = format!("the Gateway is in another mesh: label the route {}: {}", labels::MESH, parent.mesh);
            return Err(ReferenceError::new("NotAllowedByListeners", message));
        }
        self.check_usable(translation)?;
        if translation.has_tls_backend && listeners.iter().any(|it| it.terminates_tls()) {
            return Err(ReferenceError::unsupported(
                "a TLSRoute cannot use a BackendTLSPolicy: use a listener with the mode Passthrough",
            ));
        }
        let sections = Vec::from_iter(listeners.iter().map(|it| &*it.section));
        let len_left = self.len_left;
        let added = self.add_for_listeners(parent, &sections, &translation.rules);
        // Otherwise another route could serve its requests without authorization.
        if added.is_err() && translation.has_guarding_filter {
            let failing = Vec::from_iter(translation.rules.iter().map(|rule| fail_requests(rule, self.route)));
            self.len_left = len_left;
            self.add_for_listeners(parent, &sections, &failing)?;
        }
        status.objects.extend(added?);
        status.unresolved = status.unresolved.take().or_else(|| translation.missing_mesh_service.clone());
        report_dropped_rules(translation, status)
    }

    /// Adds a policy for each listener, or none. Returns their names.
    fn add_for_listeners(
        &mut self,
        parent: &ListenerParent,
        sections: &[&str],
        rules: &[Value],
    ) -> Result<Vec<String>, ReferenceError> {
        let HttpRouteView { kind, metadata, spec, .. } = self.route;
        let gateway = parent.name_mesh_gateway();
        let mut policies = BTreeMap::new();
        for section in sections {
            let name = name_uniquely(
                &format!("{}-{}-{section}", metadata.name, metadata.namespace),
                &[kind.name(), &metadata.namespace, &metadata.name, &gateway, section],
            );
            let spec = build_gateway_spec((&gateway, &parent.gateway.0), section, &spec.hostnames, rules);
            self.reserve(stored_len(&spec))?;
            policies.insert(name.clone(), self.build_policy(name, self.system_namespace, spec)?);
        }
        let names = policies.keys().cloned().collect();
        self.objects.append(&mut policies);
        Ok(names)
    }

    fn check_usable(&self, translation: &Translation) -> Result<(), ReferenceError> {
        // The webhooks, which refuse other meshes, do not see what the control plane writes.
        if !self.facts.meshes.contains(&self.mesh) {
            return Err(ReferenceError::unsupported(format!("mesh {:?} does not exist", self.mesh)));
        }
        let invalid = &translation.invalid;
        if !invalid.is_empty() && !translation.has_valid_rule && !translation.has_guarding_filter {
            return Err(ReferenceError::unsupported(format!("the route has no effect: {invalid}")));
        }
        Ok(())
    }

    fn reserve(&mut self, len: usize) -> Result<(), ReferenceError> {
        self.len_left = self.len_left.checked_sub(len).ok_or_else(|| {
            let counted = "its rules count for each port or listener of each parent";
            ReferenceError::unsupported(format!("a route may have {STORED_LEN_MAX} bytes: {counted}"))
        })?;
        Ok(())
    }

    /// Adds the rules for the ports of a parent, and returns the name of their MeshHTTPRoute.
    fn add(&mut self, parent: &Attachment<'_>, rules: &[Value]) -> Result<String, ReferenceError> {
        let meta = &self.route.metadata;
        let name = route_name(self.route.kind, meta, &parent.id);
        self.reserve(parent.ports.len() * (TARGET_LEN + stored_len(&json!(rules))))?;
        let mut to =
            self.objects.get(&name).and_then(|object| object.spec["to"].as_array()).cloned().unwrap_or_default();
        for (number, section) in &parent.ports {
            let mut target = parent.reference.clone();
            target["sectionName"] = section.as_str().into();
            if !to.iter().any(|item| item["targetRef"] == target) {
                let mut rules = rules.to_vec();
                rules.iter_mut().for_each(|rule| set_redirect_ports(rule, *number));
                to.push(json!({"targetRef": target, "rules": rules}));
            }
        }
        let is_producer = parent.role == RouteRole::Producer;
        let target = if is_producer {
            json!({"kind": "Mesh"})
        } else {
            json!({"kind": "Dataplane", "labels": {labels::NAMESPACE: meta.namespace}})
        };
        // Only in the system namespace does a policy prove that its ReferenceGrants were checked.
        let is_beside_route = is_producer && !leave_namespace(rules, &meta.namespace);
        let namespace = if is_beside_route { &meta.namespace } else { self.system_namespace };
        let policy = self.build_policy(name.clone(), namespace, json!({"targetRef": target, "to": to}))?;
        self.objects.insert(name.clone(), policy);
        Ok(name)
    }

    fn build_policy(&self, name: String, namespace: &str, spec: Value) -> Result<DerivedObject, ReferenceError> {
        let kind = self.route.kind.policy_kind();
        let labels = labels_of(self.route, self.mesh);
        // Valid rules can be too large together.
        validate_spec(kind, &spec).into_result().map_err(|why| ReferenceError::unsupported(why.to_string()))?;
        let namespace = namespace.to_owned();
        let mesh = self.mesh.to_owned();
        Ok(DerivedObject { kind, name, namespace, mesh, labels, owner: None, spec, status: None })
    }
}

fn report_dropped_rules(translation: &Translation, status: &mut ParentStatus) -> Result<(), ReferenceError> {
    if !translation.invalid.is_empty() {
        let message = format!("Dropped Rule, requests that match it fail: {}", translation.invalid);
        if !translation.has_valid_rule || translation.has_unknown_filter {
            return Err(ReferenceError::unsupported(message));
        }
        status.dropped = Some(message);
    }
    Ok(())
}
