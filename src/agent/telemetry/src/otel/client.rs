//! One request to a collector, with OTLP over gRPC or HTTP.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use flate2::Compression;
use flate2::read::{GzDecoder, GzEncoder};
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, TE};
use http_body_util::BodyExt;
use identity::client_tls::{Trust, client_config};
use machine::grpc::{FrameError, frame, unframe};
use reqwest::{Client, Response};

use super::grpc::Failure;
use super::refusals::{check_grpc_status, check_response, describe_http_status};
use super::target::Target;
use crate::MeshReceivers;

/// How much a collector may answer, in bytes. It has little to say.
const ANSWER_LEN_MAX: usize = 64 * 1024;
/// How much of a collector's complaint is passed on, in bytes.
const COMPLAINT_LEN_MAX: usize = 1024;
/// A connection is probed after so long without an answer, and closed after as long again. Messages would stay in its queue.
const PING_TIME: Duration = Duration::from_secs(20);
/// The first byte of a gRPC frame with a compressed message.
const COMPRESSED: u8 = 1;

pub(super) struct CollectorClient {
    target: Target,
    receivers: MeshReceivers,
    /// The client with the socket that it connects to. It is made again after a failure, which reads renewed certificates.
    open: Mutex<Option<(Option<PathBuf>, Client)>>,
}

impl CollectorClient {
    pub(super) fn new(target: Target, receivers: MeshReceivers) -> Self {
        Self { target, receivers, open: Mutex::default() }
    }

    /// The body of the request for a message.
    pub(super) fn encode(&self, message: Bytes) -> Bytes {
        if !self.target.uses_gzip {
            return if self.target.is_grpc { frame(&message) } else { message };
        }
        let compressed = read_all(GzEncoder::new(&*message, Compression::fast()));
        if self.target.is_grpc { set_compression(&frame(&compressed), COMPRESSED) } else { compressed.into() }
    }

    /// One attempt, with a body from [`Self::encode`].
    pub(super) async fn send(&self, body: Bytes) -> Result<(), Failure> {
        let sent = tokio::time::timeout(self.target.timeout, self.post(body)).await;
        let sent = sent.unwrap_or_else(|_| Err(Failure::unavailable("the collector did not answer in time")));
        sent.inspect_err(|_| *self.lock() = None)
    }

    async fn post(&self, body: Bytes) -> Result<(), Failure> {
        let Target { url, is_grpc, uses_gzip, headers, .. } = &self.target;
        let client = self.connect().map_err(|error| Failure::unavailable(format!("{error:#}")))?;
        let request = client.post(url.clone()).headers(headers.clone()).body(body);
        let (request, encoding) = if *is_grpc {
            (request.header(CONTENT_TYPE, "application/grpc").header(TE, "trailers"), "grpc-encoding")
        } else {
            (request.header(CONTENT_TYPE, "application/x-protobuf"), CONTENT_ENCODING.as_str())
        };
        let request = if *uses_gzip { request.header(encoding, "gzip") } else { request };
        let answer = request.send().await.map_err(|error| {
            let error = anyhow::Error::new(error.without_url());
            Failure::unavailable(format!("no answer from {}: {}", self.target.address(), error.root_cause()))
        })?;
        if *is_grpc { check_grpc_answer(answer).await } else { check_http_answer(answer).await }
    }

    fn connect(&self) -> Result<Client> {
        let socket = self.target.socket.clone().or_else(|| self.receivers.find_socket(&self.target.address()));
        let mut open = self.lock();
        if let Some((_, client)) = open.as_ref().filter(|(former, _)| *former == socket) {
            return Ok(client.clone());
        }
        let client = build_client(&self.target, socket.as_deref())?;
        *open = Some((socket, client.clone()));
        Ok(client)
    }

    fn lock(&self) -> MutexGuard<'_, Option<(Option<PathBuf>, Client)>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn build_client(target: &Target, socket: Option<&Path>) -> Result<Client> {
    let mut builder = machine::http::local_client_builder();
    if target.url.scheme() == "https" {
        let read =
            |path: &PathBuf| text_files::read(path).with_context(|| format!("could not read {}", path.display()));
        let trust = target.ca_file.as_ref().map(read).transpose()?.map_or(Trust::System, Trust::Pem);
        let own =
            target.client_files.as_ref().map(|[chain, key]| anyhow::Ok((read(chain)?, read(key)?))).transpose()?;
        let mut tls = client_config(&trust, own.as_ref().map(|(chain, key)| (&**chain, &**key)))
            .context("the certificates for the collector are not usable")?;
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        builder = builder.tls_backend_preconfigured(tls);
    }
    if target.is_grpc {
        builder = builder.http2_prior_knowledge();
    }
    if let Some(socket) = socket {
        builder = builder.unix_socket(socket);
    }
    Ok(builder.http2_keep_alive_interval(PING_TIME).http2_keep_alive_timeout(PING_TIME).build()?)
}

async fn check_http_answer(mut answer: Response) -> Result<(), Failure> {
    let mut body = Vec::new();
    while body.len() < COMPLAINT_LEN_MAX
        && let Ok(Some(piece)) = answer.chunk().await
    {
        body.extend_from_slice(&piece);
    }
    body.truncate(COMPLAINT_LEN_MAX);
    if answer.status().is_success() {
        return check_response(&body);
    }
    Err(describe_http_status(answer.status(), answer.headers(), &String::from_utf8_lossy(&body)))
}

async fn check_grpc_answer(answer: Response) -> Result<(), Failure> {
    let (head, body) = http::Response::from(answer).into_parts();
    let mut trailers = None;
    let body = body.map_frame(|frame| {
        trailers = frame.trailers_ref().cloned();
        frame
    });
    let body = server::http::read_body(body, ANSWER_LEN_MAX).await.map_err(Failure::unavailable)?;
    check_grpc_status(&trailers.unwrap_or(head.headers))?;
    let message = match unframe(&body) {
        // A server answers with the compression of the request.
        Err(FrameError::Compressed) => {
            let compressed = unframe(&set_compression(&body, 0)).unwrap_or_default();
            read_all(GzDecoder::new(&*compressed).take(ANSWER_LEN_MAX as u64)).into()
        }
        other => other.unwrap_or_default(),
    };
    check_response(&message)
}

fn set_compression(frame: &[u8], flag: u8) -> Bytes {
    [&[flag], &frame[1..]].concat().into()
}

/// Reads from memory. Invalid data ends early.
fn read_all(mut reader: impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    drop(reader.read_to_end(&mut bytes));
    bytes
}
