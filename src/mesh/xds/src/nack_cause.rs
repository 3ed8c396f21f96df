//! Finds the resource that caused a NACK: it removes stored resources one at a time, and checks whether
//! the rejected Envoy resource would change.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::slice::from_ref;
use std::sync::Arc;

use model::{Change, Document, Key, Kind, Resource, registry};
use policy::Policy;
use prost::Message;

use crate::envoy::listener::Listener;
use crate::names::{controls_access, has_trust_bundle, parse_gateway_port};
use crate::policies::exclusion::may_be_left_out;
use crate::proxy_builder::{ProxyCache, ProxyInputs, generate};
use crate::proxy_config::{ContentHash, ResourceType};
use crate::session::Rejection;
use crate::split::ListenerTrial;
use crate::view::MeshView;

/// Maximum number of resources to try. Each one costs the generation of a configuration.
const TRIED_LEN_MAX: usize = 32;

/// The kinds of policies that can choose the address of a listener.
const OPEN_PORTS: [Kind; 2] = [registry::MESH_METRIC, registry::MESH_PROXY_PATCH];

/// A resource that a proxy rejected.
#[derive(Clone, Copy, Debug)]
pub struct RejectedName<'a> {
    pub ty: ResourceType,
    pub name: &'a str,
    /// Whether it is a listener that was sent together with its connection managers.
    is_trial: bool,
}

impl<'a> RejectedName<'a> {
    /// A resource as the configuration has it.
    pub const fn new(ty: ResourceType, name: &'a str) -> Self {
        Self { ty, name, is_trial: false }
    }

    /// The resource that a proxy with this view has rejected.
    pub fn from_rejection(view: &MeshView, inputs: &ProxyInputs, rejection: &'a Rejection) -> Self {
        let is_trial = rejection.ty == ResourceType::Listener
            && generate(view, inputs, &mut ProxyCache::default()).is_some_and(|config| rejection.is_of_trial(&config));
        Self { ty: rejection.ty, name: &rejection.name, is_trial }
    }
}

/// Returns the given policies that affect the rejected resource.
pub fn select_affecting(
    view: &MeshView,
    inputs: &ProxyInputs,
    refused: RejectedName<'_>,
    mut keys: Vec<Key>,
) -> Vec<Key> {
    keys.truncate(TRIED_LEN_MAX);
    let with = LazyCell::new(|| version(view, inputs, refused));
    keys.retain(|key| differs(view, inputs, refused, *with, from_ref(key)));
    keys
}

/// The causes of a rejection. `changed` are the resources that have changed since the proxy accepted the resource, if known.
///
/// Two equal policies hide each other from a search that removes one at a time. Thus the owner of a service could have the
/// operator's policies blamed. So all policies of a producer who affects the resource count, unless one is the clear cause.
pub fn causes(view: &MeshView, inputs: &ProxyInputs, refused: RejectedName<'_>, changed: Option<&[Key]>) -> Vec<Key> {
    if refused.ty == ResourceType::Secret && has_trust_bundle(refused.name) {
        // Envoy does not say which one it cannot read. Leaving out one trust domain after the other shows it.
        return view.trusts().filter(|trust| may_be_left_out(trust)).map(|trust| trust.key.clone()).collect();
    }
    let mut found = match changed {
        Some(changed) => among(view, inputs, refused, changed),
        None => {
            let patches = list_suspect_patches(view, inputs, refused);
            latest(view, inputs, refused, !patches.is_empty()).into_iter().chain(patches).collect()
        }
    };
    let producers = by_producer(view, inputs);
    let with = version(view, inputs, refused);
    let affects = |policies: &[Key]| differs(view, inputs, refused, with, policies);
    if let Some(changed @ [only]) = changed
        && producers.iter().any(|policies| policies.contains(only))
        && affects(changed)
    {
        return found;
    }
    let mut suspects = producers.as_slice();
    if affects(&suspects.concat()) {
        while let Some(half) = suspects
            .chunks(suspects.len().div_ceil(2))
            .find(|half| half.len() < suspects.len() && affects(&half.concat()))
        {
            suspects = half;
        }
        found.extend(suspects.concat());
    }
    found.sort();
    found.dedup();
    found
}

/// The policies of `former` that affect a rejected resource that controls access. The proxy ran without them until now, so they are the
/// likely cause, and are found without trying all that others have changed meanwhile.
pub fn former_causes(
    view: &MeshView,
    inputs: &ProxyInputs,
    refused: RejectedName<'_>,
    former: &BTreeSet<Key>,
) -> Vec<Key> {
    if former.is_empty() || !controls_access(refused.name) {
        return Vec::new();
    }
    let mut policies = in_force(view, inputs);
    policies.retain(|policy| policy.producer().is_none() && former.contains(&policy.resource.key));
    let tried = policies.iter().filter(|policy| may_be_left_out(&policy.resource));
    select_affecting(view, inputs, refused, tried.map(|policy| policy.resource.key.clone()).collect())
}

/// A further cause, if `found` has a policy that controls access, and none that may be left out.
///
/// A changed permission makes a new version of a listener that an older policy has made invalid. The permission cannot be left
/// out, and would never take effect. The policies that the proxy ran without, `former`, are tried first, and then patches.
pub fn older_cause(
    view: &MeshView,
    inputs: &ProxyInputs,
    refused: RejectedName<'_>,
    found: &[Key],
    former: &BTreeSet<Key>,
) -> Option<Key> {
    let is_way_out = |key: &Key| view.resource(key).is_some_and(|policy| may_be_left_out(policy));
    if found.iter().any(is_way_out) || !found.iter().any(|key| key.kind.may_deny) {
        return None;
    }
    let mut policies = in_force(view, inputs);
    let suspects_patch = found.iter().any(|key| key.kind == registry::MESH_PROXY_PATCH);
    policies.retain(|it| may_be_left_out(&it.resource) && (!suspects_patch || is_often_rejected(&it.resource)));
    policies.sort_by_cached_key(|policy| {
        let Resource { key, meta, .. } = &*policy.resource;
        (
            !former.contains(key),
            is_valid(&policy.resource),
            key.kind != registry::MESH_PROXY_PATCH,
            Reverse(meta.version),
        )
    });
    first_that_affects(view, inputs, refused, &policies)
}

/// The causes of a listener whose address was refused: only the resource that chose it counts. Others can name ports
/// that a proxy cannot open, and the policies that it would run without also apply to its other listeners.
pub fn causes_of_address(view: &MeshView, inputs: &ProxyInputs, listener: &str) -> Vec<Key> {
    let gateway = parse_gateway_port(listener).and_then(|_| view.dataplane(&inputs.dataplane)?.gateway.as_ref());
    Vec::from_iter(find_policy_with_address(view, inputs, listener).or(gateway.map(|it| it.resource.key.clone())))
}

fn find_policy_with_address(view: &MeshView, inputs: &ProxyInputs, listener: &str) -> Option<Key> {
    let address = |view: &MeshView| {
        let config = generate(view, inputs, &mut ProxyCache::default())?;
        Listener::decode(&config.get(ResourceType::Listener, listener)?.bytes()[..]).ok()?.address
    };
    let mut policies = in_force(view, inputs);
    policies.retain(|policy| OPEN_PORTS.contains(&policy.resource.key.kind));
    if policies.is_empty() {
        return None;
    }
    policies.sort_by_key(|policy| Reverse(policy.resource.meta.version));
    let with = address(view);
    let mut tried = policies.iter().take(TRIED_LEN_MAX).map(|policy| &policy.resource.key);
    tried.find(|key| address(&view.without(&[Key::clone(key)].into())) != with).cloned()
}

/// The policies of a proxy that owners of services have written: a list for each owner.
pub(crate) fn by_producer(view: &MeshView, inputs: &ProxyInputs) -> Vec<Vec<Key>> {
    let policies = in_force(view, inputs);
    let mut lists: BTreeMap<_, Vec<Key>> = BTreeMap::new();
    for policy in &policies {
        if let Some(producer) = policy.producer() {
            lists.entry(producer).or_default().push(policy.resource.key.clone());
        }
    }
    lists.into_values().collect()
}

fn in_force(view: &MeshView, inputs: &ProxyInputs) -> Vec<Arc<Policy>> {
    let Some(entry) = view.dataplane(&inputs.dataplane) else { return Vec::new() };
    let policies = view.policies();
    let rules =
        policies.kinds().filter_map(|kind| Some(policies.rules_for(kind)?.rules(&entry.subject, inputs.shadow)));
    rules.flat_map(|rules| rules.policies.to_vec()).collect()
}

/// The changed resources that caused the rejection. If no single one makes a difference, these are the
/// deleted ones, or else all of them.
fn among(view: &MeshView, inputs: &ProxyInputs, refused: RejectedName<'_>, changed: &[Key]) -> Vec<Key> {
    let mut tried: Vec<&Key> = changed.iter().collect();
    tried.sort_by_key(|key| !key.kind.is_policy);
    tried.truncate(TRIED_LEN_MAX);
    let with = version(view, inputs, refused);
    let mut found: Vec<Key> =
        tried.iter().filter(|key| differs(view, inputs, refused, with, from_ref(key))).copied().cloned().collect();
    if found.is_empty() {
        found = tried.iter().filter(|key| view.resource(key).is_none()).copied().cloned().collect();
    }
    if found.is_empty() {
        found = tried.into_iter().cloned().collect();
    }
    found.sort();
    found
}

/// The cause when the changes are unknown: of the policies that affect the rejected resource one that today's
/// validation would refuse, or else the most recently written one. Older policies affected resources that the
/// proxy accepted, unless a patch is a suspect: then only policies that Envoy is known to reject count.
fn latest(view: &MeshView, inputs: &ProxyInputs, refused: RejectedName<'_>, suspects_patch: bool) -> Option<Key> {
    let mut in_force = in_force(view, inputs);
    in_force.retain(|policy| !suspects_patch || is_often_rejected(&policy.resource));
    in_force.sort_by_cached_key(|policy| (is_valid(&policy.resource), Reverse(policy.resource.meta.version)));
    first_that_affects(view, inputs, refused, &in_force)
}

/// The patches that may be the cause although they are older: the proxy never runs without them, so it may have rejected them before.
fn list_suspect_patches(view: &MeshView, inputs: &ProxyInputs, refused: RejectedName<'_>) -> Vec<Key> {
    let mut patches = in_force(view, inputs);
    patches.retain(|it| it.resource.key.kind == registry::MESH_PROXY_PATCH && !may_be_left_out(&it.resource));
    select_affecting(view, inputs, refused, patches.iter().map(|patch| patch.resource.key.clone()).collect())
}

fn first_that_affects(
    view: &MeshView,
    inputs: &ProxyInputs,
    refused: RejectedName<'_>,
    policies: &[Arc<Policy>],
) -> Option<Key> {
    let with = version(view, inputs, refused);
    let mut tried = policies.iter().take(TRIED_LEN_MAX).map(|policy| &policy.resource.key);
    tried.find(|key| differs(view, inputs, refused, with, from_ref(key))).cloned()
}

/// Whether validation cannot tell that Envoy accepts a policy: it is a patch, or names files on the machine of the proxy.
fn is_often_rejected(policy: &Resource) -> bool {
    [registry::MESH_ACCESS_LOG, registry::MESH_PROXY_PATCH].contains(&policy.key.kind) || !is_valid(policy)
}

/// Whether validation would accept the resource if it were written today.
fn is_valid(resource: &Resource) -> bool {
    let Key { kind, mesh, name } = &resource.key;
    let document = Document { mesh, name, labels: &resource.meta.labels, spec: &resource.spec };
    (kind.codec.validate)(&document).is_empty()
}

/// Whether the rejected resource would be different without these stored resources.
fn differs(
    view: &MeshView,
    inputs: &ProxyInputs,
    refused: RejectedName<'_>,
    with: Option<ContentHash>,
    keys: &[Key],
) -> bool {
    let deletion =
        |stored: &Arc<Resource>| Change { key: stored.key.clone(), before: Some(Arc::clone(stored)), after: None };
    let deletions: Vec<_> = keys.iter().filter_map(|key| view.resource(key)).map(deletion).collect();
    !deletions.is_empty() && version(&view.fold(&deletions).0, inputs, refused) != with
}

fn version(view: &MeshView, inputs: &ProxyInputs, refused: RejectedName<'_>) -> Option<ContentHash> {
    let config = generate(view, inputs, &mut ProxyCache::default())?;
    if refused.is_trial {
        return Some(ListenerTrial::find(&config, refused.name)?.version());
    }
    Some(config.get(refused.ty, refused.name)?.version)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::test_mesh::{MESH, World, dataplane, identity, service, trust};

    const ADDED: RejectedName<'_> = RejectedName::new(ResourceType::Cluster, "added");
    const BACKEND: RejectedName<'_> = RejectedName::new(ResourceType::Cluster, "kri_msvc_m_east__backend_http");

    fn patch(name: &str, cluster: &str) -> Value {
        let value = json!({"name": cluster, "type": "STATIC", "connectTimeout": "1s"}).to_string();
        json!({"type": "MeshProxyPatch", "name": name, "spec": {"default": {"appendModifications": [
            {"cluster": {"operation": "Add", "value": value}}]}}})
    }

    fn timeout(name: &str, value: &str) -> Value {
        json!({"type": "MeshTimeout", "name": name, "spec": {"to": [
            {"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": value}}]}})
    }

    fn world(policies: &[Value]) -> (World, ProxyInputs) {
        let mesh = [
            dataplane("web", "10.0.0.1"),
            dataplane("backend", "10.0.0.2"),
            service("backend", "backend", "241.0.0.1"),
        ];
        let mut world = World::new(&[&mesh[..], policies].concat());
        world.config("web");
        let inputs = world.inputs("web").clone();
        (world, inputs)
    }

    fn key(kind: model::Kind, name: &str) -> Key {
        Key::new(kind, MESH, name)
    }

    fn names(keys: &[Key]) -> Vec<&str> {
        keys.iter().map(|key| &*key.name).collect()
    }

    #[test]
    fn only_changes_that_shape_the_resource_are_blamed() {
        let (world, inputs) = world(&[patch("p", "added"), timeout("t", "1s")]);
        let changed = [
            key(registry::MESH_TIMEOUT, "t"),
            key(registry::MESH_PROXY_PATCH, "p"),
            key(registry::MESH_SERVICE, "backend"),
        ];
        assert_eq!(names(&among(&world.view, &inputs, ADDED, &changed)), ["p"]);
        assert_eq!(names(&among(&world.view, &inputs, BACKEND, &changed)), ["backend", "t"]);
    }

    #[test]
    fn what_is_gone_is_to_blame_when_nothing_that_is_there_makes_a_difference() {
        let (world, inputs) = world(&[patch("p", "added")]);
        let changed = [key(registry::MESH_TIMEOUT, "deleted"), key(registry::MESH_PROXY_PATCH, "p")];
        assert_eq!(names(&among(&world.view, &inputs, BACKEND, &changed)), ["deleted"]);
    }

    #[test]
    fn an_older_policy_does_not_keep_back_a_changed_permission() {
        let web = "web";
        let inbound = RejectedName::new(ResourceType::Listener, "self_inbound_dp_main");
        let patch = json!({"type": "MeshProxyPatch", "name": "oops", "spec": {"default": {"appendModifications": [
            {"listener": {"operation": "Patch", "match": {"origin": "inbound"}, "value": "tcpBacklogSize: 7"}}]}}});
        let permission = json!({"type": "MeshTrafficPermission", "name": "deny", "spec": {"rules": [
            {"default": {"deny": [{"spiffeID": {"type": "Exact", "value": "spiffe://a/b"}}]}}]}});
        let log = json!({"type": "MeshAccessLog", "name": "log", "spec": {"rules": [
            {"default": {"backends": [{"type": "File", "file": {"path": "/nonexistent/log"}}]}}]}});
        let mut world = World::new(&[dataplane(web, "10.0.0.1"), identity(), trust("ca"), patch, log, permission]);
        world.config(web);
        let [deny, deleted] = ["deny", "deleted"].map(|name| key(registry::MESH_TRAFFIC_PERMISSION, name));
        let patch = key(registry::MESH_PROXY_PATCH, "oops");
        let log = key(registry::MESH_ACCESS_LOG, "log");
        let older = |view: &MeshView, found: &Key, former: &[Key]| {
            older_cause(view, world.inputs(web), inbound, from_ref(found), &former.iter().cloned().collect())
        };
        for changed in [&deny, &deleted] {
            assert_eq!(older(&world.view, changed, &[]).as_ref(), Some(&patch));
            assert_eq!(older(&world.view, changed, from_ref(&log)).as_ref(), Some(&log));
            assert_eq!(older(&world.view.without(&[patch.clone()].into()), changed, &[]).as_ref(), Some(&log));
        }
        let former = [log.clone(), deny.clone(), deleted.clone()].into();
        assert_eq!(former_causes(&world.view, world.inputs(web), inbound, &former), [log]);
        // Others can write and delete these.
        for changed in [key(registry::MESH_HTTP_ROUTE, "deleted"), key(registry::MESH_SERVICE, "backend")] {
            assert_eq!(older(&world.view, &changed, &[]), None);
        }
    }

    #[test]
    fn two_policies_that_say_the_same_are_both_blamed() {
        let (world, inputs) = world(&[timeout("a", "1s"), timeout("b", "1s")]);
        let changed = [key(registry::MESH_TIMEOUT, "a"), key(registry::MESH_TIMEOUT, "b")];
        assert_eq!(names(&among(&world.view, &inputs, BACKEND, &changed)), ["a", "b"]);
    }

    #[test]
    fn without_knowing_what_changed_the_policy_that_was_written_last_is_to_blame() {
        let (mut world, inputs) = world(&[timeout("t", "1s")]);
        world.put_version(&patch("p", "added"), 7);
        world.put_version(&timeout("other", "2s"), 8);
        assert_eq!(latest(&world.view, &inputs, ADDED, false), Some(key(registry::MESH_PROXY_PATCH, "p")));
        assert_eq!(latest(&world.view, &inputs, BACKEND, false), Some(key(registry::MESH_TIMEOUT, "other")));
        let unknown = RejectedName::new(ResourceType::Listener, "unknown");
        assert_eq!(latest(&world.view, &inputs, unknown, false), None);
    }

    #[test]
    fn only_a_policy_that_chose_an_address_is_to_blame_for_it() {
        let backends = json!([{"type": "Prometheus", "prometheus": {"port": 80, "path": "/metrics"}}]);
        let metric = json!({"type": "MeshMetric", "name": "m", "spec": {"default": {"backends": backends}}});
        let (world, inputs) = world(&[timeout("t", "1s"), patch("p", "added"), metric]);
        let of = |listener| causes_of_address(&world.view, &inputs, listener);
        assert_eq!(of(BACKEND.name), []);
        assert_eq!(names(&of("system_meshmetric_prometheus_default-backend")), ["m"]);
    }
}
