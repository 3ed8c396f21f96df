//! Reviews of the API server over HTTP.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Bytes;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use http_server::Json;
use kubernetes::admission::{self, AdmissionRequest, Refusal};
use limits::{Client, LogLimit, ParsingRoom, short_reason};
use serde_json::Value;

use crate::body;
use crate::webhook::{Webhook, Webhooks};

/// How long an answer may take. The API server waits for ten seconds, and then tells less than this server could.
const TIMEOUT: Duration = Duration::from_secs(8);

static REVIEWS: ParsingRoom = ParsingRoom::with_spare_place();
/// Large reviews, and the YAML in a MeshProxyPatch, can take long to check. Others do not wait for them.
static LARGE_REVIEWS: ParsingRoom = ParsingRoom::with_spare_place();
static REFUSALS: LogLimit = LogLimit::for_refusals();

/// The paths of some webhooks.
pub fn router(webhooks: &Arc<Webhooks>, served: &[Webhook]) -> Router {
    let mut router = Router::new();
    for webhook in served.iter().copied() {
        let webhooks = Arc::clone(webhooks);
        let answer = move |request: Request| receive(webhooks, webhook, request);
        router = router.route(webhook.path(), post(answer));
    }
    router.layer(from_fn_with_state(&REVIEWS, http_server::for_strangers))
}

async fn receive(webhooks: Arc<Webhooks>, webhook: Webhook, request: Request) -> Response {
    let client = request.extensions().get::<Client>().cloned().unwrap_or_default();
    let (body, reserved) = match read(&client, request).await {
        Ok(read) => read,
        Err((status, reason)) => return refuse(webhook, status, reason),
    };
    let len = body.len();
    let room = move |kind: &str| if body::is_slow(len, kind) { &LARGE_REVIEWS } else { &REVIEWS };
    let answered = async move {
        let _reserved = reserved;
        let request = match room("").run_for(&client, move || parse(&body)).await? {
            Ok(request) => request,
            Err(reason) => return Ok(refuse(webhook, StatusCode::BAD_REQUEST, reason)),
        };
        let room = room(&request.kind.kind);
        room.run_future_for(&client, async move { answer(&webhooks, webhook, &request).await }).await
    };
    // It runs to its end, also if the client disconnects: the API server goes on working on its questions.
    match tokio::spawn(answered).await {
        Ok(Ok(response)) => response,
        // The panic was printed.
        Ok(Err(_)) | Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

fn refuse(webhook: Webhook, status: StatusCode, reason: String) -> Response {
    let reason = short_reason(&reason);
    if REFUSALS.allows() {
        tracing::warn!(path = webhook.path(), reason, "received a request that is not an admission review");
    }
    (status, reason).into_response()
}

async fn answer(webhooks: &Webhooks, webhook: Webhook, request: &AdmissionRequest) -> Response {
    let started = Instant::now();
    let outcome = tokio::time::timeout(TIMEOUT, webhooks.review(webhook, request)).await.unwrap_or_else(|_| {
        let message = format!("the API server did not answer the control plane within {TIMEOUT:?}");
        Err(Refusal::Failed { code: 504, message })
    });
    let result = match &outcome {
        Ok(_) => "allowed",
        Err(refusal) => {
            log(webhook, request, refusal);
            "refused"
        }
    };
    metrics::histogram!("admission_review_duration_seconds", "path" => webhook.path(), "result" => result)
        .record(started.elapsed().as_secs_f64());
    Json(admission::answer(&request.uid, &outcome)).into_response()
}

/// Writers are told why they are refused; the operator is told when the API server does not answer. Kuma's code for a Pod
/// that cannot be injected is 500.
fn log(webhook: Webhook, request: &AdmissionRequest, refusal: &Refusal) {
    let (namespace, name, user) = (&request.namespace, &request.name, &request.user_info.username);
    let (kind, path) = (&request.kind.kind, webhook.path());
    if matches!(refusal, Refusal::Failed { code: 501.., .. }) && REFUSALS.allows() {
        tracing::warn!(path, kind, namespace, name, user, %refusal, "could not admit an object");
    } else {
        tracing::debug!(path, kind, namespace, name, user, %refusal, "refused an object");
    }
}

/// Reads the body of a request, and reserves its memory.
async fn read(client: &Client, request: Request) -> Result<(Bytes, body::Reserved), (StatusCode, String)> {
    let length = request.headers().get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    body::read(client, length, request.into_body()).await.map_err(|error| {
        let status = match error {
            body::BodyError::TooLong | body::BodyError::TooManyValues => StatusCode::PAYLOAD_TOO_LARGE,
            body::BodyError::Late => StatusCode::REQUEST_TIMEOUT,
            body::BodyError::Busy => StatusCode::TOO_MANY_REQUESTS,
            body::BodyError::Broken => StatusCode::BAD_REQUEST,
        };
        (status, error.to_string())
    })
}

fn parse(body: &[u8]) -> Result<AdmissionRequest, String> {
    let review: Value = serde_json::from_slice(body).map_err(|error| format!("the review is no JSON: {error}"))?;
    let (version, kind) = (&review["apiVersion"], &review["kind"]);
    if version != "admission.k8s.io/v1" || kind != "AdmissionReview" {
        return Err(format!("expected an AdmissionReview of admission.k8s.io/v1, got {kind} of {version}"));
    }
    if !review["request"].is_object() {
        return Err("request: expected an object".to_owned());
    }
    // The parser takes a list for the fields of an object, and its readers would not agree on what it means.
    for field in ["object", "oldObject"] {
        let object = &review["request"][field];
        if [object, &object["metadata"]].iter().any(|part| part.is_array()) {
            return Err(format!("request.{field}: expected an object, also as its metadata"));
        }
    }
    admission::request(&review).map_err(|error| {
        let reason = std::error::Error::source(&error).map(ToString::to_string).unwrap_or_default();
        format!("request: {reason}")
    })
}
