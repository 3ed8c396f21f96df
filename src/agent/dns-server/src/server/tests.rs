//! The DNS server with real sockets.

use std::net::Ipv4Addr;

use dynamic_config::DocumentHandler;
use hickory_proto::op::Query;
use hickory_proto::rr::{Name, RData, RecordType};
use metric_catalog::{MetricRegistry, MetricSource};
use tokio::net::TcpStream;

use super::*;
use crate::DnsHandler;
use crate::answer::response_code;
use crate::resolv_conf::ResolvConf;

async fn ask(upstream: SocketAddr, name: &str, ty: RecordType) -> Message {
    let mut query = Message::query();
    query.add_query(Query::query(Name::from_ascii(name).unwrap(), ty));
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.send_to(&query.to_vec().unwrap(), upstream).await.unwrap();
    let mut buffer = vec![0; 4096];
    let len = socket.recv(&mut buffer).await.unwrap();
    let answer = Message::from_vec(&buffer[..len]).unwrap();
    assert_eq!(answer.metadata.id, query.metadata.id);
    answer
}

async fn start(upstreams: Upstreams) -> SocketAddr {
    start_with(upstreams, DnsSettings::default()).await
}

async fn start_with(upstreams: Upstreams, settings: DnsSettings) -> SocketAddr {
    let records = SharedRecords::default();
    let handler = DnsHandler::new(records.clone(), || ());
    handler.changed(Some(br#"{"records":[{"name":"web.mesh","ips":["241.0.0.1"]}],"ttl":30}"#)).unwrap();
    let server = DnsServer::bind(&["127.0.0.1:0".parse().unwrap()], records, upstreams, &settings).unwrap();
    let address = server.udp[0].local_addr().unwrap();
    tokio::spawn(server.run(CancellationToken::new()));
    address
}

#[tokio::test]
async fn names_of_the_mesh_are_answered_and_others_forwarded() {
    let upstream = start(nobody()).await;
    let server = start(through(upstream)).await;
    let answer = ask(server, "WEB.mesh.", RecordType::A).await;
    assert!(answer.metadata.authoritative);
    assert_eq!(answer.answers[0].data, RData::A(Ipv4Addr::new(241, 0, 0, 1).into()));
    assert_eq!(answer.answers[0].ttl, 30);
    for other in [RecordType::AAAA, RecordType::HTTPS, RecordType::SRV, RecordType::TXT] {
        let none = ask(server, "web.mesh.", other).await;
        assert_eq!((none.metadata.response_code, none.answers.len()), (ResponseCode::NoError, 0), "{other}");
    }
    let failed = ask(server, "elsewhere.example.", RecordType::A).await;
    assert_eq!(failed.metadata.response_code, ResponseCode::ServFail);
}

#[tokio::test]
async fn the_address_of_the_proxy_is_not_looked_up_at_the_name_server() {
    let server = start(nobody()).await;
    let of_ipv6 = format!("6.{}ip6.arpa.", "0.".repeat(31));
    for (name, code) in [
        ("6.0.0.127.in-addr.arpa.", ResponseCode::NXDomain),
        (&of_ipv6, ResponseCode::NXDomain),
        ("6.0.0.10.in-addr.arpa.", ResponseCode::ServFail),
    ] {
        assert_eq!(ask(server, name, RecordType::PTR).await.metadata.response_code, code, "{name}");
    }
}

#[tokio::test]
async fn a_taken_port_is_named() {
    let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = taken.local_addr().unwrap();
    let bound = DnsServer::bind(&[address], SharedRecords::default(), nobody(), &DnsSettings::default());
    let error = bound.err().unwrap().to_string();
    assert!(error.contains(&address.to_string()) && error.contains("--dns-proxy-port"), "{error}");
}

#[tokio::test]
async fn idle_connections_and_slow_resolvers_silence_nobody() {
    let registry = MetricRegistry::new(MetricSource::Agent);
    let _guard = metrics::set_default_local_recorder(&registry);
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let settings = DnsSettings { max_tcp_connections: 2, max_forwarded_queries: 1, ..DnsSettings::default() };
    let server = start_with(through(silent.local_addr().unwrap()), settings).await;
    let mut idle = Vec::new();
    for _ in 0..4 {
        idle.push(TcpStream::connect(server).await.unwrap());
    }
    assert_eq!(read_framed(&mut idle[0]).await.unwrap_or_default(), None, "the oldest one is closed");
    let mut query = Message::query();
    query.add_query(Query::query(Name::from_ascii("web.mesh.").unwrap(), RecordType::A));
    write_framed(&mut idle[3], &query.to_vec().unwrap()).await.unwrap();
    assert!(read_framed(&mut idle[3]).await.unwrap().is_some());

    let client = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let mut other = Message::query();
    other.add_query(Query::query(Name::from_ascii("elsewhere.example.").unwrap(), RecordType::A));
    client.send_to(&other.to_vec().unwrap(), server).await.unwrap();
    silent.recv(&mut [0; 512]).await.unwrap();
    client.send_to(&other.to_vec().unwrap(), server).await.unwrap();
    silent.recv(&mut [0; 512]).await.unwrap();
    let mut evicted = [0; 512];
    client.recv(&mut evicted).await.unwrap();
    assert_eq!(response_code(&evicted), Some(ResponseCode::ServFail), "the older query makes room");
    assert_eq!(ask(server, "web.mesh.", RecordType::A).await.answers.len(), 1);

    let told = registry.scrape().render(&[]);
    for line in [
        "connections_closed_total{server=\"dns\",reason=\"evicted\"} 2\n",
        "dns_queries_refused_total 1\n",
        "dns_queries_total{qtype=\"A\",source=\"local\"} 2\n",
        "dns_response_codes_total{rcode=\"noerror\"} 2\n",
        "dns_request_duration_seconds_count 2\n",
        "dns_entries_total 1\n",
        "dns_config_ready_wait_seconds_bucket{le=\"30\"} 1\n",
    ] {
        assert!(told.contains(line), "{line}{told}");
    }
}

#[tokio::test]
async fn both_families_are_served_on_one_port() {
    let port = sandbox::free_port().unwrap();
    let any = [SocketAddr::from(([0u8; 4], port)), SocketAddr::from(([0u16; 8], port))];
    let server = DnsServer::bind(&any, SharedRecords::default(), nobody(), &DnsSettings::default()).unwrap();
    assert_eq!((server.udp.len(), server.tcp.len()), (2, 2));
}

fn nobody() -> Upstreams {
    Upstreams::new(|| ResolvConf { servers: Vec::new(), ..ResolvConf::parse("") })
}

fn through(server: SocketAddr) -> Upstreams {
    Upstreams::new(move || ResolvConf { servers: vec![server], ..ResolvConf::parse("") })
}

#[test]
fn only_the_first_question_of_a_query_is_read() {
    let mut query = Message::query();
    query.add_query(Query::query(Name::from_ascii("web.mesh.").unwrap(), RecordType::A));
    let mut bytes = query.to_vec().unwrap();
    bytes[4..12].fill(0xff);
    bytes.resize(60_000, 0xc0);
    assert_eq!(read_query(&bytes).unwrap().queries, query.queries);
    assert!(read_query(&failure(&query).unwrap()).is_none(), "two servers would answer each other for ever");
}

#[tokio::test]
async fn a_displaced_connection_stops_waiting_for_other_resolvers() {
    let registry = MetricRegistry::new(MetricSource::Agent);
    let _guard = metrics::set_default_local_recorder(&registry);
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let any = [SocketAddr::from(([127, 0, 0, 1], 0))];
    let upstreams = through(silent.local_addr().unwrap());
    let server = DnsServer::bind(
        &any,
        SharedRecords::default(),
        upstreams,
        &DnsSettings { max_tcp_connections: 1, ..DnsSettings::default() },
    )
    .unwrap();
    let address = server.tcp[0].local_addr().unwrap();
    tokio::spawn(server.run(CancellationToken::new()));
    let mut query = Message::query();
    query.add_query(Query::query(Name::from_ascii("example.org.").unwrap(), RecordType::A));
    let mut first = TcpStream::connect(address).await.unwrap();
    write_framed(&mut first, &query.to_vec().unwrap()).await.unwrap();
    let (mut forwarded, _) = silent.accept().await.unwrap();
    read_framed(&mut forwarded).await.unwrap().unwrap();

    let _second = TcpStream::connect(address).await.unwrap();
    assert!(!matches!(read_framed(&mut forwarded).await, Ok(Some(_))));
    assert!(!registry.scrape().render(&[]).contains("source=\"upstream\""), "it has waited for the timeout");
}
