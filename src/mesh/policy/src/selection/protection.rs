//! Finds the policies that a change of a Dataplane or MeshGateway would detach from the ports that they protect.
//!
//! A policy that selects nothing has no effect. If it checks tokens, asks an authorization service or denies callers, then renaming
//! its port would let everybody in.

use std::sync::Arc;

use model::kinds::dataplane::{Dataplane, Inbound};
use model::kinds::mesh_external_authorization::MeshExternalAuthorization;
use model::kinds::mesh_gateway::{GatewayConf, GatewayListener, MeshGateway, hostname};
use model::kinds::mesh_http_route::MeshHttpRoute;
use model::kinds::mesh_request_authentication::MeshRequestAuthentication;
use model::kinds::mesh_traffic_permission::MeshTrafficPermission;
use model::kri::display_name;
use model::labels::{GATEWAY, HTTP_ROUTE_OWNER};
use model::registry::{DATAPLANE, KINDS, MESH_GATEWAY, MESH_HTTP_ROUTE, MESH_TRAFFIC_PERMISSION};
use model::{Kind, Resource, Violations};

use super::gateway_routes::attach_routes;
use super::{ProxySubject, Selector, matches_labels};
use crate::policy::Policy;

/// The kinds of the resources that have ports.
pub const KINDS_WITH_PORTS: [Kind; 2] = [DATAPLANE, MESH_GATEWAY];

/// Whether ports that lose this policy accept more calls. Other permissions are meant to follow the labels of workloads.
pub fn is_protecting(policy: &Policy) -> bool {
    let Resource { key, spec, .. } = &*policy.resource;
    let denies_at_port = || {
        let rules = spec.get::<MeshTrafficPermission>().into_iter().flat_map(|spec| &spec.rules);
        policy.spec.target_ref.section().is_some() && rules.flat_map(|rule| &rule.default.deny).any(|it| !it.is_empty())
    };
    // The controller of the Gateway API generates its routes again when a listener changes.
    let authorizes_at_gateway = || {
        let has_authorization = spec.get::<MeshHttpRoute>().is_some_and(|it| it.list_access_fields().next().is_some());
        has_authorization && policy.spec.is_gateway_route && policy.resource.label(HTTP_ROUTE_OWNER).is_none()
    };
    !policy.shadow && (key.kind.checks_requests || denies_at_port() || authorizes_at_gateway())
}

/// Whether the `rules` of a policy are meant for the inbound or listener with this section name.
pub fn selects_section(policy: &Policy, subject: &ProxySubject, section: &str) -> bool {
    let selector = Selector::new(policy);
    selector.select(subject).covers(section) && selector.applies_rules(subject)
}

/// Whether the author of a policy for requests accepts that it leaves TCP ports open.
pub fn skips_tcp_ports(policy: &Policy) -> bool {
    let of_tokens = policy.resource.spec::<MeshRequestAuthentication>().map(|spec| spec.skip_tcp_ports);
    let of_authorizers = policy.resource.spec::<MeshExternalAuthorization>().map(|spec| spec.skip_tcp_ports);
    of_tokens.or(of_authorizers).flatten() == Some(true)
}

/// Refuses the change from the first version of a resource to the second, if a port loses a policy that protects it.
///
/// `unchanged` lists the resources of a kind in the mesh, without those that the same transaction changes or deletes.
pub fn check_change<'a, I>(versions: [&Resource; 2], unchanged: impl Fn(Kind) -> I) -> Violations
where
    I: Iterator<Item = &'a Arc<Resource>>,
{
    // Most routes and permissions protect no port. This cheap test avoids decoding them for each changed Dataplane.
    let is_candidate = |resource: &&Arc<Resource>| match resource.spec::<MeshHttpRoute>() {
        Some(route) => route.list_access_fields().next().is_some(),
        None => resource
            .spec::<MeshTrafficPermission>()
            .is_none_or(|spec| spec.target_ref.as_ref().is_some_and(|target| target.section().is_some())),
    };
    let kinds = KINDS.iter().copied().filter(|kind| kind.fails_closed || *kind == MESH_HTTP_ROUTE);
    let candidates = kinds.flat_map(&unchanged).filter(is_candidate);
    let policies = candidates.filter_map(|resource| Policy::read(resource).ok()).filter(is_protecting).map(Arc::new);
    let mut violations = Violations::new();
    for policy in policies {
        let detached = match versions.map(|version| version.spec::<MeshGateway>()) {
            [Some(before), Some(after)] if selects_gateway(&policy, versions[0], unchanged(DATAPLANE)) => {
                find_detached_listener(&policy, &before.conf, &after.conf)
            }
            [Some(_), _] => None,
            [None, _] => find_detached_inbound(&policy, versions),
        };
        if let Some((field, port)) = detached {
            let remedy = "undo this change, or change or delete the policy in the same 'kumactl apply'";
            violations.add(
                field,
                format!("requests to {port} would lose the protection of {}: {remedy}", policy.resource.key),
            );
        }
    }
    violations
}

/// The field that causes the loss, and a description of the port.
type Detached = (&'static str, String);

fn find_detached_inbound(policy: &Policy, [before, after]: [&Resource; 2]) -> Option<Detached> {
    let old_subject = ProxySubject::read(before).ok()?;
    let new_subject = ProxySubject::read(after).ok()?;
    let old_inbounds = before.spec::<Dataplane>()?.inbounds();
    let new_inbounds = after.spec::<Dataplane>()?.inbounds();
    let is_protected = |subject, inbound: &Inbound| {
        let works = inbound.parsed_protocol().is_http() || !policy.resource.key.kind.checks_requests;
        works && !policy.spec.is_gateway_route && selects_section(policy, subject, &inbound.section_name())
    };
    let lost = old_inbounds.iter().filter(|old| is_protected(&old_subject, old)).find(|old| {
        let same_name = || new_inbounds.iter().find(|new| new.section_name() == old.section_name());
        match new_inbounds.iter().find(|new| new.port == old.port).or_else(same_name) {
            Some(successor) => !is_protected(&new_subject, successor),
            None => policy.spec.target_ref.section().is_some(),
        }
    })?;
    let field = if matches_labels(policy, &new_subject) { "networking.inbound" } else { "labels" };
    Some((field, format!("the port {}", lost.section_name())))
}

fn selects_gateway<'a>(
    policy: &Policy,
    gateway: &Resource,
    dataplanes: impl Iterator<Item = &'a Arc<Resource>>,
) -> bool {
    let name = Some(display_name(gateway));
    let has_labels = policy.spec.target_ref.labels.as_ref().is_some_and(|labels| !labels.is_empty());
    let mut instances = dataplanes.filter(|it| it.label(GATEWAY) == name).filter_map(|it| ProxySubject::read(it).ok());
    policy.resource.key.kind != MESH_TRAFFIC_PERMISSION
        && (policy.spec.target_ref.label(GATEWAY) == name
            || has_labels && instances.any(|it| matches_labels(policy, &it)))
}

fn find_detached_listener(policy: &Arc<Policy>, before: &GatewayConf, after: &GatewayConf) -> Option<Detached> {
    let lost = before.listeners.iter().find(|old| {
        let same_name = after.listeners.iter().find(|new| new.section_name() == old.section_name());
        let protected = list_protected_hostnames(policy, before, old);
        // A new listener with a more specific hostname takes over some of the requests.
        let others = after.listeners.iter().filter(|new| new.port == old.port);
        let taken =
            others.flat_map(|new| protected.iter().filter_map(|name| hostname::intersect(name, new.hostname())));
        let taken = taken.filter(|name| before.find_listener(old.port, name) == Some(old));
        protected.iter().copied().chain(taken).any(|name| match after.find_listener(old.port, name).or(same_name) {
            Some(successor) => {
                let kept = list_protected_hostnames(policy, after, successor);
                let served = hostname::intersect(name, successor.hostname());
                !kept.iter().any(|it| served.is_none_or(|served| hostname::covers(it, served)))
            }
            None => policy.spec.target_ref.section().is_some(),
        })
    })?;
    Some(("spec.conf.listeners", format!("the listener {}", lost.section_name())))
}

/// The hostnames of a listener whose requests a policy for its gateway checks.
fn list_protected_hostnames<'a>(
    policy: &'a Arc<Policy>,
    gateway: &GatewayConf,
    listener: &'a GatewayListener,
) -> Vec<&'a str> {
    if policy.spec.is_gateway_route {
        let attached = attach_routes(gateway, listener, std::slice::from_ref(policy));
        return attached.into_iter().filter(|(_, items)| !items.is_empty()).map(|(name, _)| name).collect();
    }
    let is_selected = policy.spec.target_ref.section().is_none_or(|wanted| wanted == listener.section_name());
    Vec::from_iter((is_selected && listener.is_http()).then(|| listener.hostname()))
}
