//! What a MeshIdentity can make the control plane read, and what of it is published.

use controllers::LocalSources;
use identity::token::secret_spec;
use identity::x509::{CertificateSubject, generate_authority};
use model::kinds::mesh_identity::MeshIdentityStatus;
use model::kinds::mesh_trust::MeshTrust;
use model::registry::{DATAPLANE, GLOBAL_SECRET, MESH_IDENTITY, MESH_TRUST, SECRET};
use model::{Key, Labels};
use serde_json::{Value, json};
use store::{State, Store, Txn};

use crate::world::{Proxy, World};

fn identity(source: &Value) -> Value {
    let ca = json!({"certificate": source, "privateKey": source});
    json!({"selector": {"dataplane": {"matchLabels": {}}},
        "provider": {"type": "Bundled", "bundled": {"insecureAllowSelfSigned": true, "ca": ca}}})
}

fn file(path: &std::path::Path) -> Value {
    json!({"type": "File", "file": {"path": path}})
}

/// Why a MeshIdentity has no authority.
fn fault(state: &State, name: &str) -> Option<String> {
    let identity = state.get(&Key::new(MESH_IDENTITY, "default", name))?;
    Some(identity.status::<MeshIdentityStatus>()?.condition("Provider")?.message.clone())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_certificates_of_allowed_files_are_published() {
    let root = tempfile::tempdir().unwrap();
    let directory = root.path().join("sources");
    std::fs::create_dir(&directory).unwrap();
    let authority = generate_authority(CertificateSubject::TrustDomain("x"), clock::now()).unwrap();
    // As the file in which a replica keeps the secret of its group and the key of its authority.
    let content = format!("{} join-secret\n{}{}", "4711".repeat(8), authority.key_pem, authority.certificate_pem);
    for path in [directory.join("ca.pem"), root.path().join("cluster.pki")] {
        std::fs::write(path, &content).unwrap();
    }

    let world = World::new().await;
    let settings = controllers::ControllerSettings {
        local_sources: LocalSources::below(&directory),
        ..controllers::ControllerSettings::default()
    };
    let _controllers = world.run_controllers(settings);
    world.put(MESH_IDENTITY, "allowed", identity(&file(&directory.join("ca.pem")))).await;
    world.until_stored(|state| state.get(&Key::new(MESH_TRUST, "default", "allowed")).is_some()).await;
    let state = world.store.snapshot();
    let trust = state.get(&Key::new(MESH_TRUST, "default", "allowed")).unwrap().spec::<MeshTrust>().unwrap();
    let published = &trust.ca_bundles[0].pem.as_ref().unwrap().value;
    assert_eq!(published.replace('\r', ""), authority.certificate_pem.replace('\r', ""));

    // Whether a file exists is the same to the author.
    let refused = [("outside", root.path().join("cluster.pki")), ("missing", root.path().join("no-such-file"))];
    for (name, path) in &refused {
        world.put(MESH_IDENTITY, name, identity(&file(path))).await;
    }
    world.until_stored(|state| refused.iter().all(|(name, _)| fault(state, name).is_some())).await;
    let state = world.store.snapshot();
    assert_eq!(fault(&state, "outside"), fault(&state, "missing"));
    assert!(fault(&state, "outside").unwrap().contains("below general.dataSourceDirectory"));
    assert!(refused.iter().all(|(name, _)| state.get(&Key::new(MESH_TRUST, "default", name)).is_none()));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_identity_cannot_use_secrets_of_the_control_plane() {
    let world = World::new().await;
    let _controllers = world.run_controllers(controllers::ControllerSettings::default());
    let authority = generate_authority(CertificateSubject::TrustDomain("x"), clock::now()).unwrap();
    let signing_key = "dataplane-token-signing-key-default-1";
    for name in [signing_key, "given"] {
        world.put(SECRET, name, secret_spec(authority.to_bundle().as_bytes())).await;
        let source = json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": name}});
        world.put(MESH_IDENTITY, name, identity(&source)).await;
    }
    world.until_stored(|state| state.get(&Key::new(MESH_TRUST, "default", "given")).is_some()).await;
    world.until_stored(|state| fault(state, signing_key).is_some()).await;
    let state = world.store.snapshot();
    assert!(fault(&state, signing_key).unwrap().contains("not found"));
    assert!(state.get(&Key::new(MESH_TRUST, "default", signing_key)).is_none());
}

#[tokio::test]
async fn the_identity_of_a_user_signs_only_with_what_was_generated_for_it() {
    let world = World::new().await;
    let authority = generate_authority(CertificateSubject::TrustDomain("x"), clock::now()).unwrap();
    for name in ["corp-root-ca", "corp-private-key"] {
        world.put(SECRET, name, secret_spec(authority.to_bundle().as_bytes())).await;
    }
    let spec = json!({"provider": {"type": "Bundled", "bundled": {"insecureAllowSelfSigned": true, "autogenerate": {"enabled": true}}}});
    for name in ["corp", "own"] {
        world.put_labelled(MESH_IDENTITY, name, &[("kuma.io/generated-authority-only", "true")], spec.clone()).await;
    }
    let _controllers = world.run_controllers(controllers::ControllerSettings::default());
    let has_trust = |state: &State, name| state.get(&Key::new(MESH_TRUST, "default", name)).is_some();
    world.until_stored(|state| has_trust(state, "own") && fault(state, "corp").is_some()).await;
    let state = world.store.snapshot();
    assert!(fault(&state, "corp").unwrap().contains("was not generated for this identity"));
    assert!(!has_trust(&state, "corp"));
    // After the first pass, its authority is read from the Secrets.
    let is_ready = |state: &State| fault(state, "own").is_some_and(|text| text.contains("successfully"));
    world.put(MESH_IDENTITY, "corp", spec).await;
    world.until_stored(|state| has_trust(state, "corp")).await;
    assert!(is_ready(&world.store.snapshot()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connected_proxy_gets_a_replaced_authority_for_its_admin_port() {
    let world = World::new().await;
    world.put(DATAPLANE, "web", json!({"networking": {"address": "10.0.0.1", "inbound": [{"port": 8080}]}})).await;
    let ports = [("dataplane.admin.port", "9901"), ("dataplane.readinessReporter.port", "9902")];
    let mut proxy = Proxy::open(world.channel().await, "default.web", &ports).await;
    proxy.begin().await;
    for _ in 0..2 {
        let authority = generate_authority(CertificateSubject::ENVOY_ADMIN, clock::now()).unwrap();
        let spec = (GLOBAL_SECRET.codec.decode)(secret_spec(authority.to_bundle().as_bytes())).unwrap();
        world
            .store
            .commit(Txn::new().put(Key::global(GLOBAL_SECRET, "envoy-admin-ca"), Labels::new(), spec))
            .await
            .unwrap();
        loop {
            let response = proxy.next().await;
            proxy.answer(&response, None).await;
            let mut bodies = response.resources.iter().flat_map(|resource| &resource.resource);
            if bodies.any(|body| String::from_utf8_lossy(&body.value).contains(&authority.certificate_pem)) {
                break;
            }
        }
    }
}
