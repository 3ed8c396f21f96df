//! Finds rules for requests that do not have the effect that their author expects.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::dataplane::{Dataplane, ListenerType};
use model::kinds::mesh_external_service::MeshExternalService;
use model::kinds::mesh_request_authentication::MeshRequestAuthentication;
use model::kinds::mesh_traffic_permission::{MeshTrafficPermission, PermissionEntry};
use model::registry::{
    DATAPLANE, MESH_EXTERNAL_AUTHORIZATION, MESH_EXTERNAL_SERVICE, MESH_REQUEST_AUTHENTICATION, MESH_TRAFFIC_PERMISSION,
};
use model::{Kind, Resource, input, shortened, sni};

use super::selects;
use crate::policy::Policy;
use crate::selection::protection::skips_tcp_ports;
use crate::selection::{ProxySubject, select};

/// A warning about the first TCP port that a policy for requests selects. `in_mesh` lists the resources of a kind.
pub fn find_tcp_port<'a, I>(policy: &Policy, in_mesh: impl Fn(Kind) -> I) -> Option<String>
where
    I: Iterator<Item = &'a Arc<Resource>>,
{
    let kind = policy.resource.key.kind;
    let effect = if kind.checks_requests && policy.spec.target_ref.section().is_some() {
        "all connections are closed"
    } else if skips_tcp_ports(policy) {
        return None;
    } else if kind == MESH_REQUEST_AUTHENTICATION {
        "no token is checked"
    } else if kind == MESH_EXTERNAL_AUTHORIZATION {
        "no authorization service is asked"
    } else {
        describe_effect(policy.resource.spec()?)?
    };
    let port = in_mesh(DATAPLANE).filter(|dataplane| selects(policy, dataplane)).find_map(|dataplane| {
        let spec = dataplane.spec::<Dataplane>()?;
        let selection = select(policy, &ProxySubject::read(dataplane).ok()?);
        let mut selected = spec.inbounds().iter().filter(|inbound| selection.covers(&inbound.section_name()));
        if let Some(inbound) = selected.find(|inbound| !inbound.parsed_protocol().is_http()) {
            return Some(format!("port {} of {:?}", inbound.port, dataplane.key.name));
        }
        if kind != MESH_TRAFFIC_PERMISSION || !spec.has_listener(ListenerType::ZoneEgress) {
            return None;
        }
        let is_tcp = |spec: &MeshExternalService| !spec.matched.parsed_protocol().is_http();
        let service = in_mesh(MESH_EXTERNAL_SERVICE).find(|service| service.spec().is_some_and(is_tcp))?;
        Some(format!("the external service {:?}", service.key.name))
    })?;
    let may_skip = kind.checks_requests && policy.spec.target_ref.section().is_none();
    let skipping = if may_skip { "; spec.skipTcpPorts accepts open TCP ports" } else { "" };
    Some(format!(
        "{port} is TCP, so {effect} there: set its protocol to http, http2 or grpc, or select other ports with spec.targetRef{skipping}"
    ))
}

/// What the conditions do on a TCP port; `None` without any. Entries for one external service do not count.
fn describe_effect(spec: &MeshTrafficPermission) -> Option<&'static str> {
    let counts = |entry: &PermissionEntry| {
        entry.is_conditional() && !entry.caller.sni.as_ref().is_some_and(|name| sni::is_external(&name.value))
    };
    if spec.rules.iter().flat_map(|rule| &rule.default.deny).flatten().any(counts) {
        return Some("a deny with conditions denies all connections of its callers");
    }
    spec.entries().any(counts).then_some("an allow with conditions allows nothing")
}

/// A warning about the first issuer in a permission that none of these MeshRequestAuthentications has.
pub fn find_unknown_issuer<'a>(
    policy: &Policy,
    authentications: impl Iterator<Item = &'a Arc<Resource>>,
) -> Option<String> {
    let entries = policy.resource.spec::<MeshTrafficPermission>()?.entries();
    let mut named = entries.flat_map(|entry| &entry.request.jwt).map(|jwt| jwt.issuer.as_str()).peekable();
    named.peek()?;
    let rules = authentications.filter_map(|it| it.spec()).flat_map(MeshRequestAuthentication::issuers);
    let known: BTreeSet<_> = rules.map(|rule| rule.issuer.as_str()).collect();
    let issuer = named.find(|issuer| !known.contains(issuer))?;
    let hint = input::did_you_mean(input::nearest(issuer, known));
    Some(shortened(format!("jwt.issuer {issuer:?} matches no request until a MeshRequestAuthentication has it{hint}")))
}

/// A warning about the first gRPC service that has no package. That is valid, but rare.
pub(super) fn find_missing_package(policy: &Policy) -> Option<String> {
    let entries = policy.resource.spec::<MeshTrafficPermission>()?.entries();
    let service = &entries.flat_map(|entry| &entry.request.grpc).find(|grpc| !grpc.service.contains('.'))?.service;
    Some(shortened(format!(
        "grpc.service {service:?} matches no call if its .proto file has a package: write the full name, such as shop.v1.{service}"
    )))
}

/// A warning about the first allow with conditions whose callers may send all requests to one of its ports anyway.
pub(super) fn find_redundant_conditions<'a, I>(policy: &Policy, in_mesh: impl Fn(Kind) -> I) -> Option<String>
where
    I: Iterator<Item = &'a Arc<Resource>>,
{
    let conditional = Vec::from_iter(list_allows(&policy.resource).filter(|entry| entry.is_conditional()));
    conditional.first()?;
    let selected = in_mesh(DATAPLANE).filter(|dataplane| selects(policy, dataplane));
    let proxies = Vec::from_iter(selected.filter_map(|dataplane| ProxySubject::read(dataplane).ok()));
    let is_wider = |entry: &PermissionEntry| {
        !entry.is_conditional() && conditional.iter().any(|it| entry.callers().subsumes(it.callers()))
    };
    let shares_port = |other: Policy| {
        proxies.iter().any(|proxy| {
            let both = [policy, &other].map(|it| select(it, proxy));
            proxy.inbounds().any(|(_, section)| both.iter().all(|it| it.covers(section)))
        })
    };
    let mut others = in_mesh(MESH_TRAFFIC_PERMISSION).filter(|other| other.key != policy.resource.key);
    let wider = if list_allows(&policy.resource).any(is_wider) {
        &policy.resource
    } else {
        others.find(|other| list_allows(other).any(is_wider) && Policy::read(other).is_ok_and(shares_port))?
    };
    Some(format!(
        "the conditions of an allow restrict nothing while MeshTrafficPermission {:?} allows all requests of the same callers: \
         remove these callers there, or use a deny",
        wider.key.name
    ))
}

fn list_allows(permission: &Resource) -> impl Iterator<Item = &PermissionEntry> {
    let rules = permission.spec::<MeshTrafficPermission>().into_iter().flat_map(|spec| &spec.rules);
    rules.flat_map(|rule| &rule.default.allow).flatten()
}

/// The warnings for a resource that is being deleted. `in_mesh` lists the resources of a kind in its mesh.
pub fn for_delete<'a, I>(deleted: &Resource, in_mesh: impl Fn(Kind) -> I) -> Vec<String>
where
    I: Iterator<Item = &'a Arc<Resource>>,
{
    let Some(spec) = deleted.spec::<MeshRequestAuthentication>() else {
        return Vec::from_iter(super::gateways::find_deleted_check(deleted));
    };
    let others = in_mesh(MESH_REQUEST_AUTHENTICATION).filter(|other| other.key != deleted.key);
    let kept = Vec::from_iter(others.filter_map(|it| it.spec()).flat_map(MeshRequestAuthentication::issuers));
    let is_lost =
        |issuer: &str| spec.issuers().any(|it| it.issuer == issuer) && kept.iter().all(|it| it.issuer != issuer);
    let of_claims = in_mesh(MESH_TRAFFIC_PERMISSION).find_map(|permission| {
        let entries = permission.spec::<MeshTrafficPermission>()?.entries();
        let issuer = &entries.flat_map(|entry| &entry.request.jwt).find(|jwt| is_lost(&jwt.issuer))?.issuer;
        let name = &permission.key.name;
        Some(format!("no other policy verifies the tokens of {issuer:?}, so jwt in MeshTrafficPermission {name:?} matches no request"))
    });
    let headers: BTreeSet<_> =
        spec.issuers().flat_map(|it| &it.output_claim_to_headers).map(|it| &*it.header).collect();
    let of_headers = (!headers.is_empty()).then(|| {
        let names = Vec::from_iter(headers).join(", ");
        format!("callers can forge {names} wherever no other MeshRequestAuthentication sets these headers")
    });
    of_claims.into_iter().chain(of_headers).map(shortened).collect()
}
