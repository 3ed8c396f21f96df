//! `POST /bootstrap`: the configuration that `kuma-dp` needs to start Envoy.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use actors::{AdmissionError, ControlPlane, ProxyId};
use axum::body::Bytes;
use axum::extract::{Extension, State};
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::document::Submission;
use model::kinds::dataplane::{Dataplane, registering_token};
use model::kinds::references::without_private_keys;
use model::labels::WORKLOAD;
use model::registry::{DATAPLANE, MESH};
use model::{Document, Key, Resource, Violations};
use serde_json::json;
use server::limits::{Client, LogLimit, Lookups, short_reason};
use server::tls_files::ServedCertificate;
use store::{State as Snapshot, Store};
use xds::bootstrap::{BootstrapDataplane, BootstrapParams, BootstrapRequest, generate};

use super::server_name::{ServerNames, lacks_authority};

/// Timeout for resolving the name of the control plane.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum size of an inline Dataplane, in bytes: enough for some thousand outbounds. It is read before the
/// client has authenticated.
const DATAPLANE_LEN_MAX: usize = 256 << 10;

/// Limits the threads that resolve the name of the control plane.
static LOOKUPS: Lookups = Lookups::at_most(32);

static REFUSALS: LogLimit = LogLimit::for_refusals();

/// Answers bootstrap requests.
pub(crate) struct BootstrapService {
    pub(crate) store: Arc<dyn Store>,
    /// Checks the tokens.
    pub(crate) proxies: ControlPlane,
    /// The certificate of the dataplane server.
    pub(crate) certificate: Arc<ServedCertificate>,
    /// Parameters from the settings. Host, CA and address family are set for each request. If the host is
    /// empty, the host of the request is used.
    pub(crate) params: BootstrapParams,
    /// Whether the zone runs on Kubernetes.
    pub(crate) kubernetes: bool,
    /// Whether proxies must have a token.
    pub(crate) token_required: bool,
    /// Whether inline Dataplanes may have any labels.
    pub(crate) trust_inline_dataplanes: bool,
}

/// Why a request is refused.
#[derive(Debug, thiserror::Error)]
enum BootstrapError {
    #[error("the request is not a valid bootstrap request: {0}")]
    Malformed(serde_json::Error),
    #[error(
        "Dataplane Token is required. Create one with `kumactl generate dataplane-token --valid-for \
         DURATION > FILE`, and start kuma-dp with --dataplane-token-file=FILE"
    )]
    NoToken,
    #[error("{0}")]
    Token(AdmissionError),
    #[error("{0}")]
    WrongHost(String),
    #[error("unknown proxy type {0:?}")]
    ProxyType(String),
    #[error("the Dataplane cannot be read: {0}")]
    UnreadableDataplane(String),
    #[error("{0}")]
    Invalid(Violations),
    #[error("there is no such Dataplane or mesh")]
    NotFound,
    #[error(
        "the certificate with which the proxy verifies the control plane is not a certificate \
         authority (its basic constraint 'CA' is 'false').\nPass the CA that signed the control \
         plane's certificate with `kuma-dp run --ca-cert-file=FILE` or KUMA_CONTROL_PLANE_CA_CERT_FILE"
    )]
    NoAuthority,
}

impl IntoResponse for BootstrapError {
    /// An empty body tells `kuma-dp` that the Dataplane is missing and that the port is right.
    fn into_response(self) -> Response {
        let text = self.to_string();
        match self {
            Self::NoToken | Self::Invalid(_) => (StatusCode::UNPROCESSABLE_ENTITY, text).into_response(),
            Self::Malformed(_) => (StatusCode::BAD_REQUEST, model::shortened(text)).into_response(),
            Self::WrongHost(_) | Self::NoAuthority => (StatusCode::BAD_REQUEST, text).into_response(),
            // Every `kuma-dp` exits after a 4xx. This refusal ends when the token file is renewed, when this replica
            // catches up, or when the Dataplane of a previous Pod is gone.
            Self::Token(_) => (StatusCode::SERVICE_UNAVAILABLE, short_reason(&text)).into_response(),
            Self::NotFound => StatusCode::NOT_FOUND.into_response(),
            Self::ProxyType(_) | Self::UnreadableDataplane(_) => {
                (StatusCode::INTERNAL_SERVER_ERROR, model::shortened(text)).into_response()
            }
        }
    }
}

pub(super) async fn answer(
    State(service): State<Arc<BootstrapService>>,
    client: Option<Extension<Client>>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let host = uri.authority().map_or_else(|| text(header::HOST).to_owned(), ToString::to_string);
    match service.bootstrap(&client.unwrap_or_default(), host_without_port(&host), body).await {
        Ok(made) if text(header::ACCEPT) == "application/json" => server::http::Json(json!({
            "bootstrap": STANDARD.encode(&made.yaml),
            "kumaSidecarConfiguration": {"networking": {"address": made.address}, "metrics": {"aggregate": null}},
        }))
        .into_response(),
        Ok(made) => ([(header::CONTENT_TYPE, "text/x-yaml")], made.yaml).into_response(),
        Err(refusal) => {
            if REFUSALS.allows() {
                tracing::info!(%refusal, "rejected the bootstrap request of a proxy");
            }
            refusal.into_response()
        }
    }
}

struct Made {
    yaml: String,
    address: String,
}

/// The Dataplane that a bootstrap is for.
struct Subject {
    dataplane: Dataplane,
    workload: Option<String>,
    /// Its text, if the proxy sent one.
    text: Option<String>,
}

impl BootstrapService {
    async fn bootstrap(&self, client: &Client, host: &str, body: Bytes) -> Result<Made, BootstrapError> {
        let xds_host = match self.params.xds_host.as_str() {
            "" => self.check_host(host).map(|()| host),
            configured => Ok(configured),
        };
        // The waits come first, because a parsed request needs many times the memory of its text.
        let xds_host_is_ipv4_only = match xds_host {
            Ok(host) => is_ipv4_only(host).await,
            Err(_) => false,
        };
        self.authenticate(client, &body).await?;
        let request = parse(&body)?;
        // A machine reaches a cluster at any address, and verifies the name of its Service. Anybody can choose that address, so
        // it was not resolved above.
        let is_machine_in_cluster = self.kubernetes && !model::crd::has_namespace(&request.name);
        let xds_host = if is_machine_in_cluster { host } else { xds_host? };
        if !["", "dataplane"].contains(&request.proxy_type.as_str()) {
            return Err(BootstrapError::ProxyType(request.proxy_type.clone()));
        }
        let state = self.store.snapshot();
        let subject = if request.dataplane_resource.is_empty() {
            stored(&state, &request)?
        } else {
            brought_along(&state, &request, self.trust_inline_dataplanes)?
        };
        if state.get(&Key::global(MESH, &request.mesh)).is_none() {
            return Err(BootstrapError::NotFound);
        }
        // The configuration dump of the proxy shows this to everybody.
        let ca_pem = if request.ca_cert.is_empty() {
            Some(self.certificate.pem())
        } else {
            without_private_keys(&request.ca_cert)
        };
        let ca_pem = ca_pem.filter(|pem| !lacks_authority(pem)).ok_or(BootstrapError::NoAuthority)?;
        let mut params =
            BootstrapParams { xds_host: xds_host.to_owned(), xds_host_is_ipv4_only, ca_pem, ..self.params.clone() };
        if is_machine_in_cluster {
            // The chart turns this on for Pods.
            params.admin_unix_socket = false;
        } else if self.kubernetes {
            // Kubernetes probes its Pods.
            params.hds_enabled = false;
        }
        let proxy = BootstrapDataplane {
            dataplane: &subject.dataplane,
            workload: subject.workload.as_deref(),
            resource: subject.text.as_deref(),
        };
        let yaml = model::yaml::to_string(&generate(&request, &proxy, &params));
        Ok(Made { yaml, address: subject.dataplane.address().to_owned() })
    }

    /// Checks the token of a request for a stored Dataplane. The bootstrap for an inline one has only what the client
    /// has sent, so its token is left to the xDS stream.
    async fn authenticate(&self, client: &Client, body: &[u8]) -> Result<(), BootstrapError> {
        let (id, token) = {
            let request = parse(body)?;
            tracing::Span::current().record("mesh", &*request.mesh).record("dataplane", &*request.name);
            if self.token_required && request.dataplane_token.is_empty() && request.dataplane_token_path.is_empty() {
                return Err(BootstrapError::NoToken);
            }
            if !request.dataplane_resource.is_empty() {
                return Ok(());
            }
            (ProxyId { mesh: request.mesh.into(), name: request.name.into() }, request.dataplane_token)
        };
        self.proxies.authenticate_name(client, token, &id).await.map_err(BootstrapError::Token)
    }

    fn check_host(&self, host: &str) -> Result<(), BootstrapError> {
        let names = ServerNames::from_pem(&self.certificate.pem());
        if names.hold_for(host) {
            return Ok(());
        }
        if identity::x509::ServerCa::is_of_a_group(&self.certificate.pem()) {
            return Err(BootstrapError::WrongHost(format!(
                "the certificate of the control plane is valid for {}, not for {host:?}. Use one of these in --cp-address, or \
                 run `kumactl raft names --add {host}`",
                names.listed()
            )));
        }
        Err(BootstrapError::WrongHost(format!(
            "A data plane proxy is trying to connect to the control plane using \"{host}\" address, but the \
             certificate in the control plane has the following SANs {}. Either change the --cp-address in kuma-dp \
             to one of those or execute the following steps:\n1) Generate a new certificate with the address you \
             are trying to use. It is recommended to use trusted Certificate Authority, but you can also generate \
             self-signed certificates using 'kumactl generate tls-certificate --type=server --hostname={host}'\n\
             2) Set KUMA_GENERAL_TLS_CERT_FILE and KUMA_GENERAL_TLS_KEY_FILE or the equivalent in Kuma CP config \
             file to the new certificate.\n3) Restart the control plane to read the new certificate and start \
             kuma-dp.",
            names.listed()
        )))
    }
}

fn parse(body: &[u8]) -> Result<BootstrapRequest, BootstrapError> {
    serde_json::from_slice(body).map_err(BootstrapError::Malformed)
}

fn stored(state: &Snapshot, request: &BootstrapRequest) -> Result<Subject, BootstrapError> {
    // One that a proxy has registered may be that of another proxy, and Envoy would keep its admin port until it restarts.
    let resource = state.get(&Key::new(DATAPLANE, &request.mesh, &request.name));
    let resource = resource.filter(|stored| registering_token(stored).is_none()).ok_or(BootstrapError::NotFound)?;
    Ok(Subject {
        dataplane: dataplane_of(resource)?,
        workload: resource.label(WORKLOAD).map(str::to_owned),
        text: None,
    })
}

fn dataplane_of(resource: &Resource) -> Result<Dataplane, BootstrapError> {
    let typed = resource.spec::<Dataplane>().cloned();
    typed.ok_or_else(|| BootstrapError::UnreadableDataplane("the stored spec is of another type".to_owned()))
}

fn check_length(dataplane: &str) -> Result<(), BootstrapError> {
    let mut violations = Violations::new();
    if dataplane.len() > DATAPLANE_LEN_MAX {
        violations.add("dataplaneResource", format!("must not be longer than {DATAPLANE_LEN_MAX} bytes"));
    }
    violations.into_result().map_err(BootstrapError::Invalid)
}

fn brought_along(state: &Snapshot, request: &BootstrapRequest, is_trusted: bool) -> Result<Subject, BootstrapError> {
    check_length(&request.dataplane_resource)?;
    let unreadable = |e: &dyn std::fmt::Display| BootstrapError::UnreadableDataplane(e.to_string());
    let document = model::yaml::read(&request.dataplane_resource).map_err(|e| unreadable(&e))?;
    if document.get("type").and_then(|kind| kind.as_str()) != Some(DATAPLANE.name) {
        return Err(unreadable(&"it is not of type Dataplane"));
    }
    let text = document.to_string();
    // Aliases of YAML make it longer.
    check_length(&text)?;
    let submission = Submission::read(DATAPLANE, document).map_err(|e| match e {
        model::DecodeError::Invalid(violations) => BootstrapError::Invalid(violations),
        model::DecodeError::Malformed(cause) => unreadable(&cause),
    })?;
    let mesh = if submission.mesh.is_empty() { request.mesh.clone() } else { submission.mesh.clone() };
    let seen = Document { mesh: &mesh, name: &request.name, labels: &submission.labels, spec: &submission.spec };
    let mut violations = (DATAPLANE.codec.validate)(&seen);
    // Registration checks this too, but only an error of this request makes kuma-dp exit.
    if !is_trusted {
        violations.append(model::labels::check_known(&submission.labels));
    }
    let dataplane =
        submission.spec.get::<Dataplane>().cloned().ok_or_else(|| unreadable(&"its spec is of another type"))?;
    let redirected = request.dataplane_config.as_ref().is_some_and(|config| config.enabled(dataplane.address()));
    if redirected && !dataplane.outbounds().is_empty() {
        violations
            .add("outbound", "must be empty with transparent proxying: remove networking.outbound from the Dataplane");
    }
    if state.get(&Key::global(MESH, &mesh)).is_none() {
        violations.add("mesh", format!("mesh \"{mesh}\" does not exist"));
    }
    violations.into_result().map_err(BootstrapError::Invalid)?;
    Ok(Subject { dataplane, workload: submission.labels.get(WORKLOAD).cloned(), text: Some(text) })
}

/// The host of `host[:port]`.
fn host_without_port(host: &str) -> &str {
    if let Some(rest) = host.strip_prefix('[') {
        return rest.split_once(']').map_or(host, |(literal, _)| literal);
    }
    match host.rsplit_once(':') {
        Some((name, _)) if !name.contains(':') => name,
        _ => host,
    }
}

/// Whether the name is known to have no IPv6 address. Otherwise Envoy would wait for an AAAA answer.
async fn is_ipv4_only(host: &str) -> bool {
    if host == "localhost" || host.parse::<IpAddr>().is_ok() {
        return false;
    }
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, LOOKUPS.resolve(host)).await;
    matches!(found, Ok(Ok(addresses)) if !addresses.is_empty() && addresses.iter().all(IpAddr::is_ipv4))
}

#[cfg(test)]
mod tests;
