//! The errors of requests, and whether a request may be repeated after them.

use std::time::Duration;

use kube::core::Status;
use serde_json::json;

/// Why a request has no result.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// The API server refused the request. The status has the reason.
    #[error("{}", .0.message)]
    Refused(Box<Status>),
    /// There was no connection, so nothing was done.
    #[error("no connection to the API server: {0}")]
    NotSent(String),
    /// The certificate of the API server is not trusted, so nothing was done.
    #[error("the API server is not trusted ({0}): correct its address or its CA in the kubeconfig")]
    Untrusted(String),
    /// No answer came, or one that cannot be read. Whether anything was done is not known.
    #[error("no answer from the API server: {0}")]
    NoAnswer(String),
}

impl ApiError {
    /// The status by which the request was refused.
    pub fn status(&self) -> Option<&Status> {
        if let Self::Refused(status) = self { Some(status) } else { None }
    }

    /// Whether an object was refused because a field is invalid, or it is too large. An admission policy also answers with
    /// 422, but names no field.
    pub fn is_about_content(&self) -> bool {
        self.status().is_some_and(|status| {
            let mut causes = status.details.iter().flat_map(|details| &details.causes);
            status.code == 413 || status.code == 422 && causes.any(|cause| !cause.field.is_empty())
        })
    }

    /// Whether there is no such object, or nothing at its path.
    pub fn is_not_found(&self) -> bool {
        self.status().is_some_and(Status::is_not_found)
    }

    /// Whether the API server has too much to do, so that nothing was done and the same request may succeed later.
    pub fn is_overload(&self) -> bool {
        self.status().is_some_and(|status| [429, 503].contains(&status.code))
    }

    /// Whether the API server is unreachable, slow or failing, so that the same request may succeed later.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Refused(status) => matches!(status.code, 408 | 429 | 500..),
            Self::NotSent(_) | Self::NoAnswer(_) => true,
            Self::Untrusted(_) => false,
        }
    }

    /// How long the API server wants to be left alone.
    pub fn retry_after(&self) -> Option<Duration> {
        let seconds = self.status()?.details.as_ref()?.retry_after_seconds;
        (seconds > 0).then(|| Duration::from_secs(seconds.into()))
    }

    /// Whether a watch or a paged list cannot continue, because the API server has compacted its resource version.
    pub fn is_expired(&self) -> bool {
        self.status().is_some_and(|status| status.code == 410 || ["Gone", "Expired"].contains(&status.reason.as_str()))
    }
}

/// The error in a response. Load balancers and API Priority and Fairness send plain text, and the pause only as a header.
pub(crate) fn refusal(head: &http::response::Parts, body: &[u8]) -> ApiError {
    let status = serde_json::from_slice::<Status>(body).ok().filter(|status| status.code != 0);
    let mut status = status.unwrap_or_else(|| {
        let message = format!("{}: {:.200}", head.status, String::from_utf8_lossy(body).trim());
        Status::failure(&message, "").with_code(head.status.as_u16())
    });
    let seconds =
        head.headers.get(http::header::RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse::<u32>().ok());
    if let Some(seconds) = seconds.filter(|_| status.details.is_none()) {
        status.details = serde_json::from_value(json!({"retryAfterSeconds": seconds})).ok();
    }
    ApiError::Refused(status.boxed())
}

/// Whether the certificate of the server is the cause. `io::Error::source` skips the error that it wraps.
fn is_untrusted(error: &(dyn std::error::Error + 'static)) -> bool {
    match error.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref) {
        Some(inner) => is_untrusted(inner),
        None => {
            matches!(error.downcast_ref(), Some(rustls::Error::InvalidCertificate(_)))
                || error.source().is_some_and(is_untrusted)
        }
    }
}

/// Converts an error of `kube`, and tells whether the request may have taken effect.
pub(crate) fn classify(error: kube::Error) -> ApiError {
    use hyper_util::client::legacy::Error as HttpError;
    match error {
        kube::Error::Api(status) => ApiError::Refused(status),
        kube::Error::Service(error) if is_untrusted(&*error) => ApiError::Untrusted(root_cause(&*error)),
        kube::Error::Service(error) => match error.downcast_ref::<HttpError>() {
            Some(http) if http.is_connect() => ApiError::NotSent(root_cause(&*error)),
            _ => ApiError::NoAnswer(root_cause(&*error)),
        },
        other => ApiError::NoAnswer(root_cause(&other)),
    }
}

/// The innermost cause says what happened; those around it say only that something did.
pub(crate) fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.last().map_or_else(String::new, ToString::to_string)
}
