//! Tests which resources an online restore changes, and which resources it leaves untouched.

use model::Timestamp;
use model::{Labels, Spec};
use serde_json::{Value, json};
use store::Op;

use super::*;

fn spec(text: &str) -> Spec {
    Spec::from_typed(json!({ "config": text })).unwrap()
}

fn key(name: &str) -> Key {
    Key::global(registry::CONFIG, name)
}

fn state(txns: &[Txn]) -> State {
    let mut state = State::new();
    for txn in txns {
        state.apply(txn, Timestamp::UNIX_EPOCH, 1).unwrap();
    }
    state
}

fn contents(state: &State) -> Vec<(Key, String, Option<Key>)> {
    state.iter().map(|r| (r.key.clone(), r.spec.json().to_owned(), r.meta.owner.clone())).collect()
}

/// A transaction that creates the resource `parent`, and the resources `children` with `parent` as their owner.
fn family(parent: &str, children: &[&str]) -> Txn {
    let txn = Txn::new().put(key(parent), Labels::new(), spec(parent));
    children.iter().fold(txn, |txn, child| txn.put_owned(key(child), Labels::new(), spec(child), key(parent)))
}

#[test]
fn a_restored_identity_takes_no_secret_that_was_stored_since() {
    let put = |kind: model::Kind, name: &str, spec| {
        Txn::new().put(Key::new(kind, "m", name), Labels::new(), kind.codec.admit(spec).unwrap())
    };
    let mesh = Txn::new().put(Key::global(registry::MESH, "m"), Labels::new(), spec(""));
    let bundled = json!({"provider": {"type": "Bundled", "bundled": {"autogenerate": {"enabled": true}}}});
    let identity = put(registry::MESH_IDENTITY, "corp", bundled.clone());
    let mut other = bundled;
    other["spiffeID"] = json!({"path": "/other"});
    let other = put(registry::MESH_IDENTITY, "corp", other);
    let secret = put(registry::SECRET, "corp-private-key", json!({"data": "YQ=="}));
    let all = [mesh.clone(), identity, secret.clone()];
    let with_other = state(&[mesh.clone(), other, secret.clone()]);
    let key = Key::new(registry::MESH_IDENTITY, "m", "corp");
    let without_identity = state(&[mesh, secret]);
    for (backup, current, is_restored) in [
        (state(&all[..2]), &without_identity, false),
        (state(&all[..2]), &with_other, false),
        (state(&all), &without_identity, true),
        (state(&all[..2]), &state(&all), true),
        (state(&all[..2]), &state(&all[..1]), true),
    ] {
        // Treat Secrets as synced resources, because the global control plane may have sent this Secret.
        let whole = with_current_copies(&backup, current, &|resource| resource.key.kind == registry::SECRET);
        let wanted = with_current_secrets(&whole, &backup, current);
        let is_reported = differing_secrets(&backup, &wanted).iter().any(|key| key.kind == registry::MESH_IDENTITY);
        let spec = |state: &State| state.get(&key).map(|identity| identity.spec.clone());
        assert_eq!((spec(&wanted) == spec(&backup), is_reported), (is_restored, !is_restored));
    }
}

#[test]
fn a_restore_leaves_what_other_control_planes_have_sent() {
    let backup = state(&[family("own", &["copy-old"]), family("copy-gone", &["orphan"])]);
    let current = state(&[family("own", &["copy-new", "later"]), family("zone", &["copy-of-later-zone"])]);
    let wanted = with_current_copies(&backup, &current, &|resource| resource.key.name.starts_with("copy"));
    assert_eq!(contents(&wanted), contents(&state(&[family("own", &["copy-new"])])));
}

#[test]
fn a_restore_makes_the_state_equal_to_the_backup() {
    let put = |name: &str, text: &str| Txn::new().put(key(name), Labels::new(), spec(text));
    let states = [
        state(&[]),
        state(&[family("a", &["a1", "a2"]), put("b", "b")]),
        state(&[family("a", &["a1"]), put("b", "changed"), put("z", "z")]),
        // Compared with the states above, `a1` and `a2` have different owners, and their former owner `a` is deleted.
        state(&[family("0", &["a1"]), family("y", &["a2", "b"])]),
    ];
    for (from, current) in states.iter().enumerate() {
        for (to, wanted) in states.iter().enumerate() {
            let (txn, restored) = difference(current, wanted, &|_, _| false);
            let mut after = current.clone();
            if txn.is_empty() {
                assert_eq!(restored, Restored::default());
            } else {
                after.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap_or_else(|e| panic!("{from} to {to}: {e}"));
            }
            assert_eq!(contents(&after), contents(wanted), "{from} to {to}");
            assert!(from != to || txn.is_empty());
        }
    }
    let (txn, restored) = difference(&states[2], &states[1], &|_, _| false);
    assert_eq!((restored.created, restored.updated, restored.deleted), (1, 1, 1));
    let mut moved = states[2].clone();
    moved.apply(&put("b", "again"), Timestamp::UNIX_EPOCH, 1).unwrap();
    assert!(moved.apply(&txn, Timestamp::UNIX_EPOCH, 1).is_err(), "somebody wrote meanwhile");
}

#[test]
fn excluded_resources_are_only_created_if_missing() {
    let put = |name: &str, text: &str| Txn::new().put(key(name), Labels::new(), spec(text));
    let current = state(&[put("new", "1"), put("old", "2")]);
    let wanted = state(&[put("old", "1"), put("gone", "1")]);
    let (txn, _) = difference(&current, &wanted, &|_, _| true);
    let written: Vec<_> = txn.ops.iter().map(|op| matches!(op, Op::Put(put) if put.key == key("gone"))).collect();
    assert_eq!(written, [true]);
}

/// Builds a mesh with these MeshIdentities and trusted CAs. The mesh also has a Secret that contains the private key for an
/// identity named `stored`.
fn mesh_with(identities: &[(&str, &Value)], authorities: &[&str]) -> State {
    let put = |txn: Txn, kind: model::Kind, name: &str, spec: Value| {
        txn.put(Key::new(kind, "m", name), Labels::new(), (kind.codec.restore)(&spec.to_string()).unwrap())
    };
    let bundles: Vec<_> = authorities.iter().map(|pem| json!({"type": "Pem", "pem": {"value": pem}})).collect();
    let mut txn = Txn::new().put(Key::global(registry::MESH, "m"), Labels::new(), spec(""));
    txn = put(txn, registry::MESH_TRUST, "all", json!({"trustDomain": "m", "caBundles": bundles}));
    txn = put(txn, registry::SECRET, "stored-private-key", json!({"data": "YQ=="}));
    for (name, bundled) in identities {
        txn = put(txn, registry::MESH_IDENTITY, name, json!({"provider": {"type": "Bundled", "bundled": bundled}}));
    }
    state(&[txn])
}

#[test]
fn a_restore_brings_no_provided_authority_back() {
    let generated = json!({"autogenerate": {"enabled": true}});
    let with_key = |source: Value| json!({"ca": {"privateKey": source}});
    for old in [
        ("a", &with_key(json!({"type": "InsecureInline", "insecureInline": {"value": "PRIVATE KEY"}}))),
        ("a", &with_key(json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": "key"}}))),
        ("a", &with_key(json!({"type": "File", "file": {"path": "/key"}}))),
        ("stored", &generated),
    ] {
        let mut unpublished = old.1.clone();
        unpublished["meshTrustCreation"] = json!("Disabled");
        let new = ("new", &generated);
        // Each case lists the current identities, whether the backup's identities are restored, and whether the mesh is
        // reported as having changed CAs.
        for (today, is_restored, is_named) in [
            (&[new][..], false, true),
            (&[new, ("copy", old.1)], false, true),
            (&[new, (old.0, &unpublished)], false, true),
            (&[new, old], true, false),
            (&[], true, true),
        ] {
            // Both states trust the old CA. That does not prove that the CA is safe to restore, because a zone can send a
            // MeshTrust with any CA.
            let backup = mesh_with(&[old], &["old"]);
            let current = mesh_with(today, &["old"]);
            let expected = if is_restored { &backup } else { &current };
            assert_eq!(contents(&with_current_secrets(&backup, &backup, &current)), contents(expected), "{today:?}");
            assert_eq!(meshes_with_changed_authorities(&backup, &current) == ["m"], is_named, "{today:?}");
        }
    }
}

#[test]
fn a_restore_brings_a_generating_identity_back_and_names_other_trusts() {
    let generated = json!({"autogenerate": {"enabled": true}});
    let backup = mesh_with(&[("a", &generated)], &["old"]);
    for (trusted, is_named) in [(&["old"][..], false), (&["old", "new"], true), (&["new"], true)] {
        let current = mesh_with(&[("b", &generated)], trusted);
        let wanted = with_current_secrets(&backup, &backup, &current);
        assert_eq!(contents(&wanted), contents(&mesh_with(&[("a", &generated)], trusted)));
        assert_eq!(meshes_with_changed_authorities(&backup, &current) == ["m"], is_named, "{trusted:?}");
    }
    let mut current = backup.clone();
    let key = Key::new(registry::MESH_TRUST, "m", "all");
    let trust = json!({"trustDomain": "other", "caBundles": [{"type": "Pem", "pem": {"value": "old"}}]});
    let trust = (registry::MESH_TRUST.codec.restore)(&trust.to_string()).unwrap();
    current.apply(&Txn::new().put(key, Labels::new(), trust), Timestamp::UNIX_EPOCH, 1).unwrap();
    assert_eq!(meshes_with_changed_authorities(&backup, &current), ["m"]);
}

#[test]
fn a_restore_makes_no_revoked_token_and_no_replaced_key_valid_again() {
    let global =
        |name: &str, value| Txn::new().put(Key::global(registry::GLOBAL_SECRET, name), Labels::new(), spec(value));
    let mesh = |name: &str, value| {
        let mesh = Key::global(registry::MESH, name);
        let secret = Key::new(registry::SECRET, name, name);
        Txn::new().put(mesh.clone(), Labels::new(), spec("")).put_owned(secret, Labels::new(), spec(value), mesh)
    };
    let backup = state(&[global("deleted", "old"), global("same", "old"), mesh("lost", "old"), mesh("rotated", "old")]);
    let current =
        state(&[global("revocations", "new"), global("same", "old"), mesh("later", "new"), mesh("rotated", "new")]);
    let wanted = with_current_secrets(&backup, &backup, &current);
    let lost = Txn::new().put(Key::global(registry::MESH, "lost"), Labels::new(), spec(""));
    let expected = [global("revocations", "new"), global("same", "old"), lost, mesh("rotated", "new")];
    assert_eq!(contents(&wanted), contents(&state(&expected)));
    let kept = differing_secrets(&backup, &wanted);
    assert_eq!(
        kept.iter().map(|key| &*key.name).collect::<BTreeSet<_>>(),
        ["deleted", "lost", "revocations", "rotated"].into()
    );
}

#[test]
fn a_restore_keeps_the_request_for_a_ca_rotation() {
    let mesh = Key::global(registry::MESH, "m");
    let requested = Labels::from([(model::kinds::mesh_trust::rollout::ROTATION.to_owned(), "7".to_owned())]);
    let [backup, current] =
        [Labels::new(), requested.clone()].map(|labels| state(&[Txn::new().put(mesh.clone(), labels, spec(""))]));
    assert_eq!(with_current_secrets(&backup, &backup, &current).get(&mesh).unwrap().meta.labels, requested);
}
