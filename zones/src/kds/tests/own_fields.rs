//! Tests that fields which do not exist in Kuma are not sent over KDS.

use model::{Meta, Timestamp};

use super::*;

#[test]
fn a_dataplane_is_sent_without_its_advertised_address_and_its_status() {
    let known = json!({"networking": {"address": "10.0.0.1", "listeners": [{"type": "ZoneIngress", "port": 1}]}});
    let mut own = known.clone();
    own["networking"]["listeners"][0]["advertised"] = json!({"address": "edge.example", "port": 2});
    let ResourceCopy { key, spec, .. } = copy(DATAPLANE, own);
    let status = Some((DATAPLANE.codec.restore_status)(r#"{"tokenId": "1"}"#).unwrap());
    let stored = model::Resource { key, meta: Meta::new(Timestamp::UNIX_EPOCH), spec, status };
    let sent = flow::to_global(&stored, &ZoneIdentity::new("east")).unwrap();
    assert_eq!(sent.status, None);
    let received = codec::decode(DATAPLANE, &codec::encode(&sent).unwrap().encode_to_vec()).unwrap();
    assert_eq!(received.copy.unwrap().spec, copy(DATAPLANE, known).spec);
}
