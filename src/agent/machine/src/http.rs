//! HTTP clients.

use identity::client_tls::{Trust, client_config};

fn new_builder() -> reqwest::ClientBuilder {
    // An error says that it was chosen before, which is as well.
    rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
    reqwest::Client::builder()
}

/// A builder of clients for Envoy on this machine. They need no TLS, so they load no certificate authorities.
pub fn local_client_builder() -> reqwest::ClientBuilder {
    new_builder().tls_certs_only([]).no_proxy().redirect(redirects_within_server())
}

/// A builder of clients. They trust the certificate authorities of the system, and refuse long certificate chains.
pub fn client_builder() -> reqwest::ClientBuilder {
    let builder = new_builder();
    // Without such authorities the caller must name others, or `build` fails for the same reason.
    let Ok(mut tls) = client_config(&Trust::System, None) else { return builder };
    tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    builder.tls_backend_preconfigured(tls)
}

/// Follows a few redirects to other paths of the same server. Some applications redirect `/metrics` to `/metrics/`.
pub fn redirects_within_server() -> reqwest::redirect::Policy {
    const REDIRECTS_MAX: usize = 3;
    reqwest::redirect::Policy::custom(|attempt| {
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
    async fn a_server_does_not_send_kuma_dp_elsewhere() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let elsewhere = format!("http://localhost:{}/metrics/", address.port());
        let app = axum::Router::new()
            .route("/metrics/", get(async || "up 1"))
            .route("/metrics", get(async || Redirect::temporary("/metrics/")))
            .route("/loop", get(async || Redirect::temporary("/loop")))
            .route("/elsewhere", get(async move || Redirect::temporary(&elsewhere)));
        tokio::spawn(async move { axum::serve(listener, app).await });
        let client = client_builder().no_proxy().redirect(redirects_within_server()).build().unwrap();
        for (path, status) in [("metrics", 200), ("loop", 307), ("elsewhere", 307)] {
            assert_eq!(client.get(format!("http://{address}/{path}")).send().await.unwrap().status(), status, "{path}");
        }
    }
}
