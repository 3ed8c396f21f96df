//! The gRPC server that Envoy connects to.

use std::convert::Infallible;
use std::future::ready;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::channel::oneshot;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use generation::Generation;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use machine::files;
use tempfile::TempPath;
use tokio::net::UnixListener;
use tokio::sync::watch;
use tonic::body::Body;
use tonic::codec::EncodeBody;
use tonic::{Status, Streaming};

use crate::codec::{AdsCall, BytesCodec};
use crate::health_reports::HealthRelay;
use crate::on_demand::{DELAY_SERVICE, HOLD_SERVICE, ServiceLoader, confirm_headers};
use crate::reloads::GATE_SERVICE;
use crate::upstream::XdsConnection;

const PREFIX: &str = "kuma-xds-";
const SUFFIX: &str = ".sock";
const ADS: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/";
const HDS: &str = "/envoy.service.health.v3.HealthDiscoveryService/";
/// Finds a hung Envoy whose admin API `kuma-dp` cannot ask.
const PING_INTERVAL: Duration = Duration::from_mins(5);
/// After an error such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// The socket of this process. During a hot restart, two processes share the work directory.
pub(crate) struct RelaySocket {
    listener: UnixListener,
    pub(crate) path: TempPath,
    /// Required in the header `authorization`, because policies can make Envoy forward requests of others to any socket.
    pub(crate) password: String,
    /// Where Envoy accepts held connections again, if it loads services on demand.
    pub(crate) reentry_path: TempPath,
}

struct Routes {
    password: String,
    ads: UnboundedSender<AdsCall>,
    connection: watch::Receiver<Option<XdsConnection>>,
    loader: ServiceLoader,
    reentry_path: PathBuf,
    /// See [`confirm_headers`].
    header_waits: UnboundedSender<oneshot::Sender<()>>,
}

/// A new path for a socket. If this process crashes, the next one deletes it.
pub(crate) fn choose_path(work_dir: &Path) -> PathBuf {
    work_dir.join(format!("{PREFIX}{:08x}{SUFFIX}", uuid::Uuid::new_v4().as_fields().0))
}

impl RelaySocket {
    /// Listens on a new socket, and deletes those of processes that have crashed.
    pub(crate) fn bind(work_dir: &Path) -> Result<Self> {
        let is_ours = |name: &str| name.starts_with(PREFIX) && name.ends_with(SUFFIX);
        for entry in work_dir.read_dir()?.flatten().filter(|entry| entry.file_name().to_str().is_some_and(is_ours)) {
            let connected = std::os::unix::net::UnixStream::connect(entry.path());
            if connected.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused) {
                drop(std::fs::remove_file(entry.path()));
            }
        }
        let path = choose_path(work_dir);
        let reentry_path = TempPath::try_from_path(choose_path(work_dir))?;
        let listener = files::listen(&path)?;
        let password = uuid::Uuid::new_v4().to_string();
        Ok(Self { listener, path: TempPath::try_from_path(path)?, password, reentry_path })
    }

    /// Sends ADS streams to `ads`. HDS streams wait for the connection of ADS, and use it too.
    pub(crate) async fn serve(
        self,
        ads: UnboundedSender<AdsCall>,
        connection: watch::Receiver<Option<XdsConnection>>,
        loader: ServiceLoader,
    ) {
        let reentry_path = self.reentry_path.to_path_buf();
        let (header_waits, waits) = unbounded();
        let routes = Routes { password: self.password.clone(), ads, connection, loader, reentry_path, header_waits };
        futures::join!(self.accept(Arc::new(routes)), confirm_headers(&self.reentry_path, waits));
    }

    async fn accept(&self, routes: Arc<Routes>) {
        loop {
            let log = |error: &std::io::Error| tracing::warn!(%error, "could not accept an xDS connection from Envoy");
            let Ok((stream, _)) = self.listener.accept().await.inspect_err(log) else {
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let routes = Arc::clone(&routes);
            let service = hyper::service::service_fn(move |request| Arc::clone(&routes).answer(request));
            let mut server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
            server.timer(TokioTimer::new()).keep_alive_interval(PING_INTERVAL);
            tokio::spawn(background::named("xds-socket", server.serve_connection(TokioIo::new(stream), service)));
        }
    }
}

impl Routes {
    async fn answer(self: Arc<Self>, request: http::Request<Incoming>) -> Result<http::Response<Body>, Infallible> {
        Ok(self.open(request).await.map_or_else(Status::into_http, |responses| {
            let body = EncodeBody::new_server(BytesCodec, responses, None, Default::default(), None);
            let mut response = http::Response::new(Body::new(body));
            response.headers_mut().insert(http::header::CONTENT_TYPE, tonic::metadata::GRPC_CONTENT_TYPE);
            response
        }))
    }

    async fn open(
        &self,
        request: http::Request<Incoming>,
    ) -> Result<BoxStream<'static, Result<Bytes, Status>>, Status> {
        if request.uri().path().starts_with(GATE_SERVICE) {
            return Ok(futures::stream::pending().boxed());
        }
        // An empty response allows the connection.
        if request.uri().path() == DELAY_SERVICE {
            let (wait, confirmed) = oneshot::channel();
            drop(self.header_waits.unbounded_send(wait));
            return Ok(confirmed.map(|_| Ok(Bytes::new())).into_stream().boxed());
        }
        // The password must not be in a listener, and the workload can cause the same with a connection.
        if request.uri().path() == HOLD_SERVICE {
            let requests = Streaming::new_request(BytesCodec, request.into_body(), None, None);
            let requests = requests.scan((), |(), request| ready(request.ok()));
            return Ok(self.loader.clone().release_connections(requests, self.reentry_path.clone()).map(Ok).boxed());
        }
        if request.headers().get(http::header::AUTHORIZATION).is_none_or(|given| *given != self.password) {
            return Err(Status::unauthenticated("only Envoy may use this socket"));
        }
        let method = request.uri().path_and_query().cloned();
        let requests = Streaming::new_request(BytesCodec, request.into_body(), None, Some(usize::MAX));
        let stopping = || Status::unavailable("kuma-dp is stopping");
        match method {
            Some(method) if method.path().starts_with(ADS) => {
                let (responses, receiver) = unbounded();
                self.ads
                    .unbounded_send(AdsCall { method, requests: requests.boxed(), responses })
                    .map_err(|_| stopping())?;
                Ok(receiver.boxed())
            }
            Some(method) if method.path().starts_with(HDS) => {
                // Only the serving Envoy reports the health of the instance.
                let is_main =
                    |connection: &Option<XdsConnection>| connection.as_ref().is_some_and(|it| it.standby_key.is_none());
                let requests = requests.take_until(Generation::current().retired());
                let connection = self.connection.clone().wait_for(is_main).await.ok().and_then(|it| it.clone());
                let relay = HealthRelay::default();
                let reports = relay.thin_reports(requests.scan((), |(), request| ready(request.ok())));
                let specifiers = connection.ok_or_else(stopping)?.call(method, reports);
                Ok(specifiers.map(move |specifier| specifier.map(|it| relay.shorten_interval(&it))).boxed())
            }
            _ => Err(Status::unimplemented("no such method")),
        }
    }
}
