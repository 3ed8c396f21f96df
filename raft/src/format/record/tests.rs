//! Tests of the stored records.

use super::*;
use crate::format::codec::{decode, encode};

fn at(second: i64) -> Timestamp {
    Timestamp::new(second, 5).unwrap()
}

fn spec(value: serde_json::Value) -> Spec {
    model::codec::decode::<serde_json::Value>(value).unwrap()
}

fn every_kind_of_op() -> Txn {
    let mesh = Key::global(registry::MESH, "default");
    let secret = Key::new(registry::SECRET, "default", "s");
    let labels = Labels::from([("a".to_owned(), "b".to_owned())]);
    Txn::new()
        .require_absent(mesh.clone())
        .require_present(secret.clone())
        .require_version(mesh.clone(), 3)
        .require_term(4)
        .put_with(Put {
            key: mesh.clone(),
            labels,
            spec: spec(serde_json::json!({})),
            status: StatusChange::Set(spec(serde_json::json!({"y": null}))),
            owner: Some(secret.clone()),
            times: Some((at(1), at(2))),
        })
        .put(secret.clone(), Labels::new(), spec(serde_json::json!({"data": "c2VjcmV0"})))
        .put_status(mesh.clone(), spec(serde_json::json!({})))
        .delete(mesh)
        .by("alice")
}

#[test]
fn a_transaction_survives_encoding() {
    let keys = Keyring::generate();
    let txn = every_kind_of_op();
    let bytes = encode(&TxnRecord::from_txn(&txn, &keys).unwrap()).unwrap();
    let again = decode::<TxnRecord>(&bytes).unwrap().txn(&keys).unwrap();
    // The status is unchanged too: its resource kind has no status type, so the decoder keeps the raw JSON.
    assert_eq!(again, txn);
}

#[test]
fn every_kind_that_takes_an_inline_key_is_sealed() {
    let takes_keys = |kind: &model::Kind| {
        (kind.codec.shape)().is_some_and(|shape| shape.openapi().to_string().contains("insecureInline"))
    };
    let kinds: Vec<_> = registry::KINDS.iter().copied().filter(takes_keys).collect();
    assert!(!kinds.is_empty());
    for kind in kinds {
        let record =
            SpecRecord::from_spec(&Key::new(kind, "default", "a"), &spec(serde_json::json!({})), &Keyring::generate());
        assert!(matches!(record, Ok(SpecRecord::Sealed(_))), "{kind}");
    }
}

#[test]
fn a_record_does_not_reveal_secrets() {
    let keys = Keyring::generate();
    let bytes = encode(&TxnRecord::from_txn(&every_kind_of_op(), &keys).unwrap()).unwrap();
    assert!(!bytes.windows(8).any(|window| window == b"c2VjcmV0"));
}

#[test]
fn an_unknown_kind_means_a_newer_version() {
    let record = TxnRecord {
        author: None,
        guards: Vec::new(),
        ops: vec![OpRecord::Delete(KeyRecord { kind: "MeshTeleport".into(), mesh: "m".into(), name: "n".into() })],
    };
    let error = record.txn(&Keyring::default()).unwrap_err();
    assert_eq!(error.to_string(), "written by a newer version (unknown resource kind MeshTeleport)");
}

#[test]
fn a_spec_that_cannot_be_parsed_stops_no_replica() {
    let deep = format!("{}{}", "[".repeat(1000), "]".repeat(1000));
    let txn = Txn::new().put(Key::global(registry::MESH, "m"), Labels::new(), Spec::unreadable(&deep));
    let keys = Keyring::default();
    assert_eq!(TxnRecord::from_txn(&txn, &keys).unwrap().txn(&keys).unwrap(), txn);
}

/// Pins the disk format: the expected bytes were written with format version 1, and must always remain readable.
#[test]
fn golden_bytes_of_a_delete() {
    let txn = Txn::new().require_version(Key::global(registry::MESH, "m"), 9).delete(Key::global(registry::MESH, "m"));
    let bytes = encode(&TxnRecord::from_txn(&txn, &Keyring::default()).unwrap()).unwrap();
    let key =
        [[4, 0, 0, 0, 0, 0, 0, 0].as_slice(), b"Mesh", &[0, 0, 0, 0, 0, 0, 0, 0], &[1, 0, 0, 0, 0, 0, 0, 0], b"m"]
            .concat();
    let body = [
        [1, 0, 0, 0, 0, 0, 0, 0].as_slice(),
        &[2, 0, 0, 0],
        &key,
        &[9, 0, 0, 0, 0, 0, 0, 0],
        &[1, 0, 0, 0, 0, 0, 0, 0],
        &[2, 0, 0, 0],
        &key,
        &[0], // no author
    ]
    .concat();
    assert_eq!(&bytes[9..], body);
}

#[test]
fn golden_bytes_of_a_log_entry() {
    let entry = EntryRecord {
        log_id: LogIdRecord { term: 1, replica: 2, index: 3 },
        payload: PayloadRecord::Membership(MembershipRecord {
            log_id: None,
            voters: vec![vec![2]],
            replicas: vec![(2, "h:1".to_owned())],
        }),
    };
    let bytes = encode(&entry).unwrap();
    let body: &[u8] = &[
        1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, // log id
        2, 0, 0, 0, 0, // membership, no log id
        1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, // voters
        1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, b'h', b':', b'1',
    ];
    assert_eq!(&bytes[9..], body);
}
