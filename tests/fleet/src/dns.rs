//! The DNS server of a fleet. It always returns the addresses of a name in the same order.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use hickory_proto::op::{Message, MessageType, ResponseCode};
use hickory_proto::rr::{RData, Record, RecordType};
use tokio::net::UdpSocket;
use tokio::sync::watch;

/// Addresses by name, in lower case and with the final dot.
pub(crate) type Names = BTreeMap<String, Vec<Ipv4Addr>>;

const TTL_SECONDS: u32 = 5;

pub(crate) async fn serve(socket: UdpSocket, names: watch::Receiver<Names>) {
    let mut buffer = [0; 1500];
    while let Ok((len, client)) = socket.recv_from(&mut buffer).await {
        let Some(response) = respond(&buffer[..len], &names.borrow()) else { continue };
        socket.send_to(&response, client).await.ok();
    }
}

fn respond(query: &[u8], names: &Names) -> Option<Vec<u8>> {
    let query = Message::from_vec(query).ok()?;
    let question = query.queries.first()?;
    let mut response = Message::new(query.metadata.id, MessageType::Response, query.metadata.op_code);
    response.metadata.recursion_available = true;
    response.queries.push(question.clone());
    let record = |ip: &Ipv4Addr| Record::from_rdata(question.name().clone(), TTL_SECONDS, RData::A((*ip).into()));
    match names.get(&question.name().to_ascii().to_lowercase()) {
        Some(ips) if question.query_type() == RecordType::A => response.answers.extend(ips.iter().map(record)),
        Some(_) => {}
        None => response.metadata.response_code = ResponseCode::NXDomain,
    }
    response.to_vec().ok()
}
