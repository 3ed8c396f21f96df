//! Errors as HTTP responses: the only place where causes become status codes.
//!
//! Titles and details are Kuma's texts, because its clients show them. The cause of an internal error is logged
//! and never sent to the client.

use axum::body::Body;
use axum::response::Response;
use http::{HeaderValue, StatusCode, header};
use model::{Key, Violation, Violations, shortened};
use schemars::JsonSchema;
use serde::Serialize;
use server::limits::PoolError;
use status::StatusError;
use store::{CommitError, GuardFailure, ReadError};

use crate::response::json;

/// An error response in Kuma's format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub status: u16,
    /// What failed.
    pub title: String,
    /// Why it failed.
    pub detail: String,
    /// Invalid parameters or fields.
    pub violations: Vec<Violation>,
}

/// Detail of a response with invalid fields.
const NOT_VALID: &str = "Resource is not valid";
/// Detail of an internal error.
const INTERNAL: &str = "Internal Server Error: the log of the control plane has the cause";

impl Problem {
    fn new(status: StatusCode, title: impl Into<String>, detail: impl Into<String>) -> Self {
        Self {
            status: status.as_u16(),
            title: shortened(title.into()),
            detail: shortened(detail.into()),
            violations: Vec::new(),
        }
    }

    /// The resource does not exist.
    pub fn not_found(title: &str) -> Self {
        Self::new(StatusCode::NOT_FOUND, title, "Not found")
    }

    /// A 404 with its own detail.
    pub fn not_found_because(title: &str, detail: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, title, detail)
    }

    /// The request is malformed; `detail` is shown unchanged.
    pub fn malformed(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "Bad Request", detail)
    }

    /// The request is not possible.
    pub fn bad_request(why: impl std::fmt::Display) -> Self {
        Self::malformed(format!("bad request: {why}"))
    }

    /// The store refused the parameters.
    pub fn refused(title: &str, why: impl std::fmt::Display) -> Self {
        Self::new(StatusCode::BAD_REQUEST, title, format!("invalid: {why}"))
    }

    /// A 400 with its own detail.
    pub fn invalid_because(title: &str, detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, title, detail)
    }

    /// Several invalid fields.
    pub fn invalid(title: &str, violations: Violations) -> Self {
        Self { violations: violations.0, ..Self::new(StatusCode::BAD_REQUEST, title, NOT_VALID) }
    }

    /// One invalid field.
    pub fn invalid_field(title: &str, field: impl Into<String>, reason: impl Into<String>) -> Self {
        let mut violations = Violations::new();
        violations.add(field, reason);
        Self::invalid(title, violations)
    }

    /// An invalid page `size`.
    pub fn page_size(title: &str, reason: impl Into<String>) -> Self {
        Self { detail: "Invalid page size".to_owned(), ..Self::invalid_field(title, "size", reason) }
    }

    /// The mesh of a new resource does not exist.
    pub fn mesh_missing(title: &str, mesh: &str) -> Self {
        let reason = format!("the mesh {mesh:?} does not exist; check the name, or create the Mesh first");
        Self { detail: "Mesh is not found".to_owned(), ..Self::invalid_field(title, "mesh", reason) }
    }

    /// There is no signing key for tokens of this type.
    pub fn signing_key_missing(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, "Signing Key not found", detail)
    }

    /// The kind is read-only here; `detail` says where it can be written.
    pub fn read_only(detail: &str) -> Self {
        Self::new(StatusCode::METHOD_NOT_ALLOWED, "Method not allowed", detail)
    }

    /// Somebody else changed the same resource.
    pub fn conflict(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, "Conflict", detail)
    }

    /// The user lacks the permission.
    pub fn access_denied(reason: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, "Access Denied", reason)
    }

    /// The write does not fit into a quota.
    pub fn quota_exceeded(error: &store::QuotaExceeded) -> Self {
        Self::new(StatusCode::FORBIDDEN, "Quota exceeded", error.to_string())
    }

    /// The credential is invalid.
    pub fn unauthenticated() -> Self {
        Self::new(StatusCode::UNAUTHORIZED, "Invalid authentication data", "Unauthenticated")
    }

    /// The changes after a revision are not known.
    pub(crate) fn revision_gone(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::GONE, "Revision is gone", detail)
    }

    /// A limit for concurrent requests is reached.
    pub(crate) fn too_many(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::TOO_MANY_REQUESTS, "Too Many Requests", detail)
    }

    /// A required component does not answer.
    pub fn unavailable(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "Service unavailable", detail)
    }

    /// This control plane does not support it.
    pub fn not_implemented(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_IMPLEMENTED, "Not implemented", detail)
    }

    /// An error of this control plane. The cause is logged here.
    pub fn internal(title: &str, cause: impl std::fmt::Display) -> Self {
        tracing::error!(%cause, title, "request failed");
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, title, INTERNAL)
    }

    /// The outcome of a write is unknown. This is not a 503, which would mean that nothing was written.
    fn outcome_unknown(cause: &CommitError) -> Self {
        tracing::warn!(%cause, "the outcome of a write is unknown");
        let detail = format!("{cause}: it may or may not have been stored, read before you write again");
        Self::new(StatusCode::GATEWAY_TIMEOUT, "Outcome unknown", detail)
    }

    /// The response to a failed commit of the resource at `written`.
    pub fn from_commit(title: &str, written: &Key, error: &CommitError) -> Self {
        match error {
            CommitError::Guard(GuardFailure::Missing(mesh) | GuardFailure::NoTarget(mesh))
                if mesh.kind == model::registry::MESH && mesh != written =>
            {
                Self::mesh_missing(title, &mesh.name)
            }
            CommitError::Guard(GuardFailure::Exists(key)) => {
                Self::conflict(format!("resource already exists: {}", named(key)))
            }
            CommitError::Guard(
                GuardFailure::Version { key, .. } | GuardFailure::Missing(key) | GuardFailure::NoTarget(key),
            ) => Self::conflict(format!("resource conflict: {}", named(key))),
            CommitError::Guard(GuardFailure::Term { .. })
            | CommitError::NoLeader { .. }
            | CommitError::Unavailable(_) => Self::unavailable(error.to_string()),
            CommitError::Refused(_) => Self::refused(title, error),
            CommitError::Unknown | CommitError::Stopped(_) => Self::outcome_unknown(error),
        }
    }

    /// Turns a conflict into a failed precondition if the client sent an expected revision.
    #[must_use]
    pub(crate) fn into_precondition(self, expected: Option<u64>) -> Self {
        if expected.is_none() || self.status != StatusCode::CONFLICT.as_u16() {
            return self;
        }
        Self { status: StatusCode::PRECONDITION_FAILED.as_u16(), title: "Precondition Failed".to_owned(), ..self }
    }

    /// The response to a failed consistent read.
    pub fn from_read(error: &ReadError) -> Self {
        Self::unavailable(error.to_string())
    }
}

/// A key in Kuma's wording.
fn named(key: &Key) -> String {
    format!("type=\"{}\" name=\"{}\" mesh=\"{}\"", key.kind, key.name, key.mesh)
}

#[derive(Serialize, JsonSchema)]
struct InvalidParameter<'a> {
    field: &'a str,
    reason: &'a str,
}

#[derive(Serialize, JsonSchema)]
struct Cause<'a> {
    field: &'a str,
    message: &'a str,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct ErrorBody<'a> {
    r#type: &'static str,
    status: u16,
    title: &'a str,
    detail: &'a str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    invalid_parameters: Vec<InvalidParameter<'a>>,
    /// Copy of `detail` for older clients.
    details: &'a str,
    /// Copy of `invalid_parameters` for older clients.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    causes: Vec<Cause<'a>>,
    /// For `POST /apply`: all writes that were refused. The other fields are about the first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    refused: Vec<api_types::RefusedWrite>,
}

impl From<PoolError> for Problem {
    fn from(error: PoolError) -> Self {
        match error {
            PoolError::Full(full) => Self::too_many(full.to_string()),
            PoolError::Panicked(panic) => Self::internal("Could not answer", panic),
        }
    }
}

impl From<StatusError> for Problem {
    fn from(error: StatusError) -> Self {
        let detail = error.to_string();
        match error {
            StatusError::NoProxies => Self::unavailable(detail),
            StatusError::NoZones => Self::not_found_because("Could not retrieve the state of zones", detail),
            StatusError::LostRevision(_) => Self::revision_gone(detail),
            StatusError::UnknownRevision { .. } => Self::not_found_because("Could not retrieve propagation", detail),
        }
    }
}

impl From<rbac::AccessDenied> for Problem {
    fn from(denied: rbac::AccessDenied) -> Self {
        Self::access_denied(denied.to_string())
    }
}

impl From<Problem> for Response {
    fn from(problem: Problem) -> Self {
        respond_refused(problem, Vec::new())
    }
}

/// The response to a problem, with the writes of the request that were refused.
pub(crate) fn respond_refused(problem: Problem, refused: Vec<api_types::RefusedWrite>) -> Response {
    let violations = &problem.violations;
    let body = ErrorBody {
        r#type: "/std-errors",
        status: problem.status,
        title: &problem.title,
        detail: &problem.detail,
        invalid_parameters: violations
            .iter()
            .map(|v| InvalidParameter { field: &v.field, reason: &v.message })
            .collect(),
        details: &problem.detail,
        refused,
        causes: violations.iter().map(|v| Cause { field: &v.field, message: &v.message }).collect(),
    };
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = json::response(&body);
    if status == StatusCode::TOO_MANY_REQUESTS {
        response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    }
    *response.status_mut() = status;
    // For the audit log.
    response.extensions_mut().insert(problem);
    response
}

/// Errors before a handler is reached. They are plain text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The request names several hosts, so a proxy and this server could disagree about the host.
    SeveralHosts,
    /// The loopback port was asked for another host.
    ForeignHost,
    NotFound,
    /// The path does not support the method. The router adds the supported ones.
    MethodNotAllowed,
    /// The client does not accept JSON.
    NotAcceptable,
    /// The body is not JSON.
    UnsupportedMediaType,
    TooLarge {
        bytes_max: usize,
    },
    TooSlow,
}

impl From<Refusal> for Response {
    fn from(refusal: Refusal) -> Self {
        let (status, text) = match &refusal {
            Refusal::SeveralHosts => (StatusCode::BAD_REQUEST, "400: Bad Request\n\nseveral Host headers"),
            Refusal::ForeignHost => (
                StatusCode::MISDIRECTED_REQUEST,
                "421: Misdirected Request\n\nthis port serves only localhost: behind a reverse proxy, set apiServer.rootUrl",
            ),
            Refusal::NotFound => (StatusCode::NOT_FOUND, "404: Page Not Found"),
            Refusal::MethodNotAllowed => (StatusCode::METHOD_NOT_ALLOWED, "405: Method Not Allowed"),
            Refusal::NotAcceptable => {
                (StatusCode::NOT_ACCEPTABLE, "406: Not Acceptable\n\nAvailable representations: application/json")
            }
            Refusal::UnsupportedMediaType => (StatusCode::UNSUPPORTED_MEDIA_TYPE, "415: Unsupported Media Type"),
            Refusal::TooSlow => (StatusCode::REQUEST_TIMEOUT, "408: Request Timeout"),
            Refusal::TooLarge { bytes_max } => (
                StatusCode::PAYLOAD_TOO_LARGE,
                &*format!("413: Payload Too Large\n\nexpected at most {bytes_max} bytes"),
            ),
        };
        let mut response = Response::new(Body::from(text.to_owned()));
        *response.status_mut() = status;
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain"));
        response
    }
}

#[cfg(test)]
mod tests {
    use model::registry;

    use super::*;

    #[test]
    fn a_lost_race_is_a_conflict_in_kumas_words() {
        let key = Key::global(registry::MESH, "x");
        let exists = CommitError::Guard(GuardFailure::Exists(key.clone()));
        let problem = Problem::from_commit("Failed to create a resource", &key, &exists);
        assert_eq!((problem.status, &*problem.title), (409, "Conflict"));
        assert_eq!(problem.detail, r#"resource already exists: type="Mesh" name="x" mesh="""#);
        let moved = CommitError::Guard(GuardFailure::Version { key: key.clone(), expected: 1, found: 2 });
        let problem = Problem::from_commit("Failed to update a resource", &key, &moved);
        assert_eq!(problem.detail, r#"resource conflict: type="Mesh" name="x" mesh="""#);
    }

    #[test]
    fn what_may_have_been_stored_is_told_from_what_was_not() {
        let key = Key::global(registry::MESH, "x");
        let told = |error| Problem::from_commit("Failed to update a resource", &key, &error).status;
        assert_eq!(told(CommitError::NoLeader { waited_ms: 2000 }), 503);
        assert_eq!(told(CommitError::Unknown), 504);
        assert_eq!(told(CommitError::Stopped("its disk failed".to_owned())), 504);
    }

    #[test]
    fn an_internal_cause_is_not_told_to_the_client() {
        let problem = Problem::internal("Failed to update a resource", "disk 7 is on fire");
        assert_eq!((problem.status, &*problem.detail), (500, INTERNAL));
    }
}
