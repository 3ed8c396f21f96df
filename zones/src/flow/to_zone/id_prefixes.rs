//! Adapts permissions for zones that run Kuma, which refuses a prefix of SPIFFE IDs that ends in a slash.

use model::Spec;
use model::kinds::matches::SpiffeMatchType;
use model::kinds::mesh_traffic_permission::{MeshTrafficPermission, PermissionEntry};

/// Replaces each such grant by one for each character that may follow the slash. Returns `None` if the spec has none.
pub(super) fn avoid_trailing_slashes(spec: &Spec) -> Option<Spec> {
    let written = spec.get::<MeshTrafficPermission>()?;
    let mut permission = written.clone();
    for conf in permission.rules.iter_mut().map(|rule| &mut rule.default) {
        for list in conf.allow.iter_mut().chain(&mut conf.allow_with_shadow_deny) {
            *list = list.drain(..).flat_map(expand_prefix).collect();
        }
    }
    Spec::from_typed(Some(permission).filter(|it| it != written)?).ok()
}

/// A single dot is no valid segment, so names that begin with a dot are not admitted.
fn expand_prefix(entry: PermissionEntry) -> Vec<PermissionEntry> {
    if !entry.caller.spiffe_id.as_ref().is_some_and(|id| id.kind == SpiffeMatchType::Prefix && id.value.ends_with('/'))
    {
        return vec![entry];
    }
    let characters = ('a'..='z').chain('A'..='Z').chain('0'..='9').chain(['-', '_']);
    let extend = |character| {
        let mut longer = entry.clone();
        longer.caller.spiffe_id.iter_mut().for_each(|id| id.value.push(character));
        longer
    };
    characters.map(extend).collect()
}

#[cfg(test)]
mod tests {
    use model::registry::MESH_TRAFFIC_PERMISSION;
    use model::{Key, Meta, Resource, Timestamp};
    use serde_json::json;

    use super::*;
    use crate::flow::{ZonePeer, to_zone};

    #[test]
    fn a_zone_of_kuma_gets_prefixes_that_it_accepts_and_that_admit_the_same_callers() {
        let allow = json!([{"spiffeID": {"type": "Prefix", "value": "spiffe://td/web/"}}]);
        let spec = MESH_TRAFFIC_PERMISSION.codec.admit(json!({"rules": [{"default": {"allow": allow}}]})).unwrap();
        let key = Key::new(MESH_TRAFFIC_PERMISSION, "m", "p");
        let policy = Resource { key, meta: Meta::new(Timestamp::UNIX_EPOCH), spec, status: None };
        assert_eq!(to_zone(&policy, &ZonePeer::new("east")).unwrap().spec, policy.spec);
        let copy = to_zone(&policy, &ZonePeer { takes_trailing_slashes: false, ..ZonePeer::new("east") }).unwrap();
        let entries = copy.spec.get::<MeshTrafficPermission>().unwrap().entries();
        let prefixes = Vec::from_iter(entries.flat_map(|entry| &entry.caller.spiffe_id).map(|id| &id.value));
        assert!(prefixes.iter().all(|prefix| model::spiffe::SpiffeId::parse(prefix).is_ok()));
        for (id, is_admitted) in [("spiffe://td/web/v2", true), ("spiffe://td/web-test", false)] {
            assert_eq!(prefixes.iter().any(|prefix| id.starts_with(*prefix)), is_admitted, "{id}");
        }
    }
}
