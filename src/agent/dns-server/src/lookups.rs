//! Reads from an answer what call reports need: the addresses of a name, or that it does not resolve.

use call_stats::LookupResult;
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::RecordType;

use crate::answer::response_code;

/// The records of a longer answer are not read, because each of their names can follow thousands of compression pointers.
const ANSWER_LEN_MAX: usize = 1500;

/// The name in lower case without its final dot, and the result. `None` for queries that say nothing about calls.
pub(crate) fn read_lookup(query: &Message, answer: &[u8]) -> Option<(String, LookupResult)> {
    let question = query.queries.first()?;
    let result = match (question.query_type(), response_code(answer)?) {
        (RecordType::A | RecordType::AAAA, ResponseCode::NoError) if answer.len() <= ANSWER_LEN_MAX => {
            let records = Message::from_vec(answer).ok()?.answers;
            LookupResult::Found(records.iter().filter_map(|record| record.data.ip_addr()).collect())
        }
        (_, ResponseCode::NoError) => return None,
        // Some resolvers fail all queries for IPv6 addresses, which clients ignore.
        (RecordType::A, ResponseCode::NXDomain) => LookupResult::NotFound,
        (RecordType::A, _) => LookupResult::Failed,
        _ => return None,
    };
    let name = question.name().to_ascii().trim_end_matches('.').to_ascii_lowercase();
    call_stats::is_host_name(&name).then_some((name, result))
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::Query;
    use hickory_proto::rr::{Name, RData, Record};

    use super::*;
    use crate::answer::reply;

    #[test]
    fn only_queries_for_addresses_count() {
        let name = Name::from_ascii("Bank.Example.").unwrap();
        let address = std::net::Ipv4Addr::new(192, 0, 2, 1);
        for (kind, code, expected) in [
            (RecordType::A, ResponseCode::NoError, Some(LookupResult::Found(vec![address.into()]))),
            (RecordType::A, ResponseCode::NXDomain, Some(LookupResult::NotFound)),
            (RecordType::A, ResponseCode::Refused, Some(LookupResult::Failed)),
            (RecordType::AAAA, ResponseCode::ServFail, None),
            (RecordType::SRV, ResponseCode::NXDomain, None),
        ] {
            let mut query = Message::query();
            query.add_query(Query::query(name.clone(), kind));
            let mut answer = reply(&query, code);
            answer.answers.push(Record::from_rdata(name.clone(), 1, RData::A(address.into())));
            let found = read_lookup(&query, &answer.to_vec().unwrap());
            assert_eq!(found, expected.map(|result| ("bank.example".to_owned(), result)), "{kind} {code}");
        }
    }
}
