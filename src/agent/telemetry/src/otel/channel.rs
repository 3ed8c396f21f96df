//! A way to a collector: gRPC over one connection that is made again when it is lost, or HTTP.

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, header};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper::rt::Executor;
use hyper_util::rt::TokioIo;
use machine::grpc::unframe;
use tokio::net::{TcpStream, UnixStream};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::backlog::Backlog;
use super::config::{Backend, Signal};
use super::grpc::{self, Body, Failure};

/// How long a collector may take.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How much a collector may answer, in bytes. It has little to say.
const ANSWER_LEN_MAX: usize = 64 * 1024;
/// How much of a collector's complaint is passed on, in bytes.
const COMPLAINT_LEN_MAX: usize = 1024;

/// A way to a collector.
#[derive(Debug)]
pub(super) struct Channel {
    way: Way,
    backlog: Backlog,
}

#[derive(Debug)]
enum Way {
    /// gRPC.
    Grpc(Connection),
    /// Protobuf in the body of a POST.
    Http(reqwest::Client, Box<Backend>),
}

impl Channel {
    fn new(way: Way) -> Self {
        Self { way, backlog: Backlog::default() }
    }

    /// The way to the collector of a backend.
    pub(super) fn to(backend: &Backend) -> reqwest::Result<Self> {
        if !backend.use_http {
            return Ok(Self::new(Way::Grpc(Connection::new(Target::Tcp(backend.address())))));
        }
        let client = machine::http::client_builder().timeout(TIMEOUT).build()?;
        Ok(Self::new(Way::Http(client, Box::new(backend.clone()))))
    }

    /// The way to a listener of Envoy that leads to a collector.
    pub(super) fn to_socket(path: &str) -> Self {
        Self::new(Way::Grpc(Connection::new(Target::Unix(path.into()))))
    }

    /// Sends a framed message; the collector's answer.
    pub(super) async fn send(&self, signal: Signal, framed: Bytes) -> Result<Response<Body>, Failure> {
        let framed = self.backlog.add(framed)?;
        match &self.way {
            Way::Grpc(connection) => {
                let sent = tokio::time::timeout(TIMEOUT, connection.send(signal.method(), framed)).await;
                // The message may stay in the queue of the connection.
                sent.inspect_err(|_| connection.close())
                    .map_err(|_| Failure::unavailable("the collector did not answer in time"))?
            }
            Way::Http(client, backend) => {
                let message = unframe(&framed)?;
                let request = client.post(backend.url(signal)).body(message);
                let request = request.header(header::CONTENT_TYPE, "application/x-protobuf");
                let mut answer = request.send().await.map_err(Failure::unavailable)?;
                let status = answer.status();
                if status.is_success() {
                    return Ok(grpc::done());
                }
                let complaint = beginning(&mut answer).await;
                let separator = if complaint.is_empty() { "" } else { ": " };
                let code = status.as_u16();
                Err(Failure::unavailable(format!("collector returned status {code}{separator}{complaint}")))
            }
        }
    }
}

/// The beginning of an answer. The rest is not read.
async fn beginning(answer: &mut reqwest::Response) -> String {
    let mut read = Vec::new();
    while read.len() < COMPLAINT_LEN_MAX
        && let Ok(Some(piece)) = answer.chunk().await
    {
        read.extend_from_slice(&piece);
    }
    read.truncate(COMPLAINT_LEN_MAX);
    String::from_utf8_lossy(&read).into_owned()
}

/// The destination of a connection.
#[derive(Debug)]
enum Target {
    Tcp(String),
    Unix(PathBuf),
}

/// An HTTP/2 connection, made when it is needed.
#[derive(Debug)]
pub(super) struct Connection {
    target: Target,
    open: Mutex<Option<Open>>,
}

/// The connection is closed when the guard is dropped.
type Open = (SendRequest<Full<Bytes>>, DropGuard);

/// Runs the tasks of a connection until it is closed.
#[derive(Clone)]
struct Tasks(CancellationToken);

impl<F: Future<Output: Send> + Send + 'static> Executor<F> for Tasks {
    fn execute(&self, task: F) {
        tokio::spawn(self.0.clone().run_until_cancelled_owned(task));
    }
}

impl Connection {
    fn new(target: Target) -> Self {
        Self { target, open: Mutex::default() }
    }

    async fn send(&self, method: &str, framed: Bytes) -> Result<Response<Body>, Failure> {
        let mut sender = self.sender().await?;
        sender.ready().await.map_err(Failure::unavailable)?;
        let authority = match &self.target {
            Target::Tcp(address) => address,
            Target::Unix(_) => "localhost",
        };
        let mut request = Request::post(format!("http://{authority}{method}"))
            .body(Full::new(framed))
            .map_err(Failure::unavailable)?;
        request.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        request.headers_mut().insert(header::TE, HeaderValue::from_static("trailers"));
        let (head, body) = sender.send_request(request).await.map_err(Failure::unavailable)?.into_parts();
        let mut trailers = None;
        let body = body.map_frame(|frame| {
            trailers = frame.trailers_ref().cloned();
            frame
        });
        let body = server::http::read_body(body, ANSWER_LEN_MAX).await.map_err(Failure::unavailable)?;
        Ok(grpc::answer(body, trailers.unwrap_or_else(|| status_of(&head.headers))))
    }

    async fn sender(&self) -> Result<SendRequest<Full<Bytes>>, Failure> {
        let usable =
            |open: &Option<Open>| open.as_ref().map(|(sender, _)| sender.clone()).filter(|sender| !sender.is_closed());
        if let Some(sender) = usable(&self.open()) {
            return Ok(sender);
        }
        let new = match &self.target {
            Target::Tcp(address) => connected(TcpStream::connect(address).await).await?,
            Target::Unix(path) => connected(UnixStream::connect(path).await).await?,
        };
        // Another message may have opened one meanwhile.
        let mut open = self.open();
        Ok(usable(&open).unwrap_or_else(|| open.insert(new).0.clone()))
    }

    fn close(&self) {
        *self.open() = None;
    }

    fn open(&self) -> MutexGuard<'_, Option<Open>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn connected<S>(stream: std::io::Result<S>) -> Result<Open, Failure>
where
    S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send + 'static,
{
    let stream = TokioIo::new(stream.map_err(Failure::unavailable)?);
    let tasks = Tasks(CancellationToken::new());
    let guard = tasks.0.clone().drop_guard();
    let (sender, connection) = handshake(tasks.clone(), stream).await.map_err(Failure::unavailable)?;
    tasks.execute(async move {
        if let Err(error) = connection.await {
            tracing::debug!(%error, "the connection to the collector ended");
        }
    });
    Ok((sender, guard))
}

/// The status of an answer that has no trailers.
fn status_of(headers: &HeaderMap) -> HeaderMap {
    let named = [grpc::STATUS, grpc::MESSAGE].into_iter();
    named.filter_map(|name| Some((name.clone(), headers.get(&name)?.clone()))).collect()
}
