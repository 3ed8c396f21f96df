//! The server's sockets.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use call_stats::LookupResult;
use futures::future::{BoxFuture, OptionFuture};
use generation::sockets;
use hickory_proto::op::{Message, ResponseCode};
use server::limits::{Gate, GateLimits, LimitedListener, ReceiveBuffers};
use socket2::{Domain, Socket, Type};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UdpSocket};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::answer::{Transport, encode, from_table, read_query, reply};
use crate::counts::{self, Source};
use crate::destination::peer_of;
use crate::lookups::read_lookup;
use crate::records::SharedRecords;
use crate::resolv_conf::DNS_PORT;
use crate::settings::DnsSettings;
use crate::upstream::{Recipient, Upstreams, read_framed, write_framed};
use crate::waiting::WaitingQueries;

/// The largest query that is taken over UDP.
const QUERY_LEN_MAX: usize = 4096;

/// How long a TCP client may be silent, or not take its answer.
const TCP_IDLE: Duration = Duration::from_secs(10);

/// Connections that the system accepts before the server does.
const BACKLOG: i32 = 1024;

/// A bound server.
pub struct DnsServer {
    udp: Vec<Arc<UdpSocket>>,
    tcp: Vec<LimitedListener>,
    resolver: Resolver,
}

/// Gets the name and the result of a lookup, and can return a future that the answer waits for.
type LookupObserver = dyn Fn(&str, &LookupResult) -> Option<BoxFuture<'static, ()>> + Send + Sync;

/// The sources of answers.
#[derive(Clone)]
struct Resolver {
    records: SharedRecords,
    upstreams: Upstreams,
    /// Queries over UDP that wait for other resolvers.
    forwarded: WaitingQueries,
    observer: Arc<LookupObserver>,
}

/// The result of a lookup in the tables.
enum Known {
    /// The bytes of the answer, and the future that it must wait for.
    Answer(Vec<u8>, Option<BoxFuture<'static, ()>>),
    /// Another resolver may know.
    Forward(Message),
}

impl DnsServer {
    /// Binds UDP and TCP on every address.
    ///
    /// # Errors
    /// The first address that cannot be bound.
    pub fn bind(
        addresses: &[SocketAddr],
        records: SharedRecords,
        upstreams: Upstreams,
        settings: &DnsSettings,
    ) -> Result<Self> {
        let connections = settings.max_tcp_connections as usize;
        let limits =
            GateLimits { connections, anonymous: connections, authentication_timeout: None, ..GateLimits::default() };
        let gate = Gate::new("dns", limits);
        let mut udp = Vec::new();
        let mut tcp = Vec::new();
        for address in addresses {
            let advice = || format!("could not listen on {address} for DNS (--dns-proxy-port); is the port taken?");
            let listener = open(*address, Type::STREAM).and_then(|socket| TcpListener::from_std(socket.into()));
            let listener = listener.with_context(advice)?;
            // Port 0 is for tests: UDP takes the port that TCP got.
            let socket =
                open(listener.local_addr()?, Type::DGRAM).and_then(|socket| UdpSocket::from_std(socket.into()));
            udp.push(Arc::new(socket.with_context(advice)?));
            tcp.push(LimitedListener::new(listener, gate.clone(), ReceiveBuffers::Small)?);
        }
        let forwarded = WaitingQueries::new(settings.max_forwarded_queries as usize);
        let resolver = Resolver { records, upstreams, forwarded, observer: Arc::new(|_, _| None) };
        Ok(Self { udp, tcp, resolver })
    }

    /// Calls `observer` with the name and the result of each lookup. The answer waits for the future that it returns.
    pub fn observe(
        mut self,
        observer: impl Fn(&str, &LookupResult) -> Option<BoxFuture<'static, ()>> + Send + Sync + 'static,
    ) -> Self {
        self.resolver.observer = Arc::new(observer);
        self
    }

    /// Serves until `stop`.
    ///
    /// # Errors
    /// When a socket fails.
    pub async fn run(self, stop: CancellationToken) -> Result<()> {
        let mut loops = JoinSet::new();
        for socket in self.udp {
            loops.spawn(background::named("dns-udp", serve_udp(socket, self.resolver.clone())));
        }
        for listener in self.tcp {
            loops.spawn(background::named("dns-tcp", serve_tcp(listener, self.resolver.clone())));
        }
        tokio::select! {
            Some(ended) = loops.join_next() => ended.context("the DNS server panicked")?,
            () = stop.cancelled() => Ok(()),
        }
    }
}

fn open(address: SocketAddr, kind: Type) -> std::io::Result<OwnedFd> {
    let scheme = if kind == Type::STREAM { "tcp" } else { "udp" };
    sockets::inherit_or_bind(&format!("{scheme}://{address}"), || Ok(bind(address, kind)?.into()))
}

/// Binds a socket to one family: `[::]` must leave IPv4 to the socket at `0.0.0.0`.
fn bind(address: SocketAddr, kind: Type) -> std::io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), kind, None)?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.set_nonblocking(true)?;
    if kind == Type::STREAM {
        // Connections of a former process may still be closing.
        socket.set_reuse_address(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
    } else {
        socket.bind(&address.into())?;
    }
    Ok(socket)
}

async fn serve_udp(socket: Arc<UdpSocket>, resolver: Resolver) -> Result<()> {
    let mut buffer = vec![0; QUERY_LEN_MAX];
    loop {
        let (len, client) = match socket.recv_from(&mut buffer).await {
            Ok(received) => received,
            // An ICMP error of an earlier answer is reported here and concerns nobody else.
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => continue,
            Err(error) => return Err(error).context("could not read from the DNS socket"),
        };
        let query = match resolver.look_up(&buffer[..len], Transport::Udp) {
            None => continue,
            Some(Known::Answer(answer, None)) => {
                send(&socket, client, &answer).await;
                continue;
            }
            Some(Known::Answer(answer, Some(loaded))) => {
                let socket = Arc::clone(&socket);
                tokio::spawn(async move {
                    loaded.await;
                    send(&socket, client, &answer).await;
                });
                continue;
            }
            Some(Known::Forward(query)) => query,
        };
        // Names of the mesh are answered however many queries wait for others.
        let waiting = resolver.forwarded.add(query.queries.first().cloned());
        let bytes = buffer[..len].to_vec();
        let socket = Arc::clone(&socket);
        let resolver = resolver.clone();
        tokio::spawn(async move {
            let forward = async {
                let chosen = peer_of(client).filter(|server| server.port() == DNS_PORT);
                let any = || Recipient::Any { duplicates: waiting.count_duplicates() };
                resolver.forward(&query, &bytes, Transport::Udp, chosen.map_or_else(any, Recipient::Chosen)).await
            };
            let answer = waiting.evicted.run_until_cancelled(forward).await.unwrap_or_else(|| {
                counts::refused();
                failure(&query)
            });
            drop(waiting);
            if let Some(answer) = answer {
                send(&socket, client, &answer).await;
            }
        });
    }
}

async fn send(socket: &UdpSocket, client: SocketAddr, answer: &[u8]) {
    if let Err(error) = socket.send_to(answer, client).await {
        tracing::debug!(%client, %error, "could not send a DNS answer");
    }
}

async fn serve_tcp(listener: LimitedListener, resolver: Resolver) -> Result<()> {
    loop {
        let (stream, client) = listener.accept().await;
        let resolver = resolver.clone();
        tokio::spawn(async move {
            // A displaced connection must not go on waiting for another resolver.
            let displaced = stream.client().clone().closed();
            tokio::select! {
                ended = converse(stream, &resolver) => if let Err(error) = ended {
                    tracing::debug!(%client, error = format!("{error:#}"), "DNS connection ended");
                },
                () = displaced => {}
            }
        });
    }
}

async fn converse(mut stream: impl AsyncRead + AsyncWrite + Unpin, resolver: &Resolver) -> Result<()> {
    while let Some(bytes) = tokio::time::timeout(TCP_IDLE, read_framed(&mut stream)).await?? {
        let answer = match resolver.look_up(&bytes, Transport::Tcp) {
            None => break,
            Some(Known::Answer(answer, loaded)) => {
                OptionFuture::from(loaded).await;
                Some(answer)
            }
            Some(Known::Forward(query)) => {
                resolver.forward(&query, &bytes, Transport::Tcp, Recipient::Any { duplicates: 0 }).await
            }
        };
        let Some(answer) = answer else { break };
        tokio::time::timeout(TCP_IDLE, write_framed(&mut stream, &answer)).await??;
    }
    Ok(())
}

impl Resolver {
    /// Looks a query up in the tables; `None` if the bytes are no DNS query.
    fn look_up(&self, bytes: &[u8], transport: Transport) -> Option<Known> {
        let begun = Instant::now();
        let query = read_query(bytes)?;
        let tables = [self.records.current(), self.records.current_instances()];
        let Some(answer) = tables.iter().find_map(|table| from_table(&query, table)) else {
            return Some(Known::Forward(query));
        };
        let answer = encode(answer, &query, transport)?;
        let loaded = self.record(&query, Source::Local, &answer, begun);
        Some(Known::Answer(answer, loaded))
    }

    /// The answer of another resolver, or a failure if none answers.
    async fn forward(
        &self,
        query: &Message,
        bytes: &[u8],
        transport: Transport,
        recipient: Recipient,
    ) -> Option<Vec<u8>> {
        let begun = Instant::now();
        let outcome = self.upstreams.forward(bytes, transport, recipient).await;
        counts::forwarded(outcome.is_ok(), begun);
        let answer = match outcome {
            Ok(answer) => answer,
            Err(error) => {
                tracing::debug!(error = format!("{error:#}"), "no resolver answered");
                failure(query)?
            }
        };
        OptionFuture::from(self.record(query, Source::Upstream, &answer, begun)).await;
        Some(answer)
    }

    /// Returns the future that the answer must wait for, if the observer has one.
    fn record(&self, query: &Message, source: Source, answer: &[u8], begun: Instant) -> Option<BoxFuture<'static, ()>> {
        counts::answered(query, source, answer, begun);
        let (name, result) = read_lookup(query, answer)?;
        (self.observer)(&name, &result)
    }
}

/// The answer that there is none; the client may ask again.
fn failure(query: &Message) -> Option<Vec<u8>> {
    reply(query, ResponseCode::ServFail).to_vec().ok()
}

#[cfg(test)]
mod tests;
