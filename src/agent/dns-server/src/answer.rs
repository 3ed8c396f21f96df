//! Answers queries from the table.

use hickory_proto::op::{Message, MessageType, ResponseCode};
use hickory_proto::rr::{Name, RData, Record, RecordType};

use crate::records::Records;

/// The header of a message (12 bytes), and the longest question: a name of 255 bytes, its type and its class.
const QUESTION_END_MAX: usize = 12 + 255 + 4;

/// The header and the first question of a query; `None` for everything else. Records are not read: each of their names
/// can follow thousands of compression pointers.
pub(crate) fn read_query(message: &[u8]) -> Option<Message> {
    let mut start = message[..message.len().min(QUESTION_END_MAX)].to_vec();
    // The numbers of questions and of the three kinds of records (RFC 1035, section 4.1.1).
    let counts = start.get_mut(4..12)?;
    let has_question = counts[..2] != [0, 0];
    counts.fill(0);
    counts[1] = has_question.into();
    Message::from_vec(&start).ok().filter(|query| query.metadata.message_type == MessageType::Query)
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
    let addresses = records.lookup(&name.to_ascii())?;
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
    answer.queries = query.queries.first().cloned().into_iter().collect();
    answer
}

/// The code of an answer, which is in the lower half of its fourth byte (RFC 1035, section 4.1.1).
pub(crate) fn response_code(answer: &[u8]) -> Option<ResponseCode> {
    answer.get(3).map(|byte| ResponseCode::from(0, byte & 0x0f))
}
