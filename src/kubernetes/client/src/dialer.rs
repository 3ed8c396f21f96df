//! Opens the connections to the API server: directly, or through the proxy of the kubeconfig.

use std::net::IpAddr;
use std::time::Duration;

use http::Uri;
use hyper_rustls::{HttpsConnectorBuilder, MaybeHttpsStream};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioIo;
use kube::Config;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceExt};

/// How long a TCP connection may take to open.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Opens a connection on which the handshake with the API server can start.
pub(crate) type Dialer = BoxCloneSyncService<Uri, MaybeHttpsStream<TokioIo<TcpStream>>, BoxError>;

/// As with kubectl, an `https` proxy is verified with the `tls` of the API server.
pub(crate) fn build_dialer(config: &Config, tls: &ClientConfig) -> Result<Dialer, kube::Error> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
    tcp.set_nodelay(true);
    let Some(url) = choose_proxy(config, |name| std::env::var(name).ok()) else {
        return Ok(Dialer::new(tcp.map_response(MaybeHttpsStream::Http).map_err(BoxError::from)));
    };
    // The URL may have a password, so the error does not repeat it.
    let unsupported = || kube::Error::Service("proxy-url: expected a URL with http, https or socks5".into());
    let proxy =
        Matcher::builder().all(url.to_string()).build().intercept(&config.cluster_url).ok_or_else(unsupported)?;
    match url.scheme_str() {
        Some("http" | "https") => {
            let to_proxy = HttpsConnectorBuilder::new().with_tls_config(tls.clone()).https_or_http().enable_http1();
            let mut tunnel = Tunnel::new(proxy.uri().clone(), to_proxy.wrap_connector(tcp));
            if let Some(credentials) = proxy.basic_auth() {
                tunnel = tunnel.with_auth(credentials.clone());
            }
            Ok(Dialer::new(tunnel.map_err(BoxError::from)))
        }
        Some("socks5" | "socks5h") => {
            let mut socks = SocksV5::new(proxy.uri().clone(), tcp);
            if let Some((user, password)) = proxy.raw_auth() {
                socks = socks.with_auth(user.to_owned(), password.to_owned());
            }
            Ok(Dialer::new(socks.map_response(MaybeHttpsStream::Http).map_err(BoxError::from)))
        }
        _ => Err(unsupported()),
    }
}

/// Like kubectl, and unlike `kube`, this keeps a cluster on this machine from the proxy of the environment.
fn choose_proxy(config: &Config, read_variable: impl Fn(&str) -> Option<String>) -> Option<&Uri> {
    let url = config.proxy_url.as_ref()?;
    let host = config.cluster_url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    let mut of_environment = ["HTTPS_PROXY", "https_proxy"].into_iter().filter_map(read_variable);
    let is_bypassed = is_local && of_environment.any(|text| text.parse::<Uri>().is_ok_and(|parsed| parsed == *url));
    (!is_bypassed).then_some(url)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    fn configure(proxy_url: &str) -> Config {
        let mut config = Config::new(Uri::from_static("http://api.invalid:6443"));
        config.proxy_url = Some(proxy_url.parse().unwrap());
        config.accept_invalid_certs = true;
        config
    }

    /// Reads the head of a request, and sends this response.
    async fn answer(stream: &mut BufReader<TcpStream>, response: &str) -> String {
        let mut head = String::new();
        while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
        stream.write_all(response.as_bytes()).await.unwrap();
        head
    }

    #[tokio::test]
    async fn requests_pass_the_proxy_of_the_kubeconfig_with_its_password() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = configure(&format!("http://ann:p%40ss@{}", listener.local_addr().unwrap()));
        let api = crate::connect(Some(config)).await.unwrap();
        let proxy = async {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let head = answer(&mut stream, "HTTP/1.1 200 OK\r\n\r\n").await;
            answer(&mut stream, "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}").await;
            head
        };
        let (head, version) = tokio::join!(proxy, api.get::<Value>("/version"));
        assert!(head.starts_with("CONNECT api.invalid:6443 ") && head.contains("Basic YW5uOnBAc3M="), "{head}");
        assert_eq!(version.unwrap(), json!({}));
    }

    #[test]
    fn only_the_kubeconfig_sends_a_local_cluster_through_a_proxy() {
        const PROXY: &str = "http://proxy.invalid:3128";
        for (server, variable, expected) in [
            ("https://127.0.0.1:6443", Some(PROXY), false),
            ("https://[::1]:6443", Some(PROXY), false),
            ("https://localhost:6443", Some(PROXY), false),
            ("https://localhost:6443", None, true),
            ("https://api.invalid", Some(PROXY), true),
        ] {
            let mut config = configure(PROXY);
            config.cluster_url = Uri::from_static(server);
            assert_eq!(choose_proxy(&config, |_| variable.map(str::to_owned)).is_some(), expected, "{server}");
        }
    }

    #[tokio::test]
    async fn an_unknown_kind_of_proxy_is_refused_without_its_password() {
        let error = crate::connect(Some(configure("ftp://ann:hunter2@127.0.0.1:1"))).await.err().unwrap().to_string();
        assert!(error.contains("proxy-url: expected") && !error.contains("hunter2"), "{error}");
    }
}
