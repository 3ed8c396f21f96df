//! The stages of a new CA in a zone, and the copies on a global control plane.

use identity::x509::{CertificateSubject, generate_authority};
use model::kinds::mesh_identity::best_match;
use model::kinds::mesh_trust::rollout::{ACKNOWLEDGED, ROTATION, TRUST_ZONES, TrustStage};
use model::registry::ZONE;

use super::*;
use crate::identities::{mesh_ca, zone_trust};

fn generated() -> Value {
    let bundled = json!({"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": true});
    json!({"selector": {"dataplane": {}}, "provider": {"type": "Bundled", "bundled": bundled}})
}

impl World {
    async fn stage(&self, name: &str, stage: Option<TrustStage>) -> Arc<Resource> {
        self.until(MESH_TRUST, name, |trust| TrustStage::from_trust(trust) == stage).await
    }

    fn acknowledge(&self, trust: &Resource) {
        let mut labels = trust.meta.labels.clone();
        labels.insert(ACKNOWLEDGED.to_owned(), "true".to_owned());
        self.store.commit_at(&Txn::new().put(trust.key.clone(), labels, trust.spec.clone()), clock::now()).unwrap();
    }

    /// The identity that issues certificates, and its CA.
    fn issuer(&self) -> (String, String) {
        let state = self.store.snapshot();
        let identity = best_match(state.in_mesh(MESH_IDENTITY, "default"), &Labels::new()).unwrap();
        let ca = mesh_ca::load(&state, identity, &Default::default()).unwrap();
        (identity.key.name.to_string(), ca.certificate_pem)
    }
}

#[tokio::test]
async fn each_stage_of_a_new_ca_waits_for_its_acknowledgement() {
    let world = World::new(ControllerSettings::default());
    world.put(MESH_IDENTITY, "default", "first", &[], generated());
    world.stage("first", None).await;
    world.put(MESH_IDENTITY, "default", "better", &[], generated());
    let trust = world.stage("better", Some(TrustStage::Distributing)).await;
    assert_eq!(world.issuer().0, "first");
    world.acknowledge(&trust);
    world.stage("better", None).await;
    let (name, old) = world.issuer();
    assert_eq!(name, "better");

    world.delete(MESH_IDENTITY, "first");
    world.put(MESH, "", "default", &[(ROTATION, "7")], json!({}));
    for (stage, expected) in
        [(TrustStage::Distributing, (true, 3)), (TrustStage::Issuing, (false, 3)), (TrustStage::Removing, (false, 1))]
    {
        let trust = world.stage("better", Some(stage)).await;
        let trusted = world.store.snapshot().list_kind(MESH_TRUST).flat_map(|it| zone_trust::authorities(it)).count();
        assert_eq!((world.issuer().1 == old, trusted), expected, "{stage:?}");
        world.acknowledge(&trust);
    }
    assert_eq!(world.stage("better", None).await.label(ROTATION), Some("7"));
    assert_eq!(world.store.snapshot().count(SECRET), 2);
}

#[tokio::test]
async fn writes_to_a_mesh_trust_neither_prevent_nor_repeat_a_rotation() {
    let world = World::new(ControllerSettings::default());
    world.put(MESH, "", "default", &[(ROTATION, &i64::MAX.to_string())], json!({}));
    world.put(MESH_IDENTITY, "default", "main", &[], generated());
    world.stage("main", None).await;
    world.put(MESH, "", "default", &[(ROTATION, "7")], json!({}));
    let with_both = world.stage("main", Some(TrustStage::Distributing)).await;
    world.acknowledge(&with_both);
    world.acknowledge(&*world.stage("main", Some(TrustStage::Issuing)).await);
    let removing = world.stage("main", Some(TrustStage::Removing)).await;
    let new = world.issuer();
    let finish = async || {
        for stage in [TrustStage::Issuing, TrustStage::Removing] {
            world.acknowledge(&*world.stage("main", Some(stage)).await);
        }
        let trust = world.stage("main", None).await;
        assert_eq!((trust.label(ROTATION), &trust.spec, &world.issuer()), (Some("7"), &removing.spec, &new));
    };
    world.acknowledge(&Resource { spec: with_both.spec.clone(), ..Resource::clone(&removing) });
    finish().await;
    world.delete(MESH_TRUST, "main");
    finish().await;
}

#[tokio::test]
async fn a_zone_is_trusted_only_for_its_own_domains() {
    let world = World::new(ControllerSettings { global: true, ..ControllerSettings::default() });
    world.put(MESH, "", "default", &[(TRUST_ZONES, "enabled")], json!({}));
    world.put(MESH, "", "default.eu", &[], json!({}));
    ["east", "west", "eu.west"].iter().for_each(|zone| world.put(ZONE, "", zone, &[], json!({})));
    for (name, origin, domain, selector) in [
        ("each", "global", "{{ .Zone }}.corp", json!({})),
        ("all", "global", "shared.corp", json!({})),
        ("one", "global", "bank.corp", json!({"kuma.io/zone": "west"})),
        ("claim", "zone", "mine.corp", json!({"kuma.io/zone": "east"})),
    ] {
        let spec = json!({"selector": {"dataplane": {"matchLabels": selector}}, "spiffeID": {"trustDomain": domain}});
        world.put(MESH_IDENTITY, "default", name, &[("kuma.io/origin", origin)], spec);
    }
    let ca = generate_authority(CertificateSubject::Named("ca"), clock::now()).unwrap().certificate_pem;
    let cases = [
        ("default", "east", "default.east.mesh.local", true),
        ("of-a-user", "east", "default.east.mesh.local", false),
        ("foreign", "east", "default.west.mesh.local", false),
        ("future", "east", "default.north.mesh.local", false),
        ("deleted", "north", "default.north.mesh.local", false),
        ("dots", "eu.west", "default.eu.west.mesh.local", false),
        ("template", "east", "east.corp", true),
        ("shared", "east", "shared.corp", false),
        ("claimed", "east", "mine.corp", false),
        ("unselected", "east", "bank.corp", false),
        ("selected", "west", "bank.corp", true),
    ];
    for (name, zone, domain, _) in cases {
        let spec = json!({"trustDomain": domain, "caBundles": [{"type": "Pem", "pem": {"value": ca}}]});
        world.put(MESH_TRUST, "default", name, &[("kuma.io/origin", "zone"), ("kuma.io/zone", zone)], spec);
        if name != "of-a-user" {
            let status = (MESH_TRUST.codec.decode_status)(json!({"origin": {"kri": "id"}})).unwrap();
            world.store.commit(Txn::new().put_status(Key::new(MESH_TRUST, "default", name), status)).await.unwrap();
        }
    }
    world.until(MESH_TRUST, "selected-trusted", |_| true).await;
    for (name, _, _, is_trusted) in cases {
        let copy = Key::new(MESH_TRUST, "default", &format!("{name}-trusted"));
        assert_eq!(world.store.snapshot().get(&copy).is_some(), is_trusted, "{name}");
    }
}
