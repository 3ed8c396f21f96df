//! Tests of permissions: the shape of the filters, and a comparison of what they decide with a plain
//! reading of the policies.

mod agreement;

use std::sync::{Arc, OnceLock};

use model::kinds::matches::{Match, SniMatch, SniMatchType, SpiffeIdMatch, SpiffeMatchType};
use model::kinds::mesh_traffic_permission::{PermissionEntry, TrafficPermissionConf};
use model::spiffe::SpiffeId;
use policy::permissions::{MeshCaller, PortPermissions, PortRole};
use policy::{Conf, InboundRule, Policy, RuleOrigin};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::POLICY;
use super::matcher::{build_enforced, build_shadow};
use crate::policies::fixtures::{World, listener, resource};
use crate::policies::mesh_tls;
use envoy_types::pb::envoy::config::rbac::v3::{Action, rbac::Action as Verdict};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::{
    Predicate, predicate::MatchType, predicate::single_predicate,
};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherType, OnMatch, on_match};
use envoy_types::pb::xds::r#type::matcher::v3::{Matcher, string_matcher::MatchPattern};

fn secured(world: World) -> crate::resource_set::ResourceSet {
    world.edited()
}

#[test]
fn without_policy_everyone_is_denied() {
    let set = secured(World::new());
    let denied = json!({"onNoMatch": {"action": {"name": "envoy.filters.rbac.action", "typedConfig": {
        "@type": "type.googleapis.com/envoy.config.rbac.v3.Action", "name": "default", "action": "DENY"}}}});
    let http = listener(&set, "self_inbound_dp_80");
    let filter = &http["filterChains"][0]["filters"][0]["typedConfig"]["httpFilters"][0];
    assert_eq!(filter["name"], "envoy.filters.http.rbac");
    assert_eq!(filter["typedConfig"]["matcher"], denied);
    let tcp = listener(&set, "self_inbound_dp_db");
    let filter = &tcp["filterChains"][0]["filters"][0];
    assert_eq!(filter["name"], "envoy.filters.network.rbac");
    assert_eq!(filter["typedConfig"]["matcher"], denied);
    assert_eq!(filter["typedConfig"]["statPrefix"], "self_inbound_dp_db.");
}

#[test]
fn only_chains_of_the_meshs_tls_are_guarded() {
    let permissive = json!({"rules": [{"default": {"mode": "Permissive"}}]});
    let set = secured(World::new().policy(mesh_tls::POLICY.kind, permissive));
    let chains = listener(&set, "self_inbound_dp_db")["filterChains"].clone();
    let guarded = |i: usize| chains[i]["filters"][0]["name"] == "envoy.filters.network.rbac";
    assert_eq!([guarded(0), guarded(1), guarded(2)], [false, false, true]);
}

#[test]
fn denials_stand_before_permissions_and_name_their_policy() {
    let spec = json!({"rules": [{"default": {
        "allow": [{"spiffeID": {"type": "Prefix", "value": "spiffe://td/b"}}],
        "allowWithShadowDeny": [{"spiffeID": {"type": "Exact", "value": "spiffe://td/b/v2"}}],
        "deny": [{"spiffeID": {"type": "Exact", "value": "spiffe://td/b/v1"}}]}}]});
    let set = secured(World::new().policy(POLICY.kind, spec));
    let http = listener(&set, "self_inbound_dp_80");
    let rbac = &http["filterChains"][0]["filters"][0]["typedConfig"]["httpFilters"][0]["typedConfig"];
    let matchers = &rbac["matcher"]["matcherList"]["matchers"].as_array().expect("matchers")[1..];
    let action = |i: usize| matchers[i]["onMatch"]["action"]["typedConfig"].clone();
    assert_eq!((&action(0)["name"], &action(0)["action"]), (&json!("kri_mtp_m___a_"), &json!("DENY")));
    assert_eq!((&action(1)["name"], &action(1)["action"]), (&json!("kri_mtp_m___a_"), &Value::Null));
    assert_eq!(matchers[1]["predicate"]["orMatcher"]["predicate"].as_array().map(Vec::len), Some(2));
    assert!(rbac["shadowMatcher"].is_object());
}

#[test]
fn a_permission_wins_over_a_shadow_denial() {
    let [everyone, web] = ["spiffe://a/", "spiffe://a/web"].map(|id| Some(vec![spiffe(SpiffeMatchType::Prefix, id)]));
    let audit = permission(TrafficPermissionConf { allow_with_shadow_deny: everyone, ..Default::default() });
    let allow = permission(TrafficPermissionConf { allow: web, ..Default::default() });
    let shadow = build_shadow(&read_permissions(vec![audit, allow])).unwrap();
    assert_eq!(["spiffe://a/web", "spiffe://a/job"].map(|id| allows(&shadow, id, "")), [true, false]);
}

#[test]
fn rules_on_server_names_ask_for_the_tls_inspector_once() {
    let sni = json!({"allow": [{"sni": {"type": "Exact", "value": "a"}}]});
    let set = secured(World::new().policy(POLICY.kind, json!({"rules": [{"default": sni}, {"default": sni}]})));
    let filters = listener(&set, "self_inbound_dp_80")["listenerFilters"].clone();
    assert_eq!(filters.as_array().map(Vec::len), Some(1));
}

#[test]
fn without_identity_nothing_is_added() {
    let world = World::new().plaintext();
    let before = world.set.clone();
    assert_eq!(world.edited_by(POLICY).0, before);
}

#[test]
fn what_cannot_be_read_lets_no_one_in() {
    let allow = TrafficPermissionConf {
        allow: Some(vec![PermissionEntry::default(), spiffe(SpiffeMatchType::Prefix, "spiffe://")]),
        ..TrafficPermissionConf::default()
    };
    let unread = read_permissions(vec![permission(allow), json!("invalid")]);
    assert!(!allows(&build_enforced(&unread), "spiffe://a", "x"));
    assert!(!allows(&build_enforced(&unread), "", ""));
    let unknown = TrafficPermissionConf {
        allow: Some(vec![spiffe(SpiffeMatchType::Prefix, "spiffe://")]),
        deny: Some(vec![spiffe(SpiffeMatchType::Unknown("Regex".into()), "b")]),
        ..TrafficPermissionConf::default()
    };
    assert!(!allows(&build_enforced(&read_permissions(vec![permission(unknown)])), "spiffe://a", "x"));
}

fn spiffe(kind: SpiffeMatchType, value: &str) -> PermissionEntry {
    Match { spiffe_id: Some(SpiffeIdMatch { kind, value: value.to_owned() }), sni: None }.into()
}

fn permission(conf: TrafficPermissionConf) -> Value {
    json!(conf)
}

/// The permissions of an HTTP inbound with one rule for each of these values of `default`.
fn read_permissions(confs: Vec<Value>) -> PortPermissions {
    let policy = Arc::new(Policy::read(&resource(POLICY.kind, "p", json!({}))).unwrap());
    let rules = confs.into_iter().enumerate().map(|(rule_index, conf)| InboundRule {
        matched: None,
        conf: Arc::new(Conf::new(conf)),
        origin: RuleOrigin { policy: Arc::clone(&policy), rule_index },
    });
    PortPermissions::new(&Vec::from_iter(rules), PortRole::Inbound)
}

/// What Envoy decides by a matcher.
fn allows(matcher: &Matcher, spiffe_id: &str, sni: &str) -> bool {
    allows_request(matcher, spiffe_id, sni, None)
}

/// The same for a request with this method. A connection to a TCP port has none.
fn allows_request(matcher: &Matcher, spiffe_id: &str, sni: &str, method: Option<&str>) -> bool {
    let listed = match &matcher.matcher_type {
        Some(MatcherType::MatcherList(list)) => list.matchers.as_slice(),
        _ => &[],
    };
    let hit = listed.iter().find(|m| m.predicate.as_ref().is_some_and(|p| holds(p, spiffe_id, sni, method)));
    let action = hit.map_or(matcher.on_no_match.as_deref(), |m| m.on_match.as_ref());
    verdict(action.expect("an action")) == Verdict::Allow
}

fn verdict(action: &OnMatch) -> Verdict {
    let Some(on_match::OnMatch::Action(config)) = &action.on_match else { panic!("no action") };
    let action: Action = crate::envoy::unpack(config.typed_config.as_ref().expect("a config")).expect("an action");
    action.action()
}

fn holds(predicate: &Predicate, spiffe_id: &str, sni: &str, method: Option<&str>) -> bool {
    match predicate.match_type.as_ref().expect("a predicate") {
        MatchType::OrMatcher(list) => list.predicate.iter().any(|p| holds(p, spiffe_id, sni, method)),
        MatchType::AndMatcher(list) => list.predicate.iter().all(|p| holds(p, spiffe_id, sni, method)),
        MatchType::NotMatcher(inner) => !holds(inner, spiffe_id, sni, method),
        MatchType::SinglePredicate(single) => {
            let input = match single.input.as_ref().expect("an input").name.as_str() {
                "envoy.matching.inputs.uri_san" => spiffe_id,
                "envoy.matching.inputs.server_name" => sni,
                "header" => method.expect("a network filter cannot read headers"),
                other => panic!("unknown input {other}"),
            };
            let Some(single_predicate::Matcher::ValueMatch(value)) = &single.matcher else { panic!("no value") };
            match value.match_pattern.as_ref().expect("a pattern") {
                MatchPattern::Exact(text) => input == text,
                MatchPattern::Prefix(text) => input.starts_with(text.as_str()),
                MatchPattern::SafeRegex(matcher) if method == Some(input) => {
                    matcher.regex.trim_start_matches("(?i)") == input
                }
                MatchPattern::SafeRegex(matcher) => {
                    // SPIFFE IDs have only one expression. As in RE2, `\w` is ASCII.
                    static COMPILED: OnceLock<regex::Regex> = OnceLock::new();
                    COMPILED.get_or_init(|| format!("(?-u)^{}$", matcher.regex).parse().unwrap()).is_match(input)
                }
                other => panic!("unknown pattern {other:?}"),
            }
        }
    }
}

/// What the policies say, read plainly: denied when any denial matches, else allowed when any
/// permission matches, else denied.
fn reference(confs: &[TrafficPermissionConf], spiffe_id: &str, sni: &str) -> bool {
    let named = |PermissionEntry { caller: matched, .. }: &PermissionEntry| {
        let id = matched.spiffe_id.as_ref().is_none_or(|id| match id.kind {
            SpiffeMatchType::Exact => id.value == spiffe_id,
            _ => spiffe_id.starts_with(&id.value),
        });
        id && matched.sni.as_ref().is_none_or(|name| name.value == sni)
    };
    let any = |list: fn(&TrafficPermissionConf) -> &Option<Vec<PermissionEntry>>| {
        confs.iter().any(|c| list(c).iter().flatten().any(named))
    };
    !any(|c| &c.deny) && (any(|c| &c.allow) || any(|c| &c.allow_with_shadow_deny))
}

const IDS: [&str; 5] = ["spiffe://a", "spiffe://a/x", "spiffe://a/x/y", "spiffe://ab", "spiffe://b"];
const NAMES: [&str; 2] = ["one", "two"];

fn any_match() -> impl Strategy<Value = Match> {
    let id = (any::<bool>(), 0..IDS.len()).prop_map(|(exact, i)| SpiffeIdMatch {
        kind: if exact { SpiffeMatchType::Exact } else { SpiffeMatchType::Prefix },
        value: IDS[i].to_owned(),
    });
    let sni = (0..NAMES.len()).prop_map(|i| SniMatch { kind: SniMatchType::Exact, value: NAMES[i].to_owned() });
    (prop::option::of(id), prop::option::of(sni))
        .prop_map(|(spiffe_id, sni)| Match { spiffe_id, sni })
        .prop_filter("a match says something", |matched| !matched.is_empty())
}

fn any_conf() -> impl Strategy<Value = TrafficPermissionConf> {
    let list = || prop::option::of(prop::collection::vec(any_match().prop_map(PermissionEntry::from), 0..3));
    (list(), list(), list()).prop_map(|(deny, allow, allow_with_shadow_deny)| TrafficPermissionConf {
        deny,
        allow_with_shadow_deny,
        allow,
    })
}

/// Whether the TLS handshake accepts an ID.
fn accepts(permissions: &PortPermissions, id: &str, sni: Option<&str>) -> bool {
    use crate::envoy::matcher::string_matcher::MatchPattern::{Exact, Prefix, SafeRegex};
    let patterns = super::handshake::accepted(permissions, sni).patterns;
    patterns.is_empty()
        || patterns.iter().any(|pattern| match pattern {
            Exact(text) => id == text,
            Prefix(text) => id.starts_with(text),
            SafeRegex(matcher) => regex::Regex::new(&format!("^{}$", matcher.regex)).unwrap().is_match(id),
            other => panic!("unknown pattern {other:?}"),
        })
}

#[test]
fn many_long_denials_make_no_large_expression() {
    let deny = (0..100).map(|n| spiffe(SpiffeMatchType::Exact, &format!("spiffe://a/{n:x<2030}"))).collect();
    let allow = Some(vec![spiffe(SpiffeMatchType::Prefix, "spiffe://a")]);
    let permissions =
        read_permissions(vec![permission(TrafficPermissionConf { allow, deny: Some(deny), ..Default::default() })]);
    let accepted = super::handshake::accepted(&permissions, None);
    assert!(accepted.lacks_denials && format!("{accepted:?}").len() < 120_000);
}

#[test]
fn a_permission_for_an_external_service_opens_no_inbound() {
    let allow = json!({"allow": [{"sni": {"type": "Exact", "value": "sni.extsvc.m.bank.443"}}]});
    let set = secured(World::new().policy(POLICY.kind, json!({"rules": [{"default": allow}]})));
    assert_eq!(set.listeners, secured(World::new()).listeners);
    assert!(set.callers.values().all(|rules| rules.permissions.list_grants().next().is_none()));
}

proptest! {
    /// Explanations know only callers whose IDs the control plane has parsed.
    #[test]
    fn the_filter_accepts_the_ids_that_the_control_plane_does(
        id in "spiffe://[a._A]{0,2}(/[.]{0,3}[aZ0_-]?){0,3}(||||[;,=%\"é\n]a|,spiffe://a)",
    ) {
        let by_name = Match { spiffe_id: None, sni: Some(SniMatch { kind: SniMatchType::Exact, value: "one".to_owned() }) };
        for matched in [spiffe(SpiffeMatchType::Prefix, "spiffe://"), by_name.into()] {
            let conf = TrafficPermissionConf { allow: Some(vec![matched]), ..Default::default() };
            let matcher = build_enforced(&read_permissions(vec![permission(conf)]));
            prop_assert_eq!(allows(&matcher, &id, "one"), SpiffeId::parse(&id).is_ok());
        }
    }

    #[test]
    fn the_handshake_decides_as_the_policies_say(confs in prop::collection::vec(any_conf(), 0..4)) {
        let permissions = read_permissions(confs.iter().cloned().map(permission).collect());
        for id in IDS.into_iter().chain(["spiffe://a/", "spiffe://a/xz", "spiffe://a/x/y/z", "spiffe://c"]) {
            for name in NAMES {
                let is_allowed = reference(&confs, id, name);
                prop_assert_eq!(accepts(&permissions, id, Some(name)), is_allowed, "{} {}", id, name);
                prop_assert!(accepts(&permissions, id, None) || !is_allowed);
            }
        }
    }

    #[test]
    fn envoy_decides_as_the_policies_say(confs in prop::collection::vec(any_conf(), 0..5)) {
        let permissions = read_permissions(confs.iter().cloned().map(permission).collect());
        let matcher = build_enforced(&permissions);
        for id in IDS {
            for name in NAMES {
                prop_assert_eq!(allows(&matcher, id, name), reference(&confs, id, name), "{} {}", id, name);
            }
        }
    }

    /// Scopes, explanations and previews use `MeshCaller::matches` instead of the filter.
    #[test]
    fn the_control_plane_matches_callers_as_the_filter_does(mut matched in any_match(), is_unknown in any::<bool>()) {
        if let Some(sni) = matched.sni.as_mut().filter(|_| is_unknown) {
            sni.kind = "Future".into();
        }
        let list = Some(vec![matched.clone().into()]);
        let everyone = Some(vec![spiffe(SpiffeMatchType::Prefix, "spiffe://")]);
        let [allowing, denying] = [(list.clone(), None), (everyone, list)].map(|(allow, deny)| {
            build_enforced(&read_permissions(vec![permission(TrafficPermissionConf { allow, deny, ..Default::default() })]))
        });
        for id in IDS {
            for name in NAMES {
                let is_caller = MeshCaller { spiffe_id: id, server_name: Some(name) }.matches(&matched);
                prop_assert_eq!(allows(&allowing, id, name), is_caller == Some(true), "{} {}", id, name);
                prop_assert_eq!(allows(&denying, id, name), is_caller == Some(false), "{} {}", id, name);
            }
        }
    }

    #[test]
    fn one_more_denial_never_lets_anyone_in(confs in prop::collection::vec(any_conf(), 0..4), denied in any_match()) {
        let before = build_enforced(&read_permissions(confs.iter().cloned().map(permission).collect()));
        let more = TrafficPermissionConf { deny: Some(vec![denied.into()]), ..TrafficPermissionConf::default() };
        let after = build_enforced(&read_permissions(confs.into_iter().chain([more]).map(permission).collect()));
        for id in IDS {
            for name in NAMES {
                prop_assert!(!allows(&after, id, name) || allows(&before, id, name));
            }
        }
    }
}
