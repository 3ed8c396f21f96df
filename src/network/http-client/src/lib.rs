//! The rules that all HTTP clients of the product start from. Callers add their timeouts.
//!
//! A client trusts only the TLS configuration that it is given. It follows no redirect, and uses no HTTP proxy, unless its caller
//! says so: both would get its credentials.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use reqwest::header::{HeaderMap, RETRY_AFTER};
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder};
use rustls::{ClientConfig, RootCertStore};

/// A client for a server of the mesh, or one that gets its secrets. It ignores `HTTPS_PROXY`.
pub fn connect_directly(tls: ClientConfig) -> ClientBuilder {
    connect_outside(tls).no_proxy()
}

/// A client for a server that may be on the internet. It respects `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`.
pub fn connect_outside(tls: ClientConfig) -> ClientBuilder {
    Client::builder().tls_backend_preconfigured(tls).redirect(Policy::none())
}

/// A direct client for `http` URLs and Unix sockets. It trusts no CA, so it also works on a machine that has none.
pub fn connect_without_tls() -> ClientBuilder {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let tls = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let tls = tls.expect("the default provider has ciphers for the default versions");
    connect_directly(tls.with_root_certificates(RootCertStore::empty()).with_no_client_auth())
}

/// Follows a few redirects to other paths of the same server. Some applications redirect `/metrics` to `/metrics/`.
pub fn follow_within_server() -> Policy {
    const REDIRECTS_MAX: usize = 3;
    Policy::custom(|attempt| {
        let is_same_server = attempt.previous().iter().all(|former| former.origin() == attempt.url().origin());
        if is_same_server && attempt.previous().len() <= REDIRECTS_MAX { attempt.follow() } else { attempt.stop() }
    })
}

/// How long after `now` the server wants the next request: `Retry-After` in seconds, or as a date (RFC 9110, section 10.2.3).
pub fn read_retry_after(headers: &HeaderMap, now: Timestamp) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?;
    let until_date = || Some(DateTimeParser::new().parse_timestamp(text).ok()?.duration_since(now));
    text.parse().ok().map(Duration::from_secs).or_else(|| Some(until_date()?.try_into().unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use axum::response::Redirect;
    use axum::routing::get;

    use super::*;

    #[test]
    fn a_pause_is_in_seconds_or_ends_at_a_date() {
        let now = "2026-01-01T00:00:00Z".parse().unwrap();
        for (text, seconds) in [
            ("7200", Some(7200)),
            ("Thu, 01 Jan 2026 00:02:00 GMT", Some(120)),
            ("Wed, 31 Dec 2025 00:00:00 GMT", Some(0)),
            ("-1", None),
        ] {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, text.parse().unwrap())]);
            assert_eq!(read_retry_after(&headers, now), seconds.map(Duration::from_secs), "{text}");
        }
    }

    #[tokio::test]
    async fn a_server_does_not_send_a_client_elsewhere() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let elsewhere = format!("http://localhost:{}/metrics/", address.port());
        let app = axum::Router::new()
            .route("/metrics/", get(async || "up 1"))
            .route("/metrics", get(async || Redirect::temporary("/metrics/")))
            .route("/loop", get(async || Redirect::temporary("/loop")))
            .route("/elsewhere", get(async move || Redirect::temporary(&elsewhere)));
        tokio::spawn(async move { axum::serve(listener, app).await });
        let strict = connect_without_tls().build().unwrap();
        let following = connect_without_tls().redirect(follow_within_server()).build().unwrap();
        for (client, path, status) in [
            (&strict, "metrics", 307),
            (&following, "metrics", 200),
            (&following, "loop", 307),
            (&following, "elsewhere", 307),
        ] {
            assert_eq!(client.get(format!("http://{address}/{path}")).send().await.unwrap().status(), status, "{path}");
        }
    }
}
