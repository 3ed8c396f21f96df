//! Reviews of the API server over HTTP.

use std::error::Error as _;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use kubernetes_convert::admission::{self, AdmissionRequest, Refusal};
use kubernetes_convert::objects::BadObject;
use serde_json::Value;
use server::http::{Json, ReadBodyError, count_response, pool_error_response};
use server::limits::{BlockingPool, Client, LogLimit, PoolError, RequestQueue, short_reason};
use tokio::time::Instant;
use tracing::Instrument;

use crate::body::{self, BodyError};
use crate::webhook::{Webhook, Webhooks};

/// How long an answer may take. The API server waits for ten seconds, and then tells less than this server could.
const TIMEOUT: Duration = Duration::from_secs(8);

static REFUSALS: LogLimit = LogLimit::for_refusals();

/// A review that needs more memory than this when it is parsed is large.
const SMALL_BYTES_MAX: usize = 512 << 10;

/// Where reviews wait, by client address. A running review keeps its parsed objects while it reads from the API server.
#[derive(Clone)]
struct Queues {
    small: RequestQueue,
    large: RequestQueue,
    pool: BlockingPool,
}

/// The paths of some webhooks.
pub fn router(webhooks: &Arc<Webhooks>, served: &[Webhook]) -> Router {
    let queues = Queues {
        small: RequestQueue::new("admission", 96, 32),
        large: RequestQueue::new("admission_large", 3, 2),
        pool: BlockingPool::new("admission_threads"),
    };
    let mut router = Router::new();
    for webhook in served.iter().copied() {
        let webhooks = Arc::clone(webhooks);
        let queues = queues.clone();
        let answer = move |request: Request| receive(webhooks, queues, webhook, request);
        router = router.route(webhook.path(), post(answer));
    }
    router
}

async fn receive(webhooks: Arc<Webhooks>, queues: Queues, webhook: Webhook, request: Request) -> Response {
    let client = request.extensions().get::<Client>().cloned().unwrap_or_default();
    let (body, parsed_len) = match body::read(&client, request.into_body()).await {
        Ok(read) => read,
        Err(error) => return refuse(webhook, to_status(&error), error.to_string()),
    };
    let queue = if parsed_len <= SMALL_BYTES_MAX { queues.small } else { queues.large };
    let key = client.address().to_string();
    let permit = match queue.acquire(&key).await {
        Ok(permit) => permit,
        Err(full) => return pool_error_response(&full.into()),
    };
    let sender = client.address();
    let review = async move {
        let _permit = permit;
        match parse(&body) {
            Ok(request) => answer(&webhooks, webhook, sender, &request).await,
            Err(error) => refuse(webhook, StatusCode::BAD_REQUEST, error.to_string()),
        }
    };
    // It continues if the client disconnects, because the API server still processes its reads.
    let reviewed = tokio::spawn(async move { queues.pool.run_future(&key, review).await });
    match reviewed.await.map_err(PoolError::from).flatten() {
        Ok(response) => count_response(&client, response).await,
        Err(error) => pool_error_response(&error),
    }
}

fn refuse(webhook: Webhook, status: StatusCode, reason: String) -> Response {
    let reason = short_reason(&reason);
    if REFUSALS.allows() {
        tracing::warn!(path = webhook.path(), reason, "received a request that is not an admission review");
    }
    (status, reason).into_response()
}

async fn answer(webhooks: &Webhooks, webhook: Webhook, sender: IpAddr, request: &AdmissionRequest) -> Response {
    let started = Instant::now();
    let kind = &request.kind.kind;
    let namespace = &request.namespace;
    let name = &request.name;
    let span = tracing::info_span!("admission", path = webhook.path(), kind, namespace, name);
    let review = webhooks.review(webhook, request).instrument(span);
    let outcome = tokio::time::timeout(TIMEOUT, review).await.unwrap_or_else(|_| {
        let message = format!("the API server did not answer the control plane within {TIMEOUT:?}");
        Err(Refusal::Failed { code: 504, message })
    });
    if let Some(observer) = &webhooks.observer {
        observer.reviewed(webhook, sender, request, outcome.as_ref().err());
    }
    let result = match &outcome {
        Ok(_) => "allowed",
        Err(refusal) => {
            log(webhook, request, refusal);
            "refused"
        }
    };
    metrics::histogram!("controller_runtime_webhook_latency_seconds", "webhook" => webhook.path(), "result" => result)
        .record(started.elapsed().as_secs_f64());
    Json(admission::answer(&request.uid, &outcome)).into_response()
}

/// Writers are told why they are refused; the operator is told when the API server does not answer. Kuma's code for a Pod
/// that cannot be injected is 500.
fn log(webhook: Webhook, request: &AdmissionRequest, refusal: &Refusal) {
    let namespace = &request.namespace;
    let name = &request.name;
    let user = &request.user_info.username;
    let kind = &request.kind.kind;
    let path = webhook.path();
    if matches!(refusal, Refusal::Failed { code: 501.., .. }) && REFUSALS.allows() {
        tracing::warn!(path, kind, namespace, name, user, %refusal, "could not admit an object");
    } else {
        tracing::debug!(path, kind, namespace, name, user, %refusal, "refused an object");
    }
}

fn to_status(error: &BodyError) -> StatusCode {
    match error {
        BodyError::Read(ReadBodyError::TooLong(_)) | BodyError::TooManyValues => StatusCode::PAYLOAD_TOO_LARGE,
        BodyError::Read(ReadBodyError::Broken(_)) => StatusCode::BAD_REQUEST,
        BodyError::Timeout => StatusCode::REQUEST_TIMEOUT,
    }
}

/// Why a body is not an admission review.
#[derive(Debug, thiserror::Error)]
enum ReviewError {
    #[error("the review is no JSON: {0}")]
    NotJson(#[from] serde_json::Error),
    /// Both are JSON texts.
    #[error("expected an AdmissionReview of admission.k8s.io/v1, got {kind} of {version}")]
    WrongKind { kind: String, version: String },
    #[error("request: expected an object")]
    NoRequest,
    #[error("request.{0}: expected an object, also as its metadata")]
    NotAnObject(&'static str),
    #[error("request: {}", .0.source().map(ToString::to_string).unwrap_or_default())]
    BadRequest(BadObject),
}

fn parse(body: &[u8]) -> Result<AdmissionRequest, ReviewError> {
    let review: Value = serde_json::from_slice(body)?;
    let version = &review["apiVersion"];
    let kind = &review["kind"];
    if version != "admission.k8s.io/v1" || kind != "AdmissionReview" {
        return Err(ReviewError::WrongKind { kind: kind.to_string(), version: version.to_string() });
    }
    if !review["request"].is_object() {
        return Err(ReviewError::NoRequest);
    }
    // The parser takes a list for the fields of an object, and its readers would not agree on what it means.
    for field in ["object", "oldObject"] {
        let object = &review["request"][field];
        if [object, &object["metadata"]].iter().any(|part| part.is_array()) {
            return Err(ReviewError::NotAnObject(field));
        }
    }
    admission::request(&review).map_err(ReviewError::BadRequest)
}
