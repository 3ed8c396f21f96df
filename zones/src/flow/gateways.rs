//! Recognizes gateway resources. Kuma would either reject these resources or apply them to the wrong proxies.

use model::Resource;
use model::registry::{MESH_GATEWAY, MESH_ROLLOUT};
use serde_json::Value;

/// Whether the resource is a MeshGateway, a policy that targets a MeshGateway, or a MeshRollout of such a policy.
pub(super) fn is_for_gateway(resource: &Resource) -> bool {
    let kind = resource.key.kind;
    if !(kind.is_policy || kind == MESH_ROLLOUT) || !resource.spec.json().contains(MESH_GATEWAY.name) {
        return kind == MESH_GATEWAY;
    }
    let spec: Value = serde_json::from_str(resource.spec.json()).unwrap_or_default();
    let staged = spec["policies"].as_array().into_iter().flatten().map(|policy| &policy["spec"]);
    staged.chain([&spec]).any(|spec| spec["targetRef"]["kind"] == MESH_GATEWAY.name)
}

#[cfg(test)]
mod tests {
    use model::labels::{ORIGIN, ORIGIN_GLOBAL};
    use model::registry::peer_schema::PeerSchema;
    use model::registry::{MESH_TIMEOUT, SECRET};
    use model::{Key, Kind, Meta, Timestamp};
    use serde_json::json;

    use super::*;
    use crate::flow::{SecretReferences, ZoneIdentity, ZonePeer, to_global, to_zone};

    fn resource(kind: Kind, spec: Value) -> Resource {
        let spec = kind.codec.admit(spec).unwrap();
        Resource { key: Key::new(kind, "m", "edge"), meta: Meta::new(Timestamp::UNIX_EPOCH), spec, status: None }
    }

    #[test]
    fn only_control_planes_with_gateways_get_their_resources() {
        let target = json!({"kind": "MeshGateway", "labels": {"kuma.io/display-name": "edge"}});
        let listener = json!({"port": 443, "protocol": "HTTPS", "tls": {"certificates": [{"secret": "edge"}]}});
        for is_current in [true, false] {
            let policy = resource(MESH_TIMEOUT, json!({"targetRef": target}));
            let zone = ZoneIdentity { sends_gateways: is_current, ..ZoneIdentity::new("east") };
            assert_eq!(to_global(&policy, &zone).is_some(), is_current);

            let mut all = [
                policy,
                resource(MESH_GATEWAY, json!({"conf": {"listeners": [listener]}})),
                resource(SECRET, json!({"data": "YQ=="})),
            ];
            all.iter_mut().for_each(|it| it.meta.labels.extend([(ORIGIN.to_owned(), ORIGIN_GLOBAL.to_owned())]));
            let schema = if is_current { PeerSchema::Current } else { PeerSchema::Kuma };
            let mut peer = ZonePeer { schema, ..ZonePeer::new("east") };
            peer.secrets =
                SecretReferences::from_resources(all.iter().filter(|it| peer.schema.knows_kind(it.key.kind)));
            assert_eq!(all.map(|it| to_zone(&it, &peer).is_some()), [is_current; 3]);
        }
    }
}
