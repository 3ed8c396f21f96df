//! Forwards queries to name servers.
//!
//! A query goes to the server that its client has chosen, so the client's own timeouts, retries and failover work as without a
//! proxy. Only if that server is unknown are those of `resolv.conf` asked in turn.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hickory_proto::op::ResponseCode::{NXDomain, NotImp, Refused, ServFail};
use server::interfaces::interface_addresses;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::{Instant, sleep, timeout};

use crate::answer::{Transport, response_code};
use crate::resolv_conf::{ResolvConf, ResolvConfFile};

/// The longest timeout that `resolv.conf` can set. Conntrack also forgets an unanswered query after this time.
const TIMEOUT: Duration = Duration::from_secs(30);

/// After this time the next server is asked too. The client's timeout runs for all of them together.
const NEXT_SERVER_DELAY: Duration = Duration::from_secs(1);

/// So many waiting queries with one question are a forwarding loop.
const DUPLICATES_MAX: usize = 100;

/// The largest answer that is taken over UDP.
const DATAGRAM_LEN_MAX: usize = 65_535;

/// Who gets a query.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Recipient {
    /// The server that the client sent it to.
    Chosen(SocketAddr),
    /// The servers of the machine. `duplicates` counts the older queries that wait with the same question.
    Any { duplicates: usize },
}

/// The name servers of the machine.
#[derive(Clone)]
pub struct Upstreams {
    read_conf: Arc<dyn Fn() -> ResolvConf + Send + Sync>,
    /// Counts queries, for `options rotate`.
    turn: Arc<AtomicUsize>,
}

impl Upstreams {
    /// The servers that this file lists at the time of each query.
    pub fn from_resolv_conf(path: &'static str) -> Self {
        let file = ResolvConfFile::new(path);
        Self::new(move || file.read())
    }

    pub(crate) fn new(read_conf: impl Fn() -> ResolvConf + Send + Sync + 'static) -> Self {
        Self { read_conf: Arc::new(read_conf), turn: Arc::default() }
    }

    /// The answer, as the bytes that came; the query's id is kept.
    ///
    /// # Errors
    /// When no server answered.
    pub(crate) async fn forward(&self, query: &[u8], transport: Transport, recipient: Recipient) -> Result<Vec<u8>> {
        let answer = async {
            match recipient {
                Recipient::Chosen(server) => ask(server, query, transport).await,
                Recipient::Any { duplicates } => ask_in_turn(&self.order_servers(duplicates)?, query, transport).await,
            }
        };
        timeout(TIMEOUT, answer).await.context("no name server answered")?
    }

    fn order_servers(&self, duplicates: usize) -> Result<ResolvConf> {
        let mut conf = (self.read_conf)();
        if conf.rotate {
            let first = self.turn.fetch_add(1, Ordering::Relaxed).checked_rem(conf.servers.len());
            conf.servers.rotate_left(first.unwrap_or_default());
        }
        // A duplicate may come from a forwarder on this machine, such as dnsmasq, whose own queries are redirected too.
        if duplicates > 0 {
            let own: BTreeSet<_> = interface_addresses().map(|(_, ip)| ip).collect();
            let is_local = |server: &SocketAddr| server.ip().is_loopback() || own.contains(&server.ip());
            conf.servers.sort_by_key(is_local);
            conf.servers.retain(|server| duplicates < DUPLICATES_MAX || !is_local(server));
            ensure!(
                !conf.servers.is_empty(),
                "DNS loop: a name server on this machine forwards the query back to kuma-dp"
            );
        }
        Ok(conf)
    }
}

/// Goes on to the next server after a failure or a delay, and still accepts a late answer.
async fn ask_in_turn(conf: &ResolvConf, query: &[u8], transport: Transport) -> Result<Vec<u8>> {
    let mut unasked = conf.servers.iter().enumerate();
    let mut asked = FuturesUnordered::new();
    let mut silent = BTreeSet::new();
    let mut failure = Err(anyhow!("there is no name server"));
    // An earlier server may know a private name that a later one denies, so it gets nearly all of the client's timeout.
    let deadline = Instant::now() + conf.timeout.saturating_sub(NEXT_SERVER_DELAY);
    let mut denial = None;
    loop {
        let is_final = |index: usize| silent.first().is_none_or(|first| *first > index) || Instant::now() >= deadline;
        if let Some((_, answer)) = denial.take_if(|(index, _)| is_final(*index)) {
            return Ok(answer);
        }
        if denial.is_none()
            && let Some((index, server)) = unasked.next()
        {
            silent.insert(index);
            asked.push(async move { (index, ask(*server, query, transport).await) });
        }
        let (index, outcome) = tokio::select! {
            next = asked.next() => match next {
                Some(next) => next,
                None => return failure,
            },
            () = sleep(NEXT_SERVER_DELAY) => continue,
        };
        silent.remove(&index);
        match (outcome.as_deref().ok().and_then(response_code), outcome) {
            (Some(NXDomain), Ok(answer)) => denial = Some((index, answer)),
            (Some(ServFail | Refused | NotImp) | None, outcome) => failure = outcome.or(failure),
            (Some(_), outcome) => return outcome,
        }
    }
}

async fn ask(server: SocketAddr, query: &[u8], transport: Transport) -> Result<Vec<u8>> {
    match transport {
        Transport::Udp => over_udp(server, query).await,
        Transport::Tcp => over_tcp(server, query).await,
    }
}

async fn over_udp(server: SocketAddr, query: &[u8]) -> Result<Vec<u8>> {
    let local: SocketAddr = if server.is_ipv4() { ([0, 0, 0, 0], 0).into() } else { ([0u16; 8], 0).into() };
    let socket = UdpSocket::bind(local).await?;
    socket.connect(server).await?;
    socket.send(query).await?;
    let mut answer = Vec::with_capacity(DATAGRAM_LEN_MAX);
    loop {
        answer.clear();
        // Unlike `recv`, `recv_buf` touches only the memory that the answer needs.
        socket.recv_buf(&mut answer).await?;
        if answer.get(..2) == query.get(..2) {
            return Ok(answer);
        }
    }
}

async fn over_tcp(server: SocketAddr, query: &[u8]) -> Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    write_framed(&mut stream, query).await?;
    read_framed(&mut stream).await?.context("the resolver closed the connection")
}

/// Writes a message with its length before it (RFC 1035, 4.2.2).
pub(crate) async fn write_framed(stream: &mut (impl AsyncWrite + Unpin), message: &[u8]) -> Result<()> {
    let len = u16::try_from(message.len()).context("message is too long")?;
    stream.write_all(&len.to_be_bytes()).await?;
    stream.write_all(message).await?;
    Ok(())
}

/// Reads a message with its length before it; `None` when the peer is done.
pub(crate) async fn read_framed(stream: &mut (impl AsyncRead + Unpin)) -> Result<Option<Vec<u8>>> {
    let mut len = [0; 2];
    match stream.read_exact(&mut len).await {
        Ok(_) => {}
        Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => return Ok(None),
        Err(error) => return Err(error.into()),
    }
    let mut message = vec![0; usize::from(u16::from_be_bytes(len))];
    stream.read_exact(&mut message).await?;
    Ok(Some(message))
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::ResponseCode::{self, NoError};

    use super::*;

    /// A server that answers with this code after a delay. The last byte of its answer is its index.
    async fn server(index: u8, (code, delay_ms): (ResponseCode, u64)) -> SocketAddr {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        tokio::spawn(async move {
            let (_, client) = socket.recv_from(&mut [0; 9]).await.unwrap();
            sleep(Duration::from_millis(delay_ms)).await;
            socket.send_to(&[0, 1, 0x80, code.low(), index], client).await.unwrap();
        });
        address
    }

    #[tokio::test]
    async fn servers_are_asked_in_turn_until_one_knows() {
        const NEVER: (ResponseCode, u64) = (NoError, 60_000);
        let cases = [
            ([(ServFail, 0), (NoError, 0)], 5, 1),
            ([(Refused, 0), (NXDomain, 0)], 5, 1),
            ([(NotImp, 0), (Refused, 0)], 5, 1),
            ([(NXDomain, 0), (NoError, 0)], 5, 0),
            ([NEVER, (NoError, 0)], 30, 1),
            ([NEVER, (NXDomain, 0)], 2, 1),
            ([(NoError, 1500), NEVER], 1, 0),
            ([(NoError, 1500), (NXDomain, 0)], 30, 0),
        ];
        futures::future::join_all(cases.map(async |(behaviors, timeout_s, expected)| {
            let servers = vec![server(0, behaviors[0]).await, server(1, behaviors[1]).await];
            let conf = ResolvConf { servers, timeout: Duration::from_secs(timeout_s), rotate: false };
            assert_eq!(ask_in_turn(&conf, &[0, 1], Transport::Udp).await.unwrap()[4], expected, "{behaviors:?}");
        }))
        .await;
    }

    #[test]
    fn servers_rotate_and_a_local_one_gets_no_query_back() {
        let first = |upstreams: &Upstreams, duplicates| {
            upstreams.order_servers(duplicates).ok().map(|conf| conf.servers[0].ip().to_string()).unwrap_or_default()
        };
        for (text, duplicates, expected) in [
            ("nameserver 203.0.113.1\nnameserver 203.0.113.2\noptions rotate", [0, 0], ["203.0.113.1", "203.0.113.2"]),
            ("nameserver 127.0.0.1\nnameserver 203.0.113.2", [0, 1], ["127.0.0.1", "203.0.113.2"]),
            ("nameserver 127.0.0.1", [1, DUPLICATES_MAX], ["127.0.0.1", ""]),
        ] {
            let upstreams = Upstreams::new(|| ResolvConf::parse(text));
            assert_eq!(duplicates.map(|count| first(&upstreams, count)), expected);
        }
    }
}
