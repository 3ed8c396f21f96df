//! CORS: which origins may read responses (`apiServer.corsAllowedDomains`).

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use http::{HeaderMap, HeaderValue, Method, header};
use regex::Regex;

/// Headers that a page of another origin may send.
const REQUEST_HEADERS: &str = "authorization, content-type";

/// The allowed origins.
#[derive(Debug, Default)]
pub(crate) struct Cors {
    literal: Vec<String>,
    patterns: Vec<Regex>,
}

impl Cors {
    /// Each entry is an origin or a regular expression for whole origins. An invalid expression matches
    /// nothing.
    pub(crate) fn new(domains: &[String]) -> Self {
        // An origin with only dots is not an expression: `http://kuma.io` must not match `http://kumaXio`.
        let (patterns, literal): (Vec<_>, Vec<_>) =
            domains.iter().partition(|domain| domain.contains(['*', '+', '?', '(', '[', '{', '|', '^', '$', '\\']));
        let mut cors = Self { literal: literal.into_iter().cloned().collect(), patterns: Vec::new() };
        for domain in patterns {
            match Regex::new(&format!("(?i)^(?:{domain})$")) {
                Ok(expression) => cors.patterns.push(expression),
                Err(error) => tracing::warn!(domain, %error, "corsAllowedDomains: entry is ignored"),
            }
        }
        cors
    }

    fn is_empty(&self) -> bool {
        self.literal.is_empty() && self.patterns.is_empty()
    }

    fn allows(&self, origin: &HeaderValue) -> bool {
        origin.to_str().is_ok_and(|origin| {
            self.literal.iter().any(|allowed| allowed.eq_ignore_ascii_case(origin))
                || self.patterns.iter().any(|allowed| allowed.is_match(origin))
        })
    }

    /// Adds the headers that let an allowed origin read the response.
    pub(crate) fn mark(&self, origin: Option<&HeaderValue>, headers: &mut HeaderMap) {
        if self.is_empty() {
            return;
        }
        headers.append(header::VARY, HeaderValue::from_static("Origin"));
        if let Some(origin) = origin.filter(|origin| self.allows(origin)) {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
            headers.insert(
                header::ACCESS_CONTROL_EXPOSE_HEADERS,
                HeaderValue::from_static("Access-Control-Allow-Origin, Kuma-Revision"),
            );
        }
    }

    /// The response to a preflight request for a path with these methods.
    fn preflight(&self, origin: &HeaderValue, methods: HeaderValue) -> Response {
        let mut response = Response::new(Body::empty());
        self.mark(Some(origin), response.headers_mut());
        if self.allows(origin) {
            response.headers_mut().insert(header::ACCESS_CONTROL_ALLOW_METHODS, methods);
            let headers = HeaderValue::from_static(REQUEST_HEADERS);
            response.headers_mut().insert(header::ACCESS_CONTROL_ALLOW_HEADERS, headers);
        }
        response
    }

    /// Answers preflight requests, and adds CORS headers to other responses.
    pub(crate) async fn answer<F>(&self, request: Request, next: impl FnOnce(Request) -> F) -> Response
    where
        F: Future<Output = Response>,
    {
        let headers = request.headers();
        let origin = headers.get(header::ORIGIN).cloned();
        let asks_first =
            request.method() == Method::OPTIONS && headers.contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
        let mut response = next(request).await;
        match &origin {
            Some(origin) if asks_first && !self.is_empty() => {
                // The router rejects OPTIONS and lists the methods of the path.
                let methods = response.headers_mut().remove(header::ALLOW);
                self.preflight(origin, methods.unwrap_or_else(|| HeaderValue::from_static("")))
            }
            _ => {
                self.mark(origin.as_ref(), response.headers_mut());
                response
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_origins_are_allowed() {
        let cors = Cors::new(&["https://gui.example".to_owned(), r"https://[a-z]+\.corp".to_owned()]);
        for (origin, allowed) in [
            ("https://GUI.example", true),
            ("https://guiXexample", false),
            ("https://a.corp", true),
            ("https://a.corp.evil", false),
            ("null", false),
        ] {
            assert_eq!(cors.allows(&HeaderValue::from_static(origin)), allowed, "{origin}");
        }
    }

    #[test]
    fn without_a_list_nobody_is_told_anything() {
        let mut headers = HeaderMap::new();
        Cors::default().mark(Some(&HeaderValue::from_static("https://a")), &mut headers);
        assert!(headers.is_empty());
    }
}
