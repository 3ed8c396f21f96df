//! Adapts policies for zones that cannot check individual HTTP requests: zones that run Kuma or an earlier release. Such zones
//! drop unknown fields, which would turn a rule that allows one path into a rule that allows the whole port.

use model::kinds::matches::{Match, SpiffeIdMatch, SpiffeMatchType};
use model::kinds::mesh_rollout::find_active;
use model::kinds::mesh_traffic_permission::{MeshTrafficPermission, PermissionEntry};
use model::kinds::target_ref::{RefKind, TargetRef};
use model::labels::ZONE;
use model::registry::features::{FeatureSet, PLAINTEXT_DENIALS};
use model::registry::{ACCESS_ROLE, MESH_GATEWAY, MESH_HTTP_ROUTE, MESH_TRAFFIC_PERMISSION, by_name};
use model::{Kind, Resource, Spec};

/// Lists the targets of the policies that have rules which a zone with `features` does not support. The resource is either a
/// single policy, or a rollout with staged policies.
fn list_targets(resource: &Resource, features: &FeatureSet) -> Vec<TargetRef> {
    let policies = find_active(resource).into_iter().flat_map(|(rollout, _)| &rollout.policies);
    let staged = policies.filter_map(|policy| {
        let kind = by_name(&policy.kind).filter(|kind| may_restrict(*kind, features))?;
        find_target(kind, &kind.codec.admit(serde_json::json!(policy.spec.as_ref()?)).ok()?, features)
    });
    staged.chain(find_target(resource.key.kind, &resource.spec, features)).collect()
}

fn find_target(kind: Kind, spec: &Spec, features: &FeatureSet) -> Option<TargetRef> {
    let read = || TargetRef::from_policy(spec).unwrap_or_else(TargetRef::mesh);
    (may_restrict(kind, features) && !features.supports(kind, spec)).then(read)
}

/// A zone that only ignores `includePlaintext` gets the permission as it is. It still denies the requests of callers with mTLS.
fn assume_plaintext_denials(features: &FeatureSet) -> FeatureSet {
    features.names().into_iter().chain([PLAINTEXT_DENIALS.to_owned()]).collect()
}

/// Whether a zone would allow more if it ignored some fields of this kind. One without gateways or roles gets none of these.
fn may_restrict(kind: Kind, features: &FeatureSet) -> bool {
    kind.fails_closed
        || kind == MESH_HTTP_ROUTE && features.knows_kind(MESH_GATEWAY)
        || kind == ACCESS_ROLE && features.knows_kind(ACCESS_ROLE)
}

pub(super) fn has_unsupported_rules(resource: &Resource, features: &FeatureSet) -> bool {
    !list_targets(resource, features).is_empty()
        && !list_targets(resource, &assume_plaintext_denials(features)).is_empty()
}

/// Builds a warning for a zone that cannot check HTTP requests. The warning says what effect this resource has in that zone, and
/// how to fix the problem. Returns `None` if no unsupported rule applies to the zone.
pub(crate) fn explain_unsupported(resource: &Resource, zone: &str, features: &FeatureSet) -> Option<String> {
    let kind = resource.key.kind;
    if kind == MESH_GATEWAY && features.knows_kind(kind) && !features.supports(kind, &resource.spec) {
        return Some(
            "it runs an earlier release, which ignores trustedProxies, minVersion and ACME for routes; upgrade it"
                .to_owned(),
        );
    }
    if [MESH_HTTP_ROUTE, ACCESS_ROLE].contains(&kind) {
        let message = "it runs an earlier release that lacks some of these fields, so it does not get this resource, and its checks protect nothing there; upgrade it";
        return has_unsupported_rules(resource, features).then(|| message.to_owned());
    }
    let may_select =
        |target: &TargetRef| target.kind != RefKind::MeshGateway && target.label(ZONE).is_none_or(|it| it == zone);
    if !has_unsupported_rules(resource, features) {
        let message = "it runs an earlier release, where a deny does not stop plaintext callers; upgrade it, or set includePlaintext to false";
        return list_targets(resource, features).iter().any(may_select).then(|| message.to_owned());
    }
    let effect = if kind == MESH_TRAFFIC_PERMISSION {
        "an allow with conditions allows nothing there, and a deny with conditions denies all calls of its callers"
    } else {
        "this has no effect there"
    };
    list_targets(resource, features).iter().any(may_select).then(|| {
        format!("it cannot check requests, so {effect}; upgrade it, or select another zone with the label {ZONE}")
    })
}

/// Removes the HTTP request conditions from a MeshTrafficPermission: conditional allow entries are dropped, and deny entries
/// become unconditional. Returns `None` if no rule remains, or if the spec is of another kind.
pub(super) fn remove_conditions(spec: &Spec) -> Option<Spec> {
    let mut permission = spec.get::<MeshTrafficPermission>()?.clone();
    for conf in permission.rules.iter_mut().map(|rule| &mut rule.default) {
        if conf.deny.iter().flatten().any(|entry| entry.caller.is_empty()) {
            conf.deny = Some(list_all_callers());
        }
        conf.remove_conditions();
    }
    permission.rules.retain(|rule| rule.default.entries().next().is_some());
    if permission.rules.is_empty() { None } else { Spec::from_typed(permission).ok() }
}

/// Builds entries that match every caller. Older zones reject the bare prefix `spiffe://`, so there is one entry for each
/// character that can start a trust domain.
fn list_all_callers() -> Vec<PermissionEntry> {
    let prefixes = ('a'..='z').chain('0'..='9').chain(['.', '-', '_']).map(|first| format!("spiffe://{first}"));
    let ids = prefixes.map(|value| SpiffeIdMatch { kind: SpiffeMatchType::Prefix, value });
    ids.map(|id| Match { spiffe_id: Some(id), sni: None }.into()).collect()
}

#[cfg(test)]
mod tests {
    use model::{Key, Meta, Timestamp};
    use serde_json::{Value, json};

    use super::*;
    use crate::flow::{ZonePeer, from_global, to_zone};

    #[test]
    fn an_authorization_policy_is_reported_for_a_zone_that_would_drop_it() {
        let kind = model::registry::MESH_EXTERNAL_AUTHORIZATION;
        let spec = kind.codec.admit(json!({"rules": [{"default": {"protocol": "GRPC", "localPort": 1}}]})).unwrap();
        let policy =
            Resource { key: Key::new(kind, "m", "p"), meta: Meta::new(Timestamp::UNIX_EPOCH), spec, status: None };
        assert!(to_zone(&policy, &ZonePeer::new("east")).is_some());
        assert!(to_zone(&policy, &ZonePeer { features: FeatureSet::default(), ..ZonePeer::new("east") }).is_none());
        assert!(explain_unsupported(&policy, "east", &FeatureSet::default()).is_some());
    }

    #[test]
    fn a_route_is_not_sent_to_a_zone_that_would_drop_its_address_list() {
        let target = json!({"kind": "MeshGateway", "labels": {"kuma.io/display-name": "edge"}});
        let rule = json!({"matches": [{}], "default": {"allowedAddresses": ["10.0.0.0/8"]}});
        let spec = json!({"targetRef": target, "to": [{"targetRef": {"kind": "Mesh"}, "rules": [rule]}]});
        let spec = MESH_HTTP_ROUTE.codec.admit(spec).unwrap();
        let route = Resource {
            key: Key::new(MESH_HTTP_ROUTE, "m", "p"),
            meta: Meta::new(Timestamp::UNIX_EPOCH),
            spec,
            status: None,
        };
        for (features, is_sent) in
            [(FeatureSet::current(), true), (FeatureSet::for_release(model::Since::Release0_2), false)]
        {
            assert_eq!(explain_unsupported(&route, "east", &features).is_none(), is_sent);
            assert_eq!(to_zone(&route, &ZonePeer { features, ..ZonePeer::new("east") }).is_some(), is_sent);
        }
    }

    #[test]
    fn a_zone_that_ignores_plaintext_denials_keeps_their_conditions_and_is_reported() {
        let conf = json!({"deny": [{"method": "GET", "includePlaintext": true}]});
        let spec = MESH_TRAFFIC_PERMISSION.codec.admit(json!({"rules": [{"default": conf}]})).unwrap();
        let key = Key::new(MESH_TRAFFIC_PERMISSION, "m", "p");
        let policy = Resource { key, meta: Meta::new(Timestamp::UNIX_EPOCH), spec, status: None };
        let features = FeatureSet::for_release(model::Since::Release0_3);
        assert!(explain_unsupported(&policy, "east", &features).unwrap().contains("plaintext"));
        assert_eq!(explain_unsupported(&policy, "east", &FeatureSet::current()), None);
        assert_eq!(to_zone(&policy, &ZonePeer { features, ..ZonePeer::new("east") }).unwrap().spec, policy.spec);
    }

    #[test]
    fn a_zone_that_drops_conditions_never_allows_more() {
        let web = json!({"spiffeID": {"type": "Exact", "value": "spiffe://td/web"}});
        let reads = json!({"spiffeID": web["spiffeID"], "method": "GET"});
        let spec = |conf: Value| MESH_TRAFFIC_PERMISSION.codec.admit(json!({"rules": [{"default": conf}]})).unwrap();
        for (conf, expected) in [
            (json!({"allow": [reads], "allowWithShadowDeny": [reads]}), None),
            (json!({"allow": [reads, web]}), Some(json!({"allow": [web]}))),
            (json!({"deny": [reads]}), Some(json!({"deny": [web]}))),
            (json!({"deny": [{"method": "GET"}]}), Some(json!({"deny": list_all_callers()}))),
        ] {
            let key = Key::new(MESH_TRAFFIC_PERMISSION, "m", "p");
            let meta = Meta::new(Timestamp::UNIX_EPOCH);
            let policy = Resource { key, meta, spec: spec(conf), status: None };
            assert_eq!(to_zone(&policy, &ZonePeer::new("east")).unwrap().spec, policy.spec);
            let copy = to_zone(&policy, &ZonePeer { features: FeatureSet::default(), ..ZonePeer::new("east") });
            copy.iter().for_each(|copy| from_global(copy, None).unwrap());
            assert_eq!(copy.map(|copy| copy.spec), expected.map(spec));
            assert!(explain_unsupported(&policy, "east", &FeatureSet::default()).is_some());
        }
    }
}
