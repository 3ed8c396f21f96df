//! Finds denied SPIFFE IDs that no proxy has. A typo in an `allow` makes calls fail, but nobody notices one in a `deny`.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::matches::SpiffeMatchType;
use model::kinds::mesh_identity::MeshIdentityStatus;
use model::kinds::mesh_traffic_permission::MeshTrafficPermission;
use model::labels::{NAMESPACE, ORIGIN, ORIGIN_GLOBAL, SERVICE_ACCOUNT, WORKLOAD};
use model::spiffe::SpiffeId;
use model::{Kind, Resource, VIOLATIONS_MAX, input, registry, shortened};

/// A warning for each exact ID with a default path that fits no Dataplane. A zone checks only its own trust domains.
pub(super) fn warnings<'a, I>(policy: &Resource, in_mesh: impl Fn(Kind) -> I) -> Vec<String>
where
    I: Iterator<Item = &'a Arc<Resource>>,
{
    let knows_proxies_of = |domain: &str| {
        let mut identities = in_mesh(registry::MESH_IDENTITY).filter_map(|it| it.status::<MeshIdentityStatus>());
        policy.label(ORIGIN) == Some(ORIGIN_GLOBAL) || identities.any(|it| it.trust_domain.as_deref() == Some(domain))
    };
    let paths = std::cell::LazyCell::new(|| -> BTreeSet<_> {
        in_mesh(registry::DATAPLANE).flat_map(|dataplane| default_paths(dataplane)).flatten().collect()
    });
    let rules = policy.spec::<MeshTrafficPermission>().into_iter().flat_map(|spec| &spec.rules).enumerate();
    let denied = rules.flat_map(|(i, rule)| rule.default.deny.iter().flatten().enumerate().map(move |it| (i, it)));
    let warnings = denied.filter_map(|(i, (j, matched))| {
        let text = &matched.spiffe_id.as_ref().filter(|id| id.kind == SpiffeMatchType::Exact)?.value;
        let id = SpiffeId::parse(text).ok().filter(|id| knows_proxies_of(id.trust_domain()))?;
        let segments: Vec<_> = id.path().split('/').collect();
        let is_default = matches!(segments[1..], ["workload", _] | ["ns", _, "sa", _]);
        (is_default && !paths.contains(id.path())).then(|| {
            let hint = input::hint(id.path(), None, paths.iter().map(String::as_str));
            shortened(format!("spec.rules[{i}].default.deny[{j}].spiffeID {text:?} matches no current proxy{hint}"))
        })
    });
    warnings.take(VIOLATIONS_MAX).collect()
}

/// The paths of its SPIFFE ID on Universal and on Kubernetes.
fn default_paths(dataplane: &Resource) -> [Option<String>; 2] {
    let account = dataplane.label(NAMESPACE).zip(dataplane.label(SERVICE_ACCOUNT));
    [
        dataplane.label(WORKLOAD).map(|workload| format!("/workload/{workload}")),
        account.map(|(namespace, account)| format!("/ns/{namespace}/sa/{account}")),
    ]
}

#[cfg(test)]
mod tests {
    use model::{Key, Meta, Timestamp};
    use serde_json::{Value, json};

    use super::*;

    fn resource(kind: Kind, labels: &[(&str, &str)], spec: Value) -> Resource {
        let labels = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let meta = Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) };
        Resource { key: Key::new(kind, "m", "a"), meta, spec: (kind.codec.decode)(spec).unwrap(), status: None }
    }

    #[test]
    fn a_misspelled_denial_gets_a_warning_with_the_nearest_path() {
        let labels = [(WORKLOAD, "frontend"), (NAMESPACE, "shop"), (SERVICE_ACCOUNT, "web")];
        let status = (registry::MESH_IDENTITY.codec.decode_status)(json!({"trustDomain": "east"})).ok();
        let identity = Resource { status, ..resource(registry::MESH_IDENTITY, &[], json!({})) };
        let proxy = resource(registry::DATAPLANE, &labels, json!({"networking": {"address": "192.0.2.1"}}));
        let mesh = [identity, proxy].map(Arc::new);
        for (origin, id, nearest) in [
            ("zone", "east/workload/fronted", Some("/workload/frontend")),
            ("zone", "east/ns/shpo/sa/web", Some("/ns/shop/sa/web")),
            ("global", "west/workload/fronted", Some("/workload/frontend")),
            ("zone", "west/workload/fronted", None),
            ("zone", "east/workload/frontend", None),
            ("zone", "east/team/custom", None),
            ("zone", "east", None),
        ] {
            let deny = json!([{"spiffeID": {"type": "Exact", "value": format!("spiffe://{id}")}}]);
            let spec = json!({"rules": [{"default": {"deny": deny}}]});
            let policy = resource(registry::MESH_TRAFFIC_PERMISSION, &[(ORIGIN, origin)], spec);
            let found = warnings(&policy, |kind| mesh.iter().filter(move |it| it.key.kind == kind)).concat();
            assert!(nearest.map_or(found.is_empty(), |path| found.contains(path)), "{id}: {found}");
        }
    }
}
