//! Answers queries from the table.

use std::net::Ipv4Addr;

use hickory_proto::op::{Edns, Message, MessageType, ResponseCode};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use transparent_proxy::DNS_PROBE_NAME;

use crate::records::{Addresses, Records};

/// The size of queries that answers announce. It needs no fragments on any usual link.
const OFFERED_SIZE: u16 = 1232;

/// The header of a message (12 bytes), and the longest question: a name of 255 bytes, its type and its class.
const QUESTION_END_MAX: usize = 12 + 255 + 4;

/// How a query travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Udp,
    Tcp,
}

/// The header and the first question of a query; `None` for everything else. Records are not read: each of their names
/// can follow thousands of compression pointers.
pub(crate) fn read_query(message: &[u8]) -> Option<Message> {
    let mut start = message[..message.len().min(QUESTION_END_MAX)].to_vec();
    // The numbers of questions and of the three kinds of records (RFC 1035, section 4.1.1).
    let counts = start.get_mut(4..12)?;
    let has_question = counts[..2] != [0, 0];
    counts.fill(0);
    counts[1] = has_question.into();
    let mut query = Message::from_vec(&start).ok().filter(|query| query.metadata.message_type == MessageType::Query)?;
    // The record OPT directly follows the question. It begins with an empty name, its type, and the size (RFC 6891, section 6.1.2).
    let has_only_additional = message.get(4..10) == Some(&[0, 1, 0, 0, 0, 0]) && message[10..12] != [0, 0];
    if has_only_additional && let Some([0, 0, 41, high, low, ..]) = message.get(query.to_vec().ok()?.len()..) {
        query.set_edns(offer_size(u16::from_be_bytes([*high, *low])));
    }
    Some(query)
}

fn offer_size(bytes: u16) -> Edns {
    let mut edns = Edns::new();
    edns.set_max_payload(bytes);
    edns
}

/// The bytes of an answer from the table. Over UDP it has as many records as the client takes, beginning at a random one.
///
/// A shortened answer has no flag TC: the client would ask again over TCP, which is not redirected, and get no address at all.
pub(crate) fn encode(mut answer: Message, query: &Message, transport: Transport) -> Option<Vec<u8>> {
    let whole = answer.to_vec().ok()?;
    let limit = usize::from(query.max_payload());
    if matches!(transport, Transport::Tcp) || whole.len() <= limit {
        return Some(whole);
    }
    let mut records = std::mem::take(&mut answer.answers);
    let first = usize::from(query.metadata.id).checked_rem(records.len())?;
    records.rotate_left(first);
    let without_records = answer.to_vec().ok()?.len();
    let record_len = (whole.len() - without_records).div_ceil(records.len());
    answer.answers = records.into_iter().take(limit.saturating_sub(without_records).checked_div(record_len)?).collect();
    answer.to_vec().ok()
}

/// The answer to `query` when its first question is about a name in the table. Such a name has addresses only:
/// a question for anything else, or for the other family, is answered without records, which tells clients
/// that the name exists. A reverse lookup of the proxy's own source address finds no name.
pub(crate) fn from_table(query: &Message, records: &Records) -> Option<Message> {
    let question = query.queries.first()?;
    let name = question.name();
    // Servers such as MariaDB look up the address of each client, and wait for a name server that does not answer.
    let sources = [false, true].map(transparent_proxy::proxy_source);
    if question.query_type() == RecordType::PTR && sources.into_iter().any(|source| Name::from(source) == *name) {
        return Some(reply(query, ResponseCode::NXDomain));
    }
    let text = name.to_ascii();
    let of_probe =
        (text.trim_end_matches('.') == DNS_PROBE_NAME).then(|| Addresses::from_iter([Ipv4Addr::LOCALHOST.into()]));
    let addresses = records.lookup(&text).or(of_probe.as_ref())?;
    let data: Vec<RData> = match question.query_type() {
        RecordType::A => addresses.v4.iter().map(|ip| RData::A((*ip).into())).collect(),
        RecordType::AAAA => addresses.v6.iter().map(|ip| RData::AAAA((*ip).into())).collect(),
        _ => Vec::new(),
    };
    let mut answer = reply(query, ResponseCode::NoError);
    answer.metadata.authoritative = true;
    answer.answers.extend(data.into_iter().map(|data| Record::from_rdata(name.clone(), records.ttl, data)));
    Some(answer)
}

/// The bytes that answer a message over the network from a table, which is what the control plane sends on
/// `/dns`. `None` when the table does not hold the answer, or one of them is not what it should be. For tests
/// that send anything.
pub fn answer_from(table: &[u8], message: &[u8]) -> Option<Vec<u8>> {
    let records = Records::parse(table).ok()?;
    from_table(&read_query(message)?, &records)?.to_vec().ok()
}

/// An answer without records.
pub(crate) fn reply(query: &Message, code: ResponseCode) -> Message {
    let mut answer = Message::new(query.metadata.id, MessageType::Response, query.metadata.op_code);
    answer.metadata.recursion_desired = query.metadata.recursion_desired;
    answer.metadata.recursion_available = true;
    answer.metadata.response_code = code;
    answer.edns = query.edns.as_ref().map(|_| offer_size(OFFERED_SIZE));
    answer.queries = query.queries.first().cloned().into_iter().collect();
    answer
}

/// The code of an answer, which is in the lower half of its fourth byte (RFC 1035, section 4.1.1).
pub(crate) fn response_code(answer: &[u8]) -> Option<ResponseCode> {
    answer.get(3).map(|byte| ResponseCode::from(0, byte & 0x0f))
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::Query;

    use super::*;

    #[test]
    fn an_answer_over_udp_fits_the_size_that_the_client_takes() {
        let ips = Vec::from_iter((1..=80).map(|last| format!("10.0.0.{last}")));
        let table = serde_json::json!({"records": [{"name": "db.shop.svc", "ips": ips}]});
        let records = Records::parse(table.to_string().as_bytes()).unwrap();
        for (size, transport, count) in [
            (None, Transport::Udp, 30),
            (Some(1232), Transport::Udp, 74),
            (Some(4096), Transport::Udp, 80),
            (None, Transport::Tcp, 80),
        ] {
            let mut sent = Message::query();
            sent.add_query(Query::query(Name::from_ascii("db.shop.svc.").unwrap(), RecordType::A));
            sent.edns = size.map(offer_size);
            let query = read_query(&sent.to_vec().unwrap()).unwrap();
            let bytes = encode(from_table(&query, &records).unwrap(), &query, transport).unwrap();
            let answer = Message::from_vec(&bytes).unwrap();
            assert_eq!((answer.answers.len(), answer.metadata.truncation), (count, false), "{size:?}");
            assert_eq!(answer.edns.is_some(), size.is_some());
        }
    }
}
