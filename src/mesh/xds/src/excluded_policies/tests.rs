//! Tests of policies that are left out.

use model::{Kind, registry};
use serde_json::{Value, json};

use super::*;
use crate::nack_cause::{self, RejectedName};
use crate::proxy_config::ResourceType;
use crate::session::RevisionRange;
use crate::test_mesh::{MESH, World, dataplane, identity, resource, service, trust};

const CLUSTER: &str = "kri_msvc_m_east__backend_http";

fn timeout(name: &str, value: &str) -> Value {
    json!({"type": "MeshTimeout", "name": name, "spec": {"to": [
        {"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": value}}]}})
}

fn breaker(name: &str, max: u32) -> Value {
    json!({"type": "MeshCircuitBreaker", "name": name, "spec": {"to": [
        {"targetRef": {"kind": "Mesh"}, "default": {"connectionLimits": {"maxConnections": max}}}]}})
}

fn world(policies: &[Value]) -> (World, ProxyInputs) {
    let mesh =
        [dataplane("web", "10.0.0.1"), dataplane("backend", "10.0.0.2"), service("backend", "backend", "241.0.0.1")];
    let mut world = World::new(&[&mesh[..], policies].concat());
    world.config("web");
    let inputs = world.inputs("web").clone();
    (world, inputs)
}

fn causes(kind: Kind, name: &str) -> Arc<[Key]> {
    [Key::new(kind, MESH, name)].into()
}

/// The cluster's version in a configuration, refused.
fn refusal(config: &ProxyConfig) -> Rejection {
    let version = config.get(ResourceType::Cluster, CLUSTER).expect("a cluster").version;
    let spans = Arc::new([RevisionRange { after: 0, upto: 1 }]);
    Rejection { ty: ResourceType::Cluster, name: CLUSTER.into(), version, message: "no".into(), spans }
}

/// The configuration when all searches have ended.
fn made(exclusions: &mut ExcludedPolicies, world: &World, inputs: &ProxyInputs) -> Arc<ProxyConfig> {
    made_at_once(exclusions, world, inputs);
    if exclusions.needs_search() {
        let mut copy = exclusions.start_search();
        copy.search(&world.view, inputs);
        exclusions.end_search(copy);
    }
    let config = made_at_once(exclusions, world, inputs);
    assert!(!exclusions.needs_search());
    config
}

fn made_at_once(exclusions: &mut ExcludedPolicies, world: &World, inputs: &ProxyInputs) -> Arc<ProxyConfig> {
    exclusions.generate(&world.view, inputs, &mut ProxyCache::default()).expect("a configuration")
}

fn excluded(exclusions: &ExcludedPolicies) -> Vec<&str> {
    exclusions.excluded().iter().map(|key| &*key.name).collect()
}

#[test]
fn a_refused_policy_is_left_out_until_it_changes() {
    let (mut world, inputs) = world(&[timeout("bad", "3s"), breaker("good", 7)]);
    let mut exclusions = ExcludedPolicies::default();
    let whole = made(&mut exclusions, &world, &inputs);
    assert!(exclusions.refused(&refusal(&whole), &causes(registry::MESH_TIMEOUT, "bad")));
    let without = made(&mut exclusions, &world, &inputs);
    assert_eq!(excluded(&exclusions), ["bad"]);
    assert_eq!(exclusions.reasons().len(), 1);
    let mut expected = World::new(&[]);
    expected.view = world.view.without(exclusions.excluded()).as_ref().clone();
    assert_eq!(without, generate(&expected.view, &inputs, &mut ProxyCache::default()).expect("a configuration"));

    world.put(&breaker("good", 8));
    made(&mut exclusions, &world, &inputs);
    assert!(exclusions.excluded().is_empty(), "another version may be accepted");
    assert!(exclusions.is_empty() && exclusions.reasons().is_empty());
}

#[test]
fn a_policy_that_was_blamed_wrongly_is_back_when_the_right_one_is_found() {
    let (world, inputs) = world(&[timeout("bad", "3s"), breaker("good", 7)]);
    let mut exclusions = ExcludedPolicies::default();
    let whole = made(&mut exclusions, &world, &inputs);
    exclusions.refused(&refusal(&whole), &causes(registry::MESH_CIRCUIT_BREAKER, "good"));
    let without_good = made(&mut exclusions, &world, &inputs);
    exclusions.refused(&refusal(&without_good), &causes(registry::MESH_TIMEOUT, "bad"));
    made(&mut exclusions, &world, &inputs);
    assert_eq!(excluded(&exclusions), ["bad"]);
}

#[test]
fn each_of_two_refused_policies_of_one_resource_is_named() {
    let (world, inputs) = world(&[timeout("first", "3s"), breaker("second", 7)]);
    let first = causes(registry::MESH_TIMEOUT, "first");
    let second = causes(registry::MESH_CIRCUIT_BREAKER, "second");
    let mut exclusions = ExcludedPolicies::default();
    for blamed in [&first, &second, &first] {
        let config = made(&mut exclusions, &world, &inputs);
        exclusions.refused(&refusal(&config), blamed);
    }
    made(&mut exclusions, &world, &inputs);
    assert_eq!(exclusions.excluded().len(), 2);
    let named: Vec<_> = exclusions.reasons().iter().map(|reason| reason.causes.to_vec()).collect();
    assert_eq!(named, [[&*first, &*second].concat()]);
}

#[test]
fn a_policy_is_offered_again_when_what_its_listener_lacked_is_there() {
    let added = |kind: &str, name: &str, value: String| {
        json!({"type": "MeshProxyPatch", "name": name, "spec": {"default": {"appendModifications": [
            {kind: {"operation": "Add", "value": format!("name: {name}\n{value}")}}]}}})
    };
    let at = |name, port| {
        added("listener", name, format!("address: {{socketAddress: {{address: 10.0.0.1, portValue: {port}}}}}"))
    };
    for (obstacle_ends, is_offered) in [
        (at("other", 81), true),
        (added("cluster", "needed", String::new()), true),
        (timeout("unrelated", "3s"), false),
    ] {
        let (mut world, inputs) = world(&[at("refused", 80), at("other", 80)]);
        let mut exclusions = ExcludedPolicies::default();
        let whole = made(&mut exclusions, &world, &inputs);
        let version = whole.get(ResourceType::Listener, "refused").unwrap().version;
        let name = "refused".into();
        let message = "unknown cluster 'needed'".into();
        let rejection = Rejection { ty: ResourceType::Listener, name, version, message, ..refusal(&whole) };
        for may_try in [true, false] {
            exclusions.refused(&rejection, &causes(registry::MESH_PROXY_PATCH, "refused"));
            made(&mut exclusions, &world, &inputs);
            assert_eq!(exclusions.try_again(), may_try);
        }
        world.put(&obstacle_ends);
        made(&mut exclusions, &world, &inputs);
        assert_eq!(exclusions.try_again(), is_offered, "{obstacle_ends}");
    }
}

#[test]
fn nothing_is_left_out_for_what_is_refused_anyway() {
    let (world, inputs) = world(&[timeout("t", "3s")]);
    let mut exclusions = ExcludedPolicies::default();
    let whole = made(&mut exclusions, &world, &inputs);
    exclusions.refused(&refusal(&whole), &causes(registry::MESH_TIMEOUT, "t"));
    let without = made(&mut exclusions, &world, &inputs);
    exclusions.refused(&refusal(&without), &Arc::default());
    assert_eq!(made(&mut exclusions, &world, &inputs), whole);
    assert!(exclusions.excluded().is_empty());
}

#[test]
fn everything_is_offered_once_more_after_a_refusal_and_on_a_new_stream() {
    let (world, inputs) = world(&[timeout("bad", "3s")]);
    let mut exclusions = ExcludedPolicies::default();
    let whole = made(&mut exclusions, &world, &inputs);
    let refusal = refusal(&whole);
    let causes = causes(registry::MESH_TIMEOUT, "bad");
    exclusions.refused(&refusal, &causes);
    assert_ne!(made(&mut exclusions, &world, &inputs), whole);
    assert!(exclusions.try_again());
    assert_eq!(made(&mut exclusions, &world, &inputs), whole);
    assert!(exclusions.refused(&refusal, &causes), "it still refuses that");
    assert_ne!(made(&mut exclusions, &world, &inputs), whole);
    assert!(!exclusions.try_again(), "once is enough");
    let mut exclusions = exclusions.on_new_stream();
    assert!(!exclusions.try_again(), "first it gets what it takes");
    assert_ne!(made(&mut exclusions, &world, &inputs), whole);
    assert!(exclusions.try_again() && exclusions.accepted());
    assert!(exclusions.is_empty());
}

#[test]
fn a_policy_that_is_deleted_while_it_is_tried_again_leaves_no_fault() {
    let (mut world, inputs) = world(&[timeout("bad", "3s")]);
    let mut exclusions = ExcludedPolicies::default();
    let whole = made(&mut exclusions, &world, &inputs);
    exclusions.refused(&refusal(&whole), &causes(registry::MESH_TIMEOUT, "bad"));
    made(&mut exclusions, &world, &inputs);
    assert!(exclusions.try_again());
    world.delete(&timeout("bad", "3s"));
    made(&mut exclusions, &world, &inputs);
    assert!(exclusions.is_empty() && exclusions.reasons().is_empty(), "the proxy may have nothing more to answer");
}

#[test]
fn what_may_keep_somebody_out_is_never_left_out() {
    let patch = |modification: Value| json!({"type": "MeshProxyPatch", "name": "p", "spec": {"default": {"appendModifications": [modification]}}});
    let filter = |ty: &str| {
        let value = json!({"name": "f", "typedConfig": {"@type": format!("type.googleapis.com/{ty}")}}).to_string();
        patch(json!({"httpFilter": {"operation": "AddFirst", "value": value}}))
    };
    let cluster = r#"{"name": "a", "loadAssignment": {"endpoints": [{"lbEndpoints": [{"endpoint": {"address":
        {"socketAddress": {"address": "a", "portValue": 80}}}}]}]}}"#;
    for (document, expected) in [
        (timeout("t", "3s"), true),
        (patch(json!({"cluster": {"operation": "Add", "value": cluster}})), true),
        (filter("envoy.extensions.filters.http.header_to_metadata.v3.Config"), true),
        (filter("envoy.extensions.filters.http.rbac.v3.RBAC"), false),
        (filter("envoy.extensions.filters.http.ext_authz.v3.ExtAuthz"), false),
        (filter("envoy.extensions.filters.http.lua.v3.Lua"), false),
        (json!({"type": "MeshTLS", "name": "t", "spec": {"rules": [{"default": {"mode": "Strict"}}]}}), false),
        (json!({"type": "MeshPassthrough", "name": "p", "spec": {"default": {"passthroughMode": "None"}}}), false),
    ] {
        assert_eq!(may_be_left_out(&resource(&document)), expected, "{document}");
    }
}

fn as_producer(namespace: &str, mut policy: Value) -> Value {
    policy["labels"] = json!({"kuma.io/policy-role": "producer", "k8s.kuma.io/namespace": namespace});
    policy["spec"]["to"][0]["targetRef"] = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "pay"}});
    policy
}

/// What is left out after each NACK of a proxy that rejects the cluster of `pay` while it has a policy called `bad…`.
fn steps(policies: &[Value], changed: Option<&[Key]>) -> Vec<Vec<String>> {
    let mut pay = service("pay", "pay", "241.0.0.2");
    pay["labels"][model::labels::NAMESPACE] = json!("shop");
    let (world, inputs) = world(&[policies, &[pay, as_producer("other", timeout("other", "1s"))]].concat());
    let ty = ResourceType::Cluster;
    let name = "kri_msvc_m_east_shop_pay_http";
    let bad: BTreeSet<_> =
        policies.iter().map(|p| resource(p).key.clone()).filter(|key| key.name.starts_with("bad")).collect();
    let mut exclusions = ExcludedPolicies::default();
    let mut steps = Vec::new();
    let mut config = made(&mut exclusions, &world, &inputs);
    while !bad.is_subset(exclusions.excluded()) && steps.len() < 5 {
        let rejection =
            Rejection { name: name.into(), version: config.get(ty, name).unwrap().version, ..refusal(&config) };
        let view = world.view.without(exclusions.excluded());
        exclusions
            .refused(&rejection, &nack_cause::causes(&view, &inputs, RejectedName::new(ty, name), changed).into());
        config = made(&mut exclusions, &world, &inputs);
        steps.push(excluded(&exclusions).into_iter().map(str::to_owned).collect());
    }
    assert!(exclusions.reasons()[0].causes.iter().eq(&bad));
    steps
}

#[test]
fn a_producer_does_not_have_the_policies_of_others_left_out() {
    let names: Vec<_> = (10..50).map(|n| format!("bad-{n}")).collect();
    for variants in [1, names.len()] {
        let bad = names
            .iter()
            .enumerate()
            .map(|(n, name)| as_producer("shop", timeout(name, &format!("{}s", 10 + n % variants))));
        let policies: Vec<_> = bad.chain([breaker("operator", 7)]).collect();
        for changed in [None, Some(causes(registry::MESH_CIRCUIT_BREAKER, "operator"))] {
            assert_eq!(steps(&policies, changed.as_deref()), [names.as_slice()]);
        }
    }
}

#[test]
fn policies_of_a_producer_that_are_not_the_cause_stay_or_come_back() {
    let good = as_producer("shop", timeout("good", "3s"));
    let bad = breaker("bad", 7);
    let changed = causes(registry::MESH_CIRCUIT_BREAKER, "bad");
    assert_eq!(steps(&[good.clone(), bad.clone()], Some(&changed)), [["good"], ["bad"]]);
    assert_eq!(steps(&[good, as_producer("shop", bad)], Some(&changed)), [["bad"]]);
}

#[test]
fn a_trust_that_envoy_refuses_does_not_take_the_others_with_it() {
    let of_domain = |domain: &str, n: usize| {
        let mut trust = trust(&format!("{domain}{n}"));
        (trust["name"], trust["spec"]["trustDomain"]) = (json!(format!("{domain}-{n}")), json!(domain));
        trust
    };
    let mut own = trust("own");
    own["status"] = json!({"origin": {"kri": "kri_mid_m___identity_"}});
    let mut documents = vec![identity(), own];
    documents.extend((0..12).map(|n| of_domain(&format!("a{n}"), 0)).chain((0..40).map(|n| of_domain("broken", n))));
    documents.push(of_domain("corrupt", 0));
    let ty = ResourceType::Secret;
    let name = crate::names::TRUST_BUNDLE;
    for (bad, left_out) in [(&["broken"][..], 40), (&["corrupt"], 1), (&["broken", "corrupt"], 53)] {
        let (world, inputs) = world(&documents);
        let mut exclusions = ExcludedPolicies::default();
        // Envoy rejects the secret as long as it has a bad domain.
        let is_accepted = (0..20).any(|_| {
            let config = made(&mut exclusions, &world, &inputs);
            let secret = config.get(ty, name).expect("the own trust stays");
            if !bad.iter().any(|domain| String::from_utf8_lossy(&secret.bytes()).contains(domain)) {
                return true;
            }
            let rejection = Rejection { ty, name: name.into(), version: secret.version, ..refusal(&config) };
            let view = world.view.without(exclusions.excluded());
            !exclusions
                .refused(&rejection, &nack_cause::causes(&view, &inputs, RejectedName::new(ty, name), None).into())
        });
        assert_eq!((is_accepted, exclusions.excluded().len()), (true, left_out), "{bad:?}");
    }
}

#[test]
fn rejections_of_many_services_do_not_end_the_exclusion_for_an_inbound() {
    let log = json!({"type": "MeshAccessLog", "name": "log", "spec": {"rules": [
        {"default": {"backends": [{"type": "File", "file": {"path": "/nonexistent/log"}}]}}]}});
    let (world, inputs) = world(&[log]);
    let ty = ResourceType::Listener;
    let name = "self_inbound_dp_main";
    for (of_services, remembered) in [(Arc::default(), 1), (causes(registry::MESH_SERVICE, "backend"), REFUSALS_MAX)] {
        let mut exclusions = ExcludedPolicies::default();
        let whole = made(&mut exclusions, &world, &inputs);
        let inbound =
            Rejection { ty, name: name.into(), version: whole.get(ty, name).unwrap().version, ..refusal(&whole) };
        exclusions.refused(&inbound, &causes(registry::MESH_ACCESS_LOG, "log"));
        for port in 0..2 * REFUSALS_MAX {
            exclusions.refused(&Rejection { name: format!("{CLUSTER}{port}").into(), ..refusal(&whole) }, &of_services);
        }
        made(&mut exclusions, &world, &inputs);
        assert_eq!((excluded(&exclusions), exclusions.len()), (vec!["log"], remembered));
    }
}

#[test]
fn a_search_leaves_few_views_behind() {
    let names: Vec<_> = (0..32).map(|number| format!("t{number}")).collect();
    let (world, _) = world(&names.iter().map(|name| timeout(name, "3s")).collect::<Vec<_>>());
    let without = |name: &String| world.view.without(&[Key::new(registry::MESH_TIMEOUT, MESH, name)].into());
    let tried: Vec<_> = names.iter().map(|name| Arc::downgrade(&without(name))).collect();
    assert!((1..=10).contains(&tried.iter().filter(|view| view.strong_count() > 0).count()));
}

#[test]
fn no_change_and_no_new_stream_waits_for_a_search() {
    let names: Vec<_> = (0..20).map(|n| format!("t{n}")).collect();
    let (mut world, inputs) = world(&names.iter().map(|name| timeout(name, "3s")).collect::<Vec<_>>());
    let mut exclusions = ExcludedPolicies::default();
    let whole = made(&mut exclusions, &world, &inputs);
    exclusions
        .refused(&refusal(&whole), &names.iter().map(|name| Key::new(registry::MESH_TIMEOUT, MESH, name)).collect());
    made(&mut exclusions, &world, &inputs);
    for (change, needs_search) in [(service("db", "db", "241.0.0.2"), false), (timeout("t9", "4s"), true)] {
        world.put_version(&change, 9);
        for mut exclusions in [exclusions.clone(), exclusions.on_new_stream()] {
            let before = world.view.counters().matched;
            assert_ne!(refusal(&made_at_once(&mut exclusions, &world, &inputs)), refusal(&whole));
            assert_eq!((world.view.counters().matched - before, exclusions.needs_search()), (2, needs_search));
        }
    }
}

#[test]
fn the_result_of_a_search_for_other_rejections_is_not_used() {
    let (world, inputs) = world(&[timeout("bad", "3s")]);
    let mut exclusions = ExcludedPolicies::default();
    let whole = made(&mut exclusions, &world, &inputs);
    let mut outdated = exclusions.start_search();
    exclusions.refused(&refusal(&whole), &causes(registry::MESH_TIMEOUT, "bad"));
    made(&mut exclusions, &world, &inputs);
    outdated.search(&world.view, &inputs);
    assert!(!exclusions.end_search(outdated));
    assert_eq!(excluded(&exclusions), ["bad"]);
}

#[test]
fn a_policy_that_begins_to_control_access_is_back_before_any_search() {
    let patch = |added: &str| {
        let slow = json!({"operation": "Patch", "match": {"name": CLUSTER}, "value": "connectTimeout: 9s"});
        let added = json!({"operation": "Add", "value": format!("name: {added}")});
        json!({"type": "MeshProxyPatch", "name": "p", "spec": {"default": {"appendModifications": [{"cluster": slow}, {"cluster": added}]}}})
    };
    let (mut world, inputs) = world(&[patch("logs")]);
    let mut exclusions = ExcludedPolicies::default();
    let whole = made(&mut exclusions, &world, &inputs);
    exclusions.refused(&refusal(&whole), &causes(registry::MESH_PROXY_PATCH, "p"));
    assert_ne!(made(&mut exclusions, &world, &inputs), whole);
    world.put(&patch("auth"));
    assert!(made_at_once(&mut exclusions, &world, &inputs).get(ResourceType::Cluster, "auth").is_some());
    assert!(!exclusions.is_empty());
}
