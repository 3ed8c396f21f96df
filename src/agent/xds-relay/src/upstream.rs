//! The HTTP/2 connection to a replica of the control plane.

use std::error::Error;
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use control_plane_client::{ADDRESS_ORDER, ControlPlaneAccess, CredentialSources, XdsServer, addresses, explain};
use failover::{SendError, StreamDialer};
use futures::stream::{BoxStream, once};
use futures::{FutureExt, Stream, StreamExt, TryStreamExt};
use generation::Generation;
use http::header::AUTHORIZATION;
use http::uri::PathAndQuery;
use http::{StatusCode, Uri};
use http_body_util::BodyExt;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use identity::client_tls::{Trust, client_config};
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::metadata::MetadataValue;
use tonic::{Status, Streaming};

use crate::codec::BytesCodec;

/// The interval of HTTP/2 pings, and their timeout. After both, the next replica is tried.
const PING: Duration = Duration::from_secs(8);

/// Connects with the current addresses and CAs.
pub(crate) struct XdsDialer {
    control_plane: ControlPlaneAccess,
    credentials: CredentialSources,
    server: XdsServer,
    streams: StreamDialer,
    attempt: usize,
}

impl XdsDialer {
    pub(crate) fn new(control_plane: ControlPlaneAccess, credentials: CredentialSources, server: XdsServer) -> Self {
        Self { control_plane, credentials, server, streams: StreamDialer::default(), attempt: 0 }
    }

    /// Makes the next connection go to the replica that the end of a stream names. Returns whether it names one.
    pub(crate) fn follow_move(&mut self, end: &Status) -> bool {
        let target = end.metadata().get(failover::MOVE_TARGET_TRAILER).and_then(|value| value.to_str().ok());
        target.inspect(|target| self.streams.prefer(target)).is_some()
    }

    pub(crate) async fn connect(&mut self) -> Result<XdsConnection> {
        let addresses = match &self.server.url {
            Some(url) => url.parse()?,
            None => addresses(&self.control_plane)?,
        };
        let origin = XdsServer::url(addresses.hosts().next().context("--cp-address has no host")?).parse()?;
        let own = self.credentials.ca_cert().await?;
        let ca_cert = if own.is_empty() { self.server.ca_cert.clone() } else { own };
        let mut tls = client_config(&Trust::for_server(ca_cert, self.control_plane.server_name.as_deref()), None)?;
        tls.alpn_protocols = vec![b"h2".to_vec()];
        let addresses = addresses.shuffled(*ADDRESS_ORDER).for_attempt(self.attempt);
        self.attempt += 1;
        let connected = self.streams.connect(&addresses, Some(tls)).boxed().await;
        let stream = connected.map_err(|error| explain(SendError::Unreachable(error)))?;
        let mut builder = Builder::new(TokioExecutor::new());
        builder.timer(TokioTimer::new()).keep_alive_interval(PING).keep_alive_timeout(PING).keep_alive_while_idle(true);
        let (sender, connection) = builder.handshake(TokioIo::new(stream)).boxed().await?;
        // Its streams report its errors.
        tokio::spawn(background::named("xds-connection", connection.map(drop).boxed()));
        let standby_key = Generation::current().standby_key();
        Ok(XdsConnection { standby_key, sender, origin, credentials: self.credentials.clone() })
    }
}

/// Closes when all clones and streams are dropped.
#[derive(Clone)]
pub(crate) struct XdsConnection {
    pub(crate) standby_key: Option<&'static str>,
    sender: SendRequest<Body>,
    origin: Uri,
    credentials: CredentialSources,
}

impl XdsConnection {
    /// Sends a request with the current token and no body. Returns the status and text of the response.
    pub(crate) async fn post(mut self, path: &str) -> Result<(StatusCode, String)> {
        let mut uri = self.origin.into_parts();
        uri.path_and_query = Some(path.parse()?);
        let token = self.credentials.token().await?.unwrap_or_default();
        let request = http::Request::post(Uri::from_parts(uri)?).header(AUTHORIZATION, token).body(Body::empty())?;
        let (head, body) = self.sender.send_request(request).await?.into_parts();
        Ok((head.status, String::from_utf8_lossy(&body.collect().await?.to_bytes()).trim().to_owned()))
    }

    /// Opens a stream with the current token. Any error that the control plane has not sent is `Unavailable`.
    pub(crate) fn call(
        self,
        method: PathAndQuery,
        requests: impl Stream<Item = Bytes> + Send + 'static,
    ) -> BoxStream<'static, Result<Bytes, Status>> {
        let from_transport = |status: Status| match status.source() {
            Some(cause) => Status::unavailable(failover::ConnectFailure::from_error(cause).to_string()),
            None => status,
        };
        once(self.open(method, tonic::Request::new(requests))).try_flatten().map_err(from_transport).boxed()
    }

    async fn open(
        self,
        method: PathAndQuery,
        mut request: tonic::Request<impl Stream<Item = Bytes> + Send + 'static>,
    ) -> Result<Streaming<Bytes>, Status> {
        let Self { standby_key, mut sender, origin, credentials } = self;
        if let Some(token) = credentials.token().await.map_err(|error| Status::unavailable(error.to_string()))? {
            let token = token.parse().map_err(|_| Status::unavailable("the dataplane token is malformed"))?;
            request.metadata_mut().insert(identity::token::token_header(standby_key.is_some()), token);
        }
        if let Some(key) = standby_key {
            request.metadata_mut().insert(identity::token::STANDBY_HEADER, MetadataValue::from_static(key));
        }
        let send = tower::service_fn(move |request| {
            sender.send_request(request).map(|response| match response {
                Ok(response) if response.status().is_success() => Ok(response),
                // gRPC would take some errors of a load balancer for a refusal.
                Ok(response) => Err(Status::unavailable(format!("unexpected status {}", response.status()))),
                Err(error) => Err(Status::unavailable(failover::ConnectFailure::from_error(&error).to_string())),
            })
        });
        let mut client = tonic::client::Grpc::with_origin(send, origin)
            .accept_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(usize::MAX);
        Ok(client.streaming(request, method, BytesCodec).await?.into_inner())
    }
}
