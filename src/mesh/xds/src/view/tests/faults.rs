//! A check of some resources finds what a check of the whole mesh finds about them.

use model::Change;
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::MeshView;
use crate::test_mesh::{World, dataplane, identity, resource, service};

fn permission(server: &str, caller: &str) -> Value {
    let id = json!({"type": "Exact", "value": format!("spiffe://m.east.mesh.local/workload/{caller}")});
    json!({"type": "MeshTrafficPermission", "name": server, "spec": {
        "targetRef": {"kind": "Dataplane", "labels": {"app": server}},
        "rules": [{"default": {"allow": [{"spiffeID": id, "method": "GET"}]}}],
    }})
}

/// The small mesh, with more resources whose checks read others.
fn universe() -> Vec<Vec<Value>> {
    let [mut tcp, mut mesh_only, mut offline] = [(); 3].map(|()| dataplane("billing", "10.0.3.1"));
    tcp["spec"]["networking"]["inbound"][0]["protocol"] = json!("tcp");
    mesh_only["spec"]["networking"]["transparentProxying"] = json!({"redirectMeshOnly": true});
    offline["status"] = json!({"claimedLabels": [], "tokenId": "", "presence": {"Offline": "2026-01-01T00:00:00Z"}});
    let mut direct = dataplane("direct", "10.0.3.2");
    direct["spec"]["networking"]["transparentProxying"]["directAccessServices"] = json!(["billing"]);
    let mut remote = service("far-2", "shipping", "241.0.0.8");
    let mut with_domain = identity();
    remote["labels"] = json!({"kuma.io/zone": "west", "kuma.io/origin": "global"});
    with_domain["status"]["trustDomain"] = json!("m.east.mesh.local");
    let more = vec![
        vec![dataplane("billing", "10.0.3.1"), tcp, mesh_only, offline],
        vec![service("billing", "billing", "241.0.0.7")],
        vec![permission("billing", "shiping"), permission("billing", "narow")],
        vec![permission("biling", "web")],
        vec![json!({"type": "MeshPassthrough", "name": "out", "spec": {"default": {"passthroughMode": "None"}}})],
        vec![direct],
        vec![remote],
        vec![with_domain],
    ];
    [super::universe(), more].concat()
}

fn to_change(view: &MeshView, variants: &[Value], variant: usize) -> Change {
    let key = resource(&variants[0]).key.clone();
    Change { before: view.resource(&key).cloned(), after: variants.get(variant).map(resource), key }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn partial_checks_agree_with_the_whole(
        batches in prop::collection::vec(prop::collection::btree_map(0..universe().len(), 0_usize..5, 1..3), 1..25)
    ) {
        let universe = universe();
        let mut view = World::new(&Vec::from_iter(universe.iter().map(|variants| variants[0].clone()))).view;
        for batch in batches {
            let changes = Vec::from_iter(batch.into_iter().map(|(at, variant)| to_change(&view, &universe[at], variant)));
            let known = view.unapplied();
            let after = view.fold(&changes).0;
            let all = after.unapplied();
            let new = all.iter().filter(|item| !known.contains(item) || changes.iter().any(|it| it.key == item.key));
            prop_assert_eq!(after.list_newly_unapplied(&view, &changes), Vec::from_iter(new.cloned()));
            prop_assert_eq!(&after.update_unapplied(&view, known), &all);
            for item in &all {
                let found = after.list_unapplied_for(std::slice::from_ref(&item.key));
                prop_assert!(found.contains(item) && found.iter().all(|it| all.contains(it)), "{:?}", item);
            }
            view = after;
        }
    }
}
