//! Finds policies that are invalid, refer to something that does not exist, or need an identity.

use std::cell::LazyCell;
use std::sync::Arc;

use model::FaultReason::{
    ConfinedToNamespace, InvalidResource, IssuerKeysNotRefreshed, NoIdentity, NoIssuerKeys, NoMatch, NotHttp,
    UnresolvedReference,
};
use model::kinds::conditions::{ConditionStatus, ConditionsStatus};
use model::kinds::mesh_request_authentication::{
    FetchedKeySet, MeshRequestAuthentication, RequestAuthenticationStatus,
};
use model::kinds::target_ref::{BackendRef, RefKind};
use model::labels::GATEWAY;
use model::registry::{
    DATAPLANE, MESH_GATEWAY, MESH_REQUEST_AUTHENTICATION, MESH_TLS, MESH_TRAFFIC_PERMISSION, ROUTES, by_name,
};
use model::{Fault, Kind, Kri, Resource};
use policy::Policy;
use policy::backend::{self, Unresolved};
use policy::outbound::targets::targets_of;
use policy::selection::{Selection, select};
use policy::warnings::{
    KnownTrustDomains, KnownWorkloads, explain_permission_at_gateway, explain_unattached, find_tcp_port,
    find_unknown_issuer, find_unused_fields, label_hint, typo_hint,
};

use crate::view::identities::has_provider;
use crate::view::{DataplaneEntry, MeshView, Mode, Touched};

pub(super) fn check(view: &MeshView, policies: &[&Arc<Policy>], found: &mut Vec<Fault>) {
    let all = view.policies();
    found.extend(all.invalid().map(|invalid| Fault::new(&invalid.key, InvalidResource, &invalid.message)));
    super::authorizers::check(view, found);
    let lacks_identity = |entry: &&Arc<DataplaneEntry>| {
        !entry.spec.inbounds().is_empty() && !view.identity_of(entry).is_some_and(has_provider)
    };
    let list_plaintext =
        |selected: &Touched| Vec::from_iter(view.list_touched(selected).into_iter().filter(lacks_identity));
    let all_plaintext = LazyCell::new(|| list_plaintext(&Touched::All));
    let domains = KnownTrustDomains::read(|kind| view.list_kind(kind)).filter(|_| view.settings().mode == Mode::Zone);
    let workloads = LazyCell::new(|| read_workloads(view));
    for policy in policies.iter().filter(|policy| !policy.shadow) {
        let key = &policy.resource.key;
        // Only likely typos are reported: a workload may be scaled to zero, or not be deployed yet.
        let unknown = if policy.spec.rules.is_empty() { Vec::new() } else { workloads.find_unknown(policy) };
        let typos = unknown.into_iter().filter(|unknown| unknown.nearest_path.is_some());
        found.extend(typos.map(|typo| Fault::new(key, NoMatch, typo.to_string())));
        let unprotected = super::protection::check(view, policy);
        let is_explained = unprotected.is_some();
        found.extend(unprotected);
        let mut selected = Touched::None;
        view.dataplanes.touch_selected(policy, &mut selected);
        if selected == Touched::None {
            // A policy of another control plane may be meant for other zones.
            if !policy.resource.is_local() {
                continue;
            }
            let target = &policy.spec.target_ref;
            if target.kind != RefKind::Mesh && target.label(GATEWAY).is_none() && !is_explained {
                let hint = typo_hint(target, view.list_kind(DATAPLANE));
                found.push(Fault::new(key, NoMatch, format!("spec.targetRef selects no Dataplane{hint}")));
            }
        }
        let reason = if policy.resource.is_local() { UnresolvedReference } else { NoMatch };
        found.extend(explain_unattached(policy, view.list_kind(MESH_GATEWAY)).map(|why| Fault::new(key, reason, why)));
        if [MESH_TRAFFIC_PERMISSION, MESH_TLS].contains(&key.kind) {
            let plaintext = if selected == Touched::All { &*all_plaintext } else { &list_plaintext(&selected) };
            found.extend(without_identity(view, policy, plaintext));
            let entries = if selected == Touched::All { Vec::new() } else { view.list_touched(&selected) };
            let at_gateway = explain_permission_at_gateway(policy, entries.into_iter().map(|entry| &entry.resource));
            found.extend(at_gateway.map(|why| Fault::new(key, NoMatch, why)));
        }
        if policy.is_confined && !view.settings().trusts_producers {
            found.extend(unsafe_producer_field(policy));
        }
        let unknown_ids = domains.iter().flat_map(|domains| domains.warnings(policy));
        found.extend(unknown_ids.map(|message| Fault::new(key, NoMatch, message)));
        found.extend(missing_telemetry_backend(view, policy));
        if !is_explained {
            let tcp_port = find_tcp_port(policy, |kind| list_resources(view, kind, || view.list_touched(&selected)));
            let dataplanes = || list_resources(view, DATAPLANE, || view.list_touched(&selected));
            // A policy of another control plane may reach HTTP ports in other zones.
            let has_all_ports = policy.resource.is_local() || policy.spec.rules.is_empty();
            match tcp_port {
                Some(message) => found.push(Fault::new(key, NotHttp, message)),
                None => found.extend(find_unused_fields(policy, (all.destinations(), has_all_ports), dataplanes)),
            }
        }
        check_issuers(view, policy, found);
        check_targets(view, policy, found);
    }
}

pub(super) fn read_workloads(view: &MeshView) -> KnownWorkloads {
    KnownWorkloads::in_zone(|kind| list_resources(view, kind, || view.sample_workloads(|_| true)))
}

/// The resources of a kind, but of the Dataplanes only the given ones.
fn list_resources<'a>(
    view: &'a MeshView,
    kind: Kind,
    dataplanes: impl FnOnce() -> Vec<&'a Arc<DataplaneEntry>>,
) -> std::vec::IntoIter<&'a Arc<Resource>> {
    let found: Vec<_> = if kind == DATAPLANE {
        dataplanes().into_iter().map(|entry| &entry.resource).collect()
    } else {
        view.list_kind(kind).collect()
    };
    found.into_iter()
}

/// The webhook refuses such a policy, but Kuma may have stored it.
fn unsafe_producer_field(policy: &Policy) -> Option<Fault> {
    let Resource { key, spec, .. } = &*policy.resource;
    let first = model::producer::validate(key.kind, spec, &policy.kri.namespace).0.into_iter().next()?;
    let message = format!("it applies only to clients in its own namespace: {}: {}", first.field, first.message);
    Some(Fault::new(key, ConfinedToNamespace, message))
}

fn without_identity(view: &MeshView, policy: &Policy, plaintext: &[&Arc<DataplaneEntry>]) -> Option<Fault> {
    let message = if view.identities().any(has_provider) {
        let name = plaintext.iter().find(|entry| select(policy, &entry.subject) != Selection::None)?.name();
        format!("it is not enforced on proxies without an identity, such as {name}; select them with a MeshIdentity")
    } else {
        "it is not enforced, and traffic is plaintext, because the mesh has no identity; create a MeshIdentity"
            .to_owned()
    };
    Some(Fault::new(&policy.resource.key, NoIdentity, message))
}

fn missing_telemetry_backend(view: &MeshView, policy: &Policy) -> Option<Fault> {
    // A policy is not read again when only its status changes.
    let stored = view.resource(&policy.resource.key)?;
    let resolved = stored.status::<ConditionsStatus>()?.condition("BackendRefsResolved")?;
    (resolved.status == ConditionStatus::False).then(|| Fault::new(&stored.key, UnresolvedReference, &resolved.message))
}

/// Checks the token issuers that a policy names.
fn check_issuers(view: &MeshView, policy: &Policy, found: &mut Vec<Fault>) {
    let mut add = |reason, message: String| found.push(Fault::new(&policy.resource.key, reason, message));
    if let Some(message) = find_unknown_issuer(policy, view.list_kind(MESH_REQUEST_AUTHENTICATION)) {
        add(NoMatch, message);
    }
    let spec = policy.resource.spec();
    let status = policy.resource.status::<RequestAuthenticationStatus>();
    let issuers = spec.into_iter().flat_map(MeshRequestAuthentication::remote_issuers);
    for FetchedKeySet { issuer, jwks, error, .. } in issuers.filter_map(|rule| status?.find_current(rule)) {
        match (error, jwks) {
            (Some(why), None) => add(NoIssuerKeys, format!("all tokens of {issuer} are refused: {why}")),
            (Some(why), Some(_)) => add(IssuerKeysNotRefreshed, format!("the stored keys of {issuer} are used: {why}")),
            (None, _) => {}
        }
    }
}

/// Checks the items of `to`, and the backends of routes.
fn check_targets(view: &MeshView, policy: &Policy, found: &mut Vec<Fault>) {
    let key = &policy.resource.key;
    for (index, item) in policy.spec.to.iter().enumerate() {
        let targets = targets_of(policy, &item.target_ref, view.policies().destinations());
        if targets.as_ref().is_some_and(Vec::is_empty) {
            let hint = item.target_ref.labels.as_ref().map(label_hint).unwrap_or_default();
            let message = format!("spec.to[{index}].targetRef matches no resource or port{hint}");
            found.push(Fault::new(key, NoMatch, message));
        } else if ROUTES.contains(&key.kind) {
            let called = targets.iter().flatten().next().map(|target| &target.kri);
            // A backend without traffic need not exist yet, as at the start of a canary release.
            let used = backend::list_in_route(&item.conf).filter(|backend| backend.weight > 0);
            for why in used.filter_map(|backend| unresolved(view, policy, called, &backend)) {
                found.push(Fault::new(
                    key,
                    UnresolvedReference,
                    format!("spec.to[{index}]: a backend is not used: {why}"),
                ));
            }
        }
    }
}

fn unresolved(view: &MeshView, route: &Policy, called: Option<&Kri>, backend: &BackendRef) -> Option<String> {
    match view.settings().referrer(&route.kri.namespace, called).resolve(backend, view.policies().destinations()) {
        Ok(found) if view.port(&found.kri).is_some() => None,
        Ok(found) => Some(format!("{} has no port {:?}", found.destination.resource.key, found.kri.section)),
        // Its backend is a placeholder, whose labels would confuse.
        Err(Unresolved::NoMatch) if model::labels::gateway_route(&route.resource.meta.labels).is_some() => {
            Some("the status of its HTTPRoute or GRPCRoute says why".to_owned())
        }
        Err(Unresolved::NoMatch) => {
            let labels = backend.target.labels.clone().unwrap_or_default();
            let kind = backend.target.kind.to_string();
            let destinations = view.policies().destinations();
            if by_name(&kind).is_some_and(|kind| !destinations.select(kind, &labels).is_empty()) {
                return Some(Unresolved::OnlyElsewhere.to_string());
            }
            let typo = typo_hint(&backend.target, by_name(&kind).into_iter().flat_map(|kind| view.list_kind(kind)));
            Some(format!("no {kind} has the labels {labels:?}{}{typo}", label_hint(&labels)))
        }
        Err(why @ Unresolved::OnlyElsewhere) if route.spec.is_gateway_route => Some(why.to_string()),
        // It depends on the called service, and is reported with the configuration of the proxy.
        Err(Unresolved::OnlyElsewhere) => None,
    }
}
