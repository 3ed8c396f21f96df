//! Tests of the MeshIdentity.

use serde_json::{Value, json};

use super::*;
use crate::{Key, Meta, Timestamp, registry};

fn labels(pairs: &[(&str, &str)]) -> Labels {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

#[test]
fn the_most_specific_identity_wins_and_then_the_first_by_name() {
    let identity = |(name, selector): (&str, Value)| {
        let key = Key::new(registry::MESH_IDENTITY, "m", name);
        let meta = Meta::new(Timestamp::UNIX_EPOCH);
        let spec = registry::MESH_IDENTITY.codec.admit(json!({"selector": selector})).unwrap();
        Arc::new(Resource { key, meta, spec, status: None })
    };
    let of = |labels: Value| json!({"dataplane": {"matchLabels": labels}});
    let all = [
        ("d", of(json!({}))),
        ("c", of(json!({"app": "x"}))),
        ("b", of(json!({"app": "x"}))),
        ("e", of(json!({"app": "x", "v": "1"}))),
        ("a", json!({})),
    ]
    .map(identity);
    let pick = |dataplane: &[(&str, &str)]| Some(best_match(&all, &labels(dataplane))?.key.name.to_string());
    assert_eq!(pick(&[]).as_deref(), Some("d"));
    assert_eq!(pick(&[("app", "x")]).as_deref(), Some("b"));
    assert_eq!(pick(&[("app", "x"), ("v", "1")]).as_deref(), Some("e"));
    assert_eq!(best_match(&all[4..], &labels(&[])), None);
}
