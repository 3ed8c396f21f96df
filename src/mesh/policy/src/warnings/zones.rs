//! Warnings about policies that do less across zones than their authors may expect.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::mesh_circuit_breaker::MeshCircuitBreaker;
use model::kinds::mesh_drain::DrainConf;
use model::kinds::mesh_load_balancing_strategy::{LocalityAwareness, MeshLoadBalancingStrategy};
use model::kinds::target_ref::{RefKind, TargetRef};
use model::kri::display_name;
use model::labels::ZONE;
use model::registry::{
    DATAPLANE, MESH_HEALTH_CHECK, MESH_LOAD_BALANCING_STRATEGY, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE,
    MESH_ZONE_ADDRESS,
};
use model::{Kind, Resource, input};

use super::has_labels;
use crate::policy::Policy;

/// The items of a MeshLoadBalancingStrategy that restrict the zones of calls, each with its index and its target.
fn list_restrictions(policy: &Resource) -> impl Iterator<Item = (usize, &TargetRef, &LocalityAwareness)> {
    let items = policy.spec::<MeshLoadBalancingStrategy>().into_iter().flat_map(|spec| spec.to.iter().enumerate());
    let all =
        items.filter_map(|(index, item)| Some((index, &item.target_ref, item.default.locality_awareness.as_ref()?)));
    all.filter(|(.., awareness)| awareness.restricts_zones())
}

/// Whether [`find_lost_failover`] or [`find_unknown_zone`] can find anything in a policy.
pub fn depends_on_zones(policy: &Resource) -> bool {
    DrainConf::from_policy(policy).is_some() || list_restrictions(policy).next().is_some()
}

/// Warns of a preference that turns the failover of a MeshMultiZoneService off, because no policy names a zone for it.
pub fn find_lost_failover<'a, I>(policy: &Resource, in_mesh: impl Fn(Kind) -> I) -> Option<String>
where
    I: Iterator<Item = &'a Arc<Resource>>,
{
    let selects = |target: &TargetRef, service: &Resource| match target.kind {
        RefKind::Mesh => true,
        RefKind::MeshMultiZoneService => target.labels.iter().all(|labels| has_labels(service, labels)),
        _ => false,
    };
    let mut incomplete = list_restrictions(policy).filter(|(.., it)| it.failover().is_empty()).peekable();
    incomplete.peek()?;
    let others = in_mesh(MESH_LOAD_BALANCING_STRATEGY).map(Arc::as_ref).filter(|other| other.key != policy.key);
    let all = others.flat_map(list_restrictions).map(|(_, target, it)| (target.clone(), it.failover().is_empty()));
    let own = list_restrictions(policy).map(|(_, target, it)| (target.clone(), it.failover().is_empty()));
    let with_failover = Vec::from_iter(all.chain(own).filter(|(_, is_empty)| !is_empty).map(|(target, _)| target));
    incomplete.find_map(|(index, target, _)| {
        let mut services = in_mesh(MESH_MULTI_ZONE_SERVICE).filter(|service| selects(target, service));
        let name = display_name(services.find(|service| !with_failover.iter().any(|other| selects(other, service)))?);
        Some(format!(
            "spec.to[{index}].default.localityAwareness turns off the failover to other zones, for example of {name}@any: set \
             crossZone.failover for the MeshMultiZoneService, with the type Any to fail over, or None to keep calls in their zone"
        ))
    })
}

/// Warns of a zone in a failover rule or a MeshDrain that has no service in the mesh. `own_zone` is `None` on a global control plane,
/// which also knows the zones that only have callers.
pub fn find_unknown_zone<'a, I>(
    policy: &Resource,
    own_zone: Option<&str>,
    in_mesh: impl Fn(Kind) -> I,
) -> Option<String>
where
    I: Iterator<Item = &'a Arc<Resource>>,
{
    let drained = DrainConf::from_policy(policy).and_then(|drain| drain.zone.as_ref());
    let mut named = Vec::from_iter(drained.map(|zone| ("spec.default.zone".to_owned(), zone)));
    for (index, _, awareness) in list_restrictions(policy) {
        for (at, item) in awareness.failover().iter().enumerate() {
            let field = format!("spec.to[{index}].default.localityAwareness.crossZone.failover[{at}]");
            let from = item.from.iter().filter(|_| own_zone.is_none()).flat_map(|from| &from.zones);
            named.extend(item.to.zones.iter().flatten().chain(from).map(|zone| (field.clone(), zone)));
        }
    }
    named.first()?;
    let proxies = own_zone.is_none().then(|| in_mesh(DATAPLANE)).into_iter().flatten();
    let mut known = BTreeSet::from_iter(own_zone);
    known.extend(
        in_mesh(MESH_SERVICE).chain(proxies).filter_map(|resource| resource.label(ZONE)).map(|it| -> &str { it }),
    );
    let (field, zone) = named.into_iter().find(|(_, zone)| !known.contains(zone.as_str()))?;
    let hint = input::did_you_mean(input::nearest(zone, known));
    Some(format!("{field} names the zone {zone:?}, which has no service in this mesh{hint}"))
}

/// Warns of settings for single instances in a mesh with zone ingresses. Callers in other zones see only the ingress.
pub(super) fn find_instance_setting<'a, I>(policy: &Policy, in_mesh: impl Fn(Kind) -> I) -> Option<String>
where
    I: Iterator<Item = &'a Arc<Resource>>,
{
    in_mesh(MESH_ZONE_ADDRESS).next()?;
    let items =
        policy.spec.to.iter().enumerate().filter(|(_, item)| item.target_ref.kind != RefKind::MeshExternalService);
    let (index, limit) =
        items.into_iter().find_map(|(index, _)| Some((index, describe_limit(&policy.resource, index)?)))?;
    Some(format!(
        "spec.to[{index}]: callers in other zones see a zone ingress instead of single instances, so for them {limit}"
    ))
}

fn describe_limit(policy: &Resource, item: usize) -> Option<&'static str> {
    if policy.key.kind == MESH_HEALTH_CHECK {
        return Some("a health check tests the whole zone: give the instances a readiness probe");
    }
    if let Some(breaker) = policy.spec::<MeshCircuitBreaker>() {
        breaker.to.get(item)?.default.outlier_detection.as_ref().filter(|it| it.disabled != Some(true))?;
        return Some("outlier detection ejects the whole zone or nothing: give the instances a readiness probe");
    }
    let conf = &policy.spec::<MeshLoadBalancingStrategy>()?.to.get(item)?.default;
    let hashes = conf.load_balancer.as_ref().is_some_and(|it| it.kind.uses_hashes());
    if hashes || conf.hash_policies.is_some() {
        return Some("a session stays with a zone, but not with an instance: keep sessions in a shared store");
    }
    conf.warm_up.map(|_| "a new instance is not warmed up")
}
