//! Adapts policies for zones that lack some of their fields: zones that run Kuma or the previous release. Such zones drop unknown
//! fields, which would turn a rule that allows one path into a rule that allows the whole port.

use model::kinds::matches::{Match, SpiffeIdMatch, SpiffeMatchType};
use model::kinds::mesh_rollout::find_active;
use model::kinds::mesh_traffic_permission::{MeshTrafficPermission, PermissionEntry};
use model::kinds::target_ref::{RefKind, TargetRef};
use model::labels::ZONE;
use model::registry::peer_schema::{PeerSchema, UnknownPart};
use model::registry::{ACCESS_ROLE, MESH_GATEWAY, MESH_HTTP_ROUTE, MESH_TRAFFIC_PERMISSION, by_name};
use model::{Kind, Resource, Spec};

/// A zone that ignores only this field gets the permission as it is. It still denies the requests of callers with mTLS.
const PLAINTEXT_DENIALS: UnknownPart = UnknownPart::Path("MeshTrafficPermission.rules.default.deny.includePlaintext");

/// A policy that restricts access with parts that a zone does not know.
struct UnsupportedPolicy {
    target: TargetRef,
    parts: Vec<UnknownPart>,
}

impl UnsupportedPolicy {
    fn find(kind: Kind, spec: &Spec, schema: PeerSchema) -> Option<Self> {
        let parts = may_restrict(kind, schema).then(|| schema.list_unknown(kind, spec)).filter(|it| !it.is_empty())?;
        Some(Self { target: TargetRef::from_policy(spec).unwrap_or_else(TargetRef::mesh), parts })
    }

    /// The resource is either a single policy, or a rollout with staged policies.
    fn list(resource: &Resource, schema: PeerSchema) -> Vec<Self> {
        let policies = find_active(resource).into_iter().flat_map(|(rollout, _)| &rollout.policies);
        let staged = policies.filter_map(|policy| {
            let kind = by_name(&policy.kind).filter(|kind| may_restrict(*kind, schema))?;
            Self::find(kind, &kind.codec.admit(serde_json::json!(policy.spec.as_ref()?)).ok()?, schema)
        });
        staged.chain(Self::find(resource.key.kind, &resource.spec, schema)).collect()
    }

    /// The first part because of which the zone does not get the policy as it is.
    fn find_obstacle(&self) -> Option<UnknownPart> {
        self.parts.iter().copied().find(|part| *part != PLAINTEXT_DENIALS)
    }

    fn may_select(&self, zone: &str) -> bool {
        self.target.kind != RefKind::MeshGateway && self.target.label(ZONE).is_none_or(|selected| selected == zone)
    }
}

/// Whether a zone would allow more if it ignored some fields of this kind. Kuma gets no routes of gateways, and no roles.
fn may_restrict(kind: Kind, schema: PeerSchema) -> bool {
    kind.fails_closed || schema != PeerSchema::Kuma && [MESH_HTTP_ROUTE, ACCESS_ROLE].contains(&kind)
}

pub(super) fn has_unsupported_rules(resource: &Resource, schema: PeerSchema) -> bool {
    UnsupportedPolicy::list(resource, schema).iter().any(|policy| policy.find_obstacle().is_some())
}

/// Builds a warning that says what effect this resource has in a zone that lacks a part of it, and how to fix the problem.
/// Returns `None` if no unsupported rule applies to the zone.
pub(crate) fn explain_unsupported(resource: &Resource, zone: &str, schema: PeerSchema) -> Option<String> {
    let kind = resource.key.kind;
    let policies = UnsupportedPolicy::list(resource, schema);
    let obstacle = policies.iter().find_map(UnsupportedPolicy::find_obstacle);
    let is_selected = policies.iter().any(|policy| policy.may_select(zone));
    let effect = if kind == MESH_TRAFFIC_PERMISSION {
        "an allow with conditions allows nothing there, and a deny with conditions denies all calls of its callers"
    } else {
        "this has no effect there"
    };
    match (schema, obstacle) {
        (PeerSchema::Current, _) => None,
        (PeerSchema::Kuma, _) => is_selected.then(|| {
            format!("it cannot check requests, so {effect}; upgrade it, or select another zone with the label {ZONE}")
        }),
        (PeerSchema::Previous, Some(part)) => {
            Some(format!("it runs an earlier release that lacks {part}, so {effect}; upgrade it"))
        }
        (PeerSchema::Previous, None) if kind == MESH_GATEWAY || !schema.knows_kind(kind) => {
            let part = schema.list_unknown(kind, &resource.spec).into_iter().next()?;
            Some(format!("it runs an earlier release that ignores {part}; upgrade it"))
        }
        (PeerSchema::Previous, None) => is_selected.then(|| {
            "it runs an earlier release, where a deny does not stop plaintext callers; upgrade it, or set includePlaintext to false".to_owned()
        }),
    }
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

/// Builds entries that match every caller. Kuma rejects the bare prefix `spiffe://`, so there is one entry for each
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
        assert!(to_zone(&policy, &ZonePeer { schema: PeerSchema::Kuma, ..ZonePeer::new("east") }).is_none());
        assert!(explain_unsupported(&policy, "east", PeerSchema::Kuma).is_some());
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
        for (schema, is_sent) in [(PeerSchema::Current, true), (PeerSchema::Previous, true), (PeerSchema::Kuma, false)]
        {
            assert_eq!(explain_unsupported(&route, "east", schema), None);
            assert_eq!(to_zone(&route, &ZonePeer { schema, ..ZonePeer::new("east") }).is_some(), is_sent);
        }
    }

    #[test]
    fn a_zone_of_the_previous_release_keeps_a_check_with_a_harmless_field() {
        let kind = model::registry::MESH_EXTERNAL_AUTHORIZATION;
        let spec = json!({"skipTcpPorts": true, "rules": [{"default": {"protocol": "GRPC", "localPort": 1}}]});
        let spec = kind.codec.admit(spec).unwrap();
        let policy =
            Resource { key: Key::new(kind, "m", "p"), meta: Meta::new(Timestamp::UNIX_EPOCH), spec, status: None };
        let zone = ZonePeer { schema: PeerSchema::Previous, ..ZonePeer::new("east") };
        assert_eq!(to_zone(&policy, &zone).unwrap().spec, policy.spec);
        assert_eq!(explain_unsupported(&policy, "east", zone.schema), None);
    }

    #[test]
    fn a_zone_that_ignores_plaintext_denials_keeps_their_conditions_and_is_reported() {
        let conf = json!({"deny": [{"method": "GET", "includePlaintext": true}]});
        let spec = MESH_TRAFFIC_PERMISSION.codec.admit(json!({"rules": [{"default": conf}]})).unwrap();
        let key = Key::new(MESH_TRAFFIC_PERMISSION, "m", "p");
        let policy = Resource { key, meta: Meta::new(Timestamp::UNIX_EPOCH), spec, status: None };
        let schema = PeerSchema::Previous;
        assert!(explain_unsupported(&policy, "east", schema).unwrap().contains("plaintext"));
        assert_eq!(explain_unsupported(&policy, "east", PeerSchema::Current), None);
        assert_eq!(to_zone(&policy, &ZonePeer { schema, ..ZonePeer::new("east") }).unwrap().spec, policy.spec);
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
            let copy = to_zone(&policy, &ZonePeer { schema: PeerSchema::Kuma, ..ZonePeer::new("east") });
            copy.iter().for_each(|copy| from_global(copy, None).unwrap());
            assert_eq!(copy.map(|copy| copy.spec), expected.map(spec));
            assert!(explain_unsupported(&policy, "east", PeerSchema::Kuma).is_some());
        }
    }
}
