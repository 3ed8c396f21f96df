//! The rules that all HTTP clients of the product start from. Callers add their timeouts.
//!
//! A client trusts only the TLS configuration that it is given. It follows no redirect, and uses no HTTP proxy, unless its caller
//! says so: both would get its credentials.

use std::sync::Arc;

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

#[cfg(test)]
mod tests {
    use axum::response::Redirect;
    use axum::routing::get;

    use super::*;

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
