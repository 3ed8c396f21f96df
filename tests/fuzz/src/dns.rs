//! Queries to the DNS server of `kuma-dp`.

use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};

const TABLE: &[u8] = br#"{"records":[{"name":"web.mesh","ips":["241.0.0.1","fd00::1"]}],"ttl":30}"#;

/// Any bytes as a message over the network.
pub(crate) fn ask(data: &[u8]) {
    let Some(answer) = dns_server::answer_from(TABLE, data) else { return };
    assert_eq!(answer.get(..2), data.get(..2), "the answer has the id of the question");
    Message::from_vec(&answer).expect("an answer can be read");
}

pub(crate) fn queries() -> Vec<Vec<u8>> {
    let query = |name: &str, ty| {
        let mut message = Message::query();
        message.add_query(Query::query(Name::from_ascii(name).expect("a name"), ty));
        message.to_vec().expect("a short message")
    };
    vec![
        query("web.mesh.", RecordType::A),
        query("WEB.mesh.", RecordType::HTTPS),
        query("a.example.", RecordType::AAAA),
    ]
}
