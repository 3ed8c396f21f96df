//! HTTP requests. A replica is chosen with a harmless request, so that a write is sent only once.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use reqwest::header::HeaderMap;
use reqwest::redirect::Policy;
use reqwest::{Method, RequestBuilder, Response};
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::addresses::{AddressList, Target};
use crate::error::{ConnectFailure, SendError, Unreachable};
use crate::race::{CONNECT_TIMEOUT, KEEPALIVE_INTERVAL, KEEPALIVE_PROBES, Reached, race};

/// A replica that cannot reach a quorum of its group sets this header in its responses.
pub const NO_QUORUM_HEADER: &str = "kuma-no-quorum";

/// How long a slow replica may take to accept the TCP connection which shows that it runs.
const TCP_CHECK_TIMEOUT: Duration = Duration::from_millis(250);

/// An HTTP client that stays with one replica until it fails. Clones share that choice.
#[derive(Clone, Debug)]
pub struct Connector {
    addresses: AddressList,
    tls: Arc<ClientConfig>,
    headers: HeaderMap,
    follows_redirects: bool,
    waits_for_busy_replica: bool,
    chosen: Arc<Mutex<Option<Replica>>>,
}

/// A client for one IP address.
#[derive(Clone, Debug)]
struct Replica {
    target: Target,
    http: reqwest::Client,
    has_alternative: bool,
}

impl Connector {
    /// A client for `http` or `https` addresses. It connects with the first request.
    pub fn new(addresses: AddressList, tls: ClientConfig) -> Self {
        Self {
            addresses,
            tls: Arc::new(tls),
            headers: HeaderMap::new(),
            follows_redirects: true,
            waits_for_busy_replica: false,
            chosen: Arc::default(),
        }
    }

    /// Adds these headers to all requests.
    #[must_use]
    pub fn with_headers(self, headers: HeaderMap) -> Self {
        Self { headers, ..self }
    }

    /// Returns redirects instead of following them. A server that is not verified must not send requests to other ports.
    #[must_use]
    pub fn without_redirects(self) -> Self {
        Self { follows_redirects: false, chosen: Arc::default(), ..self }
    }

    /// Waits some seconds for a slow replica that accepts TCP connections, before the next one is tried. When many proxies
    /// start at once, all replicas are slow, and further attempts would only add handshakes.
    #[must_use]
    pub fn wait_for_busy_replica(self) -> Self {
        Self { waits_for_busy_replica: true, ..self }
    }

    /// See [`AddressList::for_attempt`].
    #[must_use]
    pub fn for_attempt(self, attempt: usize) -> Self {
        Self { addresses: self.addresses.for_attempt(attempt), chosen: Arc::default(), ..self }
    }

    /// Sends a request. `path` starts with a slash, may have a query, and is appended to the path of the address. `build` adds
    /// headers, body and timeout. If the replica fails, the request is repeated once, but only if it is a GET or was not sent.
    ///
    /// # Errors
    /// If there is no response. The variant says whether the request may have been applied.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        build: impl Fn(RequestBuilder) -> RequestBuilder,
    ) -> Result<Response, SendError> {
        let mut is_first = true;
        loop {
            let replica = self.choose().await.map_err(SendError::Unreachable)?;
            let error = match build(replica.request(method.clone(), path)).send().await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            *self.chosen() = None;
            let is_unsent = error.is_connect() || error.is_builder();
            if std::mem::take(&mut is_first) && replica.has_alternative && (is_unsent || method == Method::GET) {
                continue;
            }
            let cause = ConnectFailure::from_error(&error);
            if !is_unsent {
                return Err(SendError::Interrupted { address: replica.target.to_string(), cause });
            }
            let mut failures = Unreachable::default();
            failures.add(replica.target, cause);
            return Err(SendError::Unreachable(failures));
        }
    }

    async fn choose(&self) -> Result<Replica, Unreachable> {
        if let Some(replica) = self.chosen().clone() {
            return Ok(replica);
        }
        let (targets, failures) = self.addresses.resolve().await;
        let has_alternative = targets.len() > 1;
        let probe = |target| async move {
            self.probe(target, has_alternative).await.map_err(|error| ConnectFailure::from_error(&error))
        };
        // reqwest does not tell whether a request has its TCP connection, so another one is opened, without a handshake.
        let is_connected = |socket| async move {
            self.waits_for_busy_replica
                && matches!(timeout(TCP_CHECK_TIMEOUT, TcpStream::connect(socket)).await, Ok(Ok(_)))
        };
        let replica = race(targets, failures, probe, is_connected).await?;
        *self.chosen() = Some(replica.clone());
        Ok(replica)
    }

    /// Any response shows that the server is alive, also a 404.
    async fn probe(&self, target: Target, has_alternative: bool) -> reqwest::Result<Reached<Replica>> {
        let builder = http_client::connect_directly(ClientConfig::clone(&self.tls))
            .redirect(if self.follows_redirects { Policy::default() } else { Policy::none() })
            .default_headers(self.headers.clone())
            .resolve(target.host(), target.socket)
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_keepalive(KEEPALIVE_INTERVAL)
            .tcp_keepalive_interval(KEEPALIVE_INTERVAL)
            .tcp_keepalive_retries(KEEPALIVE_PROBES);
        #[cfg(target_os = "linux")]
        let builder = builder.tcp_user_timeout(KEEPALIVE_INTERVAL * (KEEPALIVE_PROBES + 1));
        let replica = Replica { target, http: builder.build()?, has_alternative };
        if !has_alternative {
            return Ok(Reached::Healthy(replica));
        }
        let mut response = replica.request(Method::GET, "/").send().await?;
        // The connection is reused only after the body has been read.
        while response.chunk().await?.is_some() {}
        let is_degraded = response.status().is_server_error() || response.headers().contains_key(NO_QUORUM_HEADER);
        Ok(if is_degraded { Reached::Degraded(replica) } else { Reached::Healthy(replica) })
    }

    fn chosen(&self) -> MutexGuard<'_, Option<Replica>> {
        self.chosen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Replica {
    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, format!("{}{path}", self.target.url.as_str().trim_end_matches('/')))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// A server that answers so many requests with this header, and dies after it has read the next one.
    async fn serve(requests: usize, header: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/base/", listener.local_addr().unwrap());
        tokio::spawn(async move {
            for left in (0..=requests).rev() {
                let (mut stream, _) = listener.accept().await.unwrap();
                if stream.read(&mut [0; 1024]).await.unwrap() > 0 && left > 0 {
                    let response = format!("HTTP/1.1 204 \r\nconnection: close\r\n{header}: true\r\n\r\n");
                    stream.write_all(response.as_bytes()).await.unwrap();
                }
            }
        });
        url
    }

    fn connector(urls: &[&str]) -> Connector {
        let tls = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let tls = tls.with_safe_default_protocol_versions().unwrap();
        let tls = tls.with_root_certificates(rustls::RootCertStore::empty()).with_no_client_auth();
        Connector::new(urls.join(",").parse().unwrap(), tls)
    }

    /// The URL that has answered.
    async fn send(method: Method, urls: &[&str]) -> Result<String, SendError> {
        Ok(connector(urls).send(method, "/a?b", |request| request).await?.url().to_string())
    }

    #[tokio::test]
    async fn a_proxy_waits_for_a_busy_replica() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let busy = format!("http://{}", listener.local_addr().unwrap());
        let connector = connector(&[&busy, &serve(9, "ok").await]).wait_for_busy_replica();
        let answer_late = async {
            let (mut probe, _) = listener.accept().await.unwrap();
            // The second connection comes when another client would turn to the next replica.
            listener.accept().await.unwrap();
            probe.write_all(b"HTTP/1.1 204 \r\n\r\n").await.unwrap();
            probe
        };
        let (chosen, _probe) =
            timeout(CONNECT_TIMEOUT, async { tokio::join!(connector.choose(), answer_late) }).await.unwrap();
        assert_eq!(chosen.unwrap().target.socket, listener.local_addr().unwrap());
    }

    #[tokio::test]
    async fn a_write_avoids_replicas_that_hang_or_have_no_quorum() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let hangs = format!("http://{}", listener.local_addr().unwrap());
        let alone = serve(9, NO_QUORUM_HEADER).await;
        let healthy = serve(9, "ok").await;
        assert_eq!(send(Method::PUT, &[&hangs, &alone, &healthy]).await, Ok(format!("{healthy}a?b")));
    }

    #[tokio::test]
    async fn only_a_read_is_repeated_after_it_was_sent() {
        let other = serve(9, NO_QUORUM_HEADER).await;
        assert_eq!(send(Method::GET, &[&serve(1, "ok").await, &other]).await, Ok(format!("{other}a?b")));
        let write = send(Method::PUT, &[&serve(1, "ok").await, &other]).await;
        assert!(matches!(write, Err(SendError::Interrupted { .. })), "{write:?}");
    }
}
