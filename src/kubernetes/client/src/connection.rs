//! The connection to the API server: one for all requests and watches.

use std::sync::Arc;
use std::time::Duration;

use hyper_rustls::{FixedServerNameResolver, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client as HttpClient;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use kube::client::{Body, ConfigExt};
use kube::{Client, Config};
use rustls_pki_types::ServerName;
use tower::{BoxError, ServiceBuilder};

use crate::api::KubernetesApi;
use crate::client_certificate::build_tls;
use crate::dialer::build_dialer;
use crate::server_verifier::ServerVerifier;

/// How often the API server must show that it is still there, and how long it may take for that. Watches are quiet for
/// minutes, and a connection that a firewall forgot looks the same.
const KEEP_ALIVE: Duration = Duration::from_secs(10);

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// Neither a kubeconfig nor the files of a Pod tell where the API server is.
    #[error("the address of the API server is unknown: outside of a Pod, set KUBECONFIG to a kubeconfig file ({0})")]
    Unknown(#[from] kube::config::InferConfigError),
    /// The kubeconfig is missing or invalid, or lacks the context.
    #[error("cannot use the kubeconfig; check KUBECONFIG and `kubectl config get-contexts`: {0}")]
    Kubeconfig(#[from] Box<kube::config::KubeconfigError>),
    /// Certificates or credentials cannot be used.
    #[error("the API server cannot be reached with this configuration: {0}")]
    Unusable(#[from] Box<kube::Error>),
}

/// A client for the API server of the Pod that this process runs in, or of the kubeconfig. Nothing is sent yet.
///
/// # Errors
/// When the configuration is missing or cannot be used.
pub async fn connect(given: Option<Config>) -> Result<KubernetesApi, ConnectError> {
    let config = match given {
        Some(config) => config,
        None => Config::infer().await?,
    };
    Ok(KubernetesApi::new(build_client(&config, HttpVersion::Newest).map_err(Box::new)?))
}

/// The version of HTTP that a client offers.
#[derive(Clone, Copy)]
pub(crate) enum HttpVersion {
    /// HTTP/2 if the server has it, so that all watches share one connection.
    Newest,
    /// HTTP/1.1, which WebSockets need.
    Upgradable,
}

/// Unlike the client that `kube` builds by itself, this one can use HTTP/2. It does not repeat requests either: who sends them
/// knows whether that helps.
pub(crate) fn build_client(config: &Config, version: HttpVersion) -> Result<Client, kube::Error> {
    let mut tls = build_tls(config)?;
    if !config.accept_invalid_certs {
        tls.dangerous().set_certificate_verifier(Arc::new(ServerVerifier::new(config).map_err(kube::Error::Service)?));
    }
    let dialer = build_dialer(config, &tls)?;
    let mut tls = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
    let name = config.tls_server_name.clone().map(ServerName::try_from).transpose();
    if let Some(name) = name.map_err(|error| kube::Error::Service(error.into()))? {
        tls = tls.with_server_name_resolver(FixedServerNameResolver::new(name));
    }
    let connector = match version {
        HttpVersion::Newest => tls.enable_all_versions().wrap_connector(dialer),
        HttpVersion::Upgradable => tls.enable_http1().wrap_connector(dialer),
    };
    let http: HttpClient<_, Body> = HttpClient::builder(TokioExecutor::new())
        .timer(TokioTimer::new())
        .pool_timer(TokioTimer::new())
        // A watch that is not read keeps a part of the window. With the default, three of them would stop all answers.
        .http2_initial_connection_window_size(1 << 30)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .http2_keep_alive_timeout(KEEP_ALIVE)
        .http2_keep_alive_while_idle(true)
        .build(connector);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(http);
    Ok(Client::new(service, config.default_namespace.clone()))
}
