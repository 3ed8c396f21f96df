//! Requests to Envoy's admin API of proxies in this zone, over mutual TLS.
//!
//! The address of a proxy comes from its Dataplane, which its owner wrote. So the control plane accepts only
//! the certificate that it issued for this very proxy, follows no redirects, limits the size of responses, and
//! never connects to loopback or link-local addresses.
//!
//! A dataplane on a loopback address has no such listener, because it would clash with Envoy's own. Its proxy
//! runs on this machine, so the control plane uses the admin socket that Envoy reported when it connected.

#[cfg(test)]
mod tests;

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use failover::ConnectFailure;
use futures::future::BoxFuture;
use identity::client_tls::{ClientTlsError, Trust, client_config};
use identity::token::secret_data;
use identity::x509::{Authority, CertificatePair, Purpose, X509Error, issue_for_hosts, proxy_host};
use model::address::is_localhost;
use model::address::is_remote;
use model::kinds::dataplane::Dataplane;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::secret::ENVOY_ADMIN_CA;
use model::{Key, Resource, Timestamp, registry};
use reqwest::{Client, ClientBuilder, StatusCode};
use rustls::ClientConfig;
use serde::Deserialize;
use server::limits::{Lookups, RequestQueue};
use status::AdminRequest;
use store::Store;

use super::client::{AdminAnswer, EnvoyAdmin, EnvoyAdminError};

/// The client name that the listener requires.
const CLIENT: &str = "kuma-cp";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Limit for the whole request, from the DNS lookup to the last byte of the response.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a response. A proxy with ten thousand clusters has about 20 MiB of configuration.
const RESPONSE_MIB_MAX: usize = 32;
/// The host name in requests over a Unix socket.
const LOCALHOST: &str = "http://localhost";
/// File name of the admin socket in every bootstrap. Other paths are refused: the path comes from the proxy and
/// could name any socket that this process may open.
const SOCKET_NAME: &str = "kuma-envoy-admin.sock";

static LOOKUPS: Lookups = Lookups::at_most(32);

/// Why a request to one proxy failed.
#[derive(Debug, thiserror::Error)]
enum RequestError {
    #[error("the dataplane has no address")]
    NoAddress,
    #[error("the dataplane is on a loopback address and its proxy reported no admin socket")]
    NoSocket,
    #[error("the address is loopback or link-local, which is not allowed for a proxy")]
    LocalAddress,
    #[error(transparent)]
    Lookup(std::io::Error),
    #[error("there is no GlobalSecret {ENVOY_ADMIN_CA}")]
    NoCa,
    #[error(transparent)]
    CaEncoding(#[from] std::string::FromUtf8Error),
    #[error("{ENVOY_ADMIN_CA} contains no certificate")]
    EmptyCa,
    #[error(transparent)]
    Certificate(#[from] X509Error),
    #[error(transparent)]
    Tls(#[from] ClientTlsError),
    #[error(transparent)]
    Http(#[from] reqwest::Error),
    #[error(
        "{0}; firewalls and NetworkPolicies must let the control plane reach the admin port of the proxy, 9901 by default"
    )]
    Connect(ConnectFailure),
    #[error("no answer in time")]
    Timeout,
    #[error("the response is larger than {RESPONSE_MIB_MAX} MiB")]
    TooLarge,
    #[error("envoy response [{status}] [{body}]")]
    Status { status: StatusCode, body: String },
    #[error("envoy response [{0}]")]
    QuitRefused(StatusCode),
    #[error("/server_info: {0}")]
    ServerInfo(#[source] serde_json::Error),
    #[error("the admin socket belongs to another proxy")]
    OtherProxy,
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

/// Connects to proxies at their own address.
pub struct DirectAdmin {
    store: Arc<dyn Store>,
    /// `bootstrapServer.params.adminPort`: the port of dataplanes that do not set one.
    default_port: u16,
    /// TLS settings of the client, and the version of the CA secret that they were made from.
    tls: Arc<Mutex<Option<(u64, ClientConfig)>>>,
    /// Envoy answers on the thread that also applies its configuration and reports its health. So it gets one request at a
    /// time.
    queue: RequestQueue,
    /// Whether a proxy can have this address; tests allow loopback.
    is_remote: fn(IpAddr) -> bool,
}

impl DirectAdmin {
    /// Connects to proxies of dataplanes in `store`. `default_port` is for those that do not set one.
    pub fn new(store: Arc<dyn Store>, default_port: u16) -> Self {
        Self { store, default_port, tls: Arc::default(), queue: RequestQueue::new("envoy_admin", 32, 1), is_remote }
    }

    /// Ends the Envoy of a proxy. `kuma-dp` ends with it.
    ///
    /// # Errors
    /// [`EnvoyAdminError::Unreachable`] when it cannot be asked, or refuses.
    pub async fn quit(&self, dataplane: &Arc<Resource>) -> Result<(), EnvoyAdminError> {
        let client = self.client(dataplane);
        let asked = async move {
            let (client, url) = client.await?;
            match client.post(format!("{url}/quitquitquit")).send().await {
                Ok(answer) if answer.status().is_success() => Ok(()),
                Ok(answer) => Err(RequestError::QuitRefused(answer.status())),
                Err(error) if error.is_connect() || error.is_timeout() => Err(error.into()),
                // It has ended before it could answer.
                Err(_) => Ok(()),
            }
        };
        run_detached(asked).await
    }

    /// A client for the admin API of a proxy, and the beginning of its URLs.
    fn client(
        &self,
        dataplane: &Resource,
    ) -> impl Future<Output = Result<(Client, String), RequestError>> + Send + use<> {
        let target = self.target(dataplane);
        let store = Arc::clone(&self.store);
        let tls = Arc::clone(&self.tls);
        let is_remote = self.is_remote;
        let mesh = Arc::clone(&dataplane.key.mesh);
        let name = Arc::clone(&dataplane.key.name);
        async move {
            match target? {
                Target::Socket(path) => {
                    let client = socket_client(&path)?;
                    check_node(&client, &format!("{mesh}.{name}")).await?;
                    Ok((client, LOCALHOST.to_owned()))
                }
                Target::Network(address, port) => {
                    let found = LOOKUPS.resolve(&address).await.map_err(RequestError::Lookup)?;
                    let found: Vec<_> =
                        found.into_iter().filter(|ip| is_remote(*ip)).map(|ip| (ip, port).into()).collect();
                    let tls = tokio::task::spawn_blocking(move || client_tls(&*store, &tls)).await;
                    let host = proxy_host(&mesh, &name);
                    let client = network_client(tls??, &host, &found)?;
                    Ok((client, format!("https://{host}:{port}")))
                }
            }
        }
    }

    fn target(&self, dataplane: &Resource) -> Result<Target, RequestError> {
        let networking = dataplane.spec::<Dataplane>().and_then(|spec| spec.networking.as_ref());
        let networking = networking.ok_or(RequestError::NoAddress)?;
        let address = &networking.address;
        if is_localhost(address) {
            if let Some(path) = self.socket(dataplane) {
                return Ok(Target::Socket(path));
            }
            if !(self.is_remote)(IpAddr::from([127, 0, 0, 1])) {
                return Err(RequestError::NoSocket);
            }
        }
        let port = networking.admin.as_ref().map(|admin| admin.port).filter(|port| *port > 0);
        let port = port.and_then(|port| u16::try_from(port).ok()).unwrap_or(self.default_port);
        Ok(Target::Network(address.clone(), port))
    }

    /// The admin socket that the proxy reported when it connected.
    fn socket(&self, dataplane: &Resource) -> Option<PathBuf> {
        let key = Key::new(registry::DATAPLANE_INSIGHT, &dataplane.key.mesh, &dataplane.key.name);
        let state = self.store.snapshot();
        let metadata = state.get(&key)?.spec::<DataplaneInsight>()?.metadata.as_ref()?.parse();
        let path = PathBuf::from(metadata.get("dataplane.admin.socketPath")?.as_str()?);
        (path.is_absolute() && path.file_name()? == SOCKET_NAME).then_some(path)
    }
}

/// Address of an admin API.
#[derive(Debug, PartialEq, Eq)]
enum Target {
    Network(String, u16),
    /// A Unix socket on this machine.
    Socket(PathBuf),
}

impl EnvoyAdmin for DirectAdmin {
    fn ask(&self, dataplane: &Arc<Resource>, request: AdminRequest) -> AdminAnswer {
        let client = self.client(dataplane);
        let queue = self.queue.clone();
        let key = dataplane.key.to_string();
        let path = request.path();
        Box::pin(async move {
            let permit = tokio::time::timeout(TOTAL_TIMEOUT, queue.wait(&key)).await;
            let permit =
                permit.map_err(|_| EnvoyAdminError::Unreachable("it is busy with other requests".to_owned()))?;
            // Envoy continues a request whose client has disconnected, so the permit lasts until it has answered.
            run_detached(async move {
                let _permit = permit;
                let (client, url) = client.await?;
                get(&client, &format!("{url}{path}")).await
            })
            .await
        })
    }

    fn read_clock(&self, dataplane: &Resource) -> BoxFuture<'static, Option<Timestamp>> {
        let client = self.client(dataplane);
        Box::pin(async move {
            let (client, url) = client.await.ok()?;
            let response = client.get(format!("{url}/ready")).send().await.ok()?;
            let date = response.headers().get(reqwest::header::DATE)?;
            jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(date).ok()
        })
    }
}

/// Runs a request until it completes or times out, also if the caller does not wait for that.
async fn run_detached<T: Send + 'static>(
    asked: impl Future<Output = Result<T, RequestError>> + Send + 'static,
) -> Result<T, EnvoyAdminError> {
    let answer = tokio::spawn(async { tokio::time::timeout(TOTAL_TIMEOUT, asked).await }).await;
    let answer = answer.map_err(|error| EnvoyAdminError::Unreachable(error.to_string()))?;
    answer.unwrap_or(Err(RequestError::Timeout)).map_err(|error| EnvoyAdminError::Unreachable(error.to_string()))
}

/// The body of a successful response.
async fn get(client: &Client, url: &str) -> Result<Vec<u8>, RequestError> {
    let cause = |error: reqwest::Error| RequestError::Connect(ConnectFailure::from_error(&error));
    let mut response = client.get(url).send().await.map_err(cause)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(cause)? {
        if body.len() + chunk.len() > RESPONSE_MIB_MAX << 20 {
            return Err(RequestError::TooLarge);
        }
        body.extend_from_slice(&chunk);
    }
    if !response.status().is_success() {
        let body = format!("{:.200}", String::from_utf8_lossy(&body));
        return Err(RequestError::Status { status: response.status(), body });
    }
    Ok(body)
}

/// The part of Envoy's `/server_info` that identifies it.
#[derive(Deserialize)]
struct ServerInfo {
    node: Node,
}

#[derive(Deserialize)]
struct Node {
    id: String,
}

/// Checks that the Envoy behind a socket is the requested proxy. The path of the socket comes from the proxy,
/// which could name the socket of another one.
async fn check_node(client: &Client, node: &str) -> Result<(), RequestError> {
    let info = get(client, &format!("{LOCALHOST}/server_info")).await?;
    let info: ServerInfo = serde_json::from_slice(&info).map_err(RequestError::ServerInfo)?;
    if info.node.id == node { Ok(()) } else { Err(RequestError::OtherProxy) }
}

fn limit_time(builder: ClientBuilder) -> ClientBuilder {
    builder.connect_timeout(CONNECT_TIMEOUT).timeout(TOTAL_TIMEOUT)
}

fn socket_client(path: &Path) -> Result<Client, RequestError> {
    Ok(limit_time(http_client::connect_without_tls()).unix_socket(path).build()?)
}

/// A client that resolves `host` to these addresses only.
fn network_client(tls: ClientConfig, host: &str, addresses: &[SocketAddr]) -> Result<Client, RequestError> {
    if addresses.is_empty() {
        return Err(RequestError::LocalAddress);
    }
    Ok(limit_time(http_client::connect_directly(tls)).resolve_to_addrs(host, addresses).build()?)
}

/// TLS settings for the current CA. They are made again when the CA changes.
fn client_tls(store: &dyn Store, known: &Mutex<Option<(u64, ClientConfig)>>) -> Result<ClientConfig, RequestError> {
    let state = store.snapshot();
    let secret = state.get(&Key::global(registry::GLOBAL_SECRET, ENVOY_ADMIN_CA));
    let secret = secret.ok_or(RequestError::NoCa)?;
    let mut known = known.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((version, tls)) = &*known
        && *version == secret.meta.version
    {
        return Ok(tls.clone());
    }
    let made = make_tls(secret)?;
    *known = Some((secret.meta.version, made.clone()));
    Ok(made)
}

fn make_tls(secret: &Resource) -> Result<ClientConfig, RequestError> {
    let bundle = String::from_utf8(secret_data(secret).unwrap_or_default())?;
    let pair = CertificatePair::from_bundle(&bundle).ok_or(RequestError::EmptyCa)?;
    let authority = Authority::load(&pair)?;
    let own = issue_for_hosts(&authority, &[CLIENT.to_owned()], Purpose::Client, clock::now())?;
    let trust = Trust::Pem(pair.certificate_pem);
    Ok(client_config(&trust, Some((&own.certificate_pem, &own.key_pem)))?)
}
