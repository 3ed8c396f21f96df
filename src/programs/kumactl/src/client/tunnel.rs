//! Requests to a control plane in Kubernetes, through a port-forward to one of its Pods.
//!
//! Connecting needs `pods/portforward`. A user who may read the Secret with the admin token is an administrator, and others need
//! a token of their own. The credentials of the kubeconfig go to the API server only.

use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::{HeaderValue, Method, Request, Response, header};
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use kubernetes_client::{ApiError, Collection, PortForwarder, is_object_name};
use kubernetes_convert::objects::PodView;
use model::kinds::secret::ADMIN_USER_TOKEN;
use serde_json::Value;
use tokio::sync::OnceCell;
use tokio::time::Instant;

const SCHEME: &str = "kubernetes://";
/// The name of the container, and the HTTP port of the API, in the Helm chart.
const CONTAINER: &str = "control-plane";
const API_PORT: u16 = 5681;
/// Long enough for a Pod to be replaced. After that, a request fails with its last error.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(45);
/// A Pod on a node that lost power stays ready for a while. After this time the next Pod is tried.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Where a control plane runs. The configuration has it as `kubernetes://NAMESPACE/CONTEXT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClusterAddress {
    pub(crate) namespace: String,
    /// A context of the kubeconfig.
    pub(crate) context: String,
}

impl ClusterAddress {
    /// `None` for any other URL.
    pub(crate) fn parse(url: &str) -> Option<Self> {
        let (namespace, context) = url.strip_prefix(SCHEME)?.split_once('/')?;
        Some(Self { namespace: namespace.to_owned(), context: context.to_owned() })
    }
}

impl fmt::Display for ClusterAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}{}/{}", self.namespace, self.context)
    }
}

/// Why an attempt has no response.
enum Failure {
    /// The same would happen again.
    Final(anyhow::Error),
    /// No Pod took the request.
    NotSent(anyhow::Error),
    /// The request may have arrived.
    Interrupted(hyper::Error),
}

type Connection = SendRequest<Full<Bytes>>;

/// Connects at its first request, and again when its Pod is gone.
pub(super) struct Tunnel {
    address: ClusterAddress,
    forwarder: OnceCell<PortForwarder>,
    /// `None` for a user who may not read the admin token.
    authorization: OnceCell<Option<HeaderValue>>,
    idle: Mutex<Option<Connection>>,
}

impl fmt::Debug for Tunnel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Tunnel({})", self.address)
    }
}

impl Tunnel {
    pub(super) fn new(address: ClusterAddress) -> Result<Self> {
        ensure!(is_object_name(&address.namespace), "{:?} is not the name of a namespace", address.namespace);
        Ok(Self { address, forwarder: OnceCell::new(), authorization: OnceCell::new(), idle: Mutex::default() })
    }

    /// Sends a request; a `timeout` of zero means none. A write that may have arrived is not repeated.
    pub(super) async fn send(&self, request: Request<Bytes>, timeout: Duration) -> Result<Response<reqwest::Body>> {
        let forwarder = self.forwarder.get_or_try_init(|| PortForwarder::new(&self.address.context)).await;
        let forwarder = forwarder.map_err(|error| anyhow!("{error}"))?;
        let is_write = request.method() != Method::GET;
        let unanswered = |why: &dyn fmt::Display| {
            super::unanswered(&format!("no response from the control plane at {}: {why}", self.address), is_write)
        };
        let timeout = if timeout.is_zero() { Duration::MAX } else { timeout };
        let started = Instant::now();
        let mut is_first = true;
        loop {
            let attempt =
                tokio::time::timeout(timeout.saturating_sub(started.elapsed()), self.attempt(forwarder, &request));
            let error = match attempt.await.map_err(|_| unanswered(&"timeout (--api-timeout)"))? {
                Ok(response) => return Ok(response),
                Err(Failure::Final(error)) => return Err(error),
                Err(Failure::Interrupted(error)) if is_write => return Err(unanswered(&error)),
                Err(Failure::Interrupted(error)) => unanswered(&error),
                Err(Failure::NotSent(error)) => error,
            };
            if started.elapsed() + RETRY_PAUSE >= REPLACEMENT_TIMEOUT.min(timeout) {
                return Err(error);
            }
            if std::mem::take(&mut is_first) {
                eprintln!("Retrying: {error:#}");
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn attempt(
        &self,
        forwarder: &PortForwarder,
        request: &Request<Bytes>,
    ) -> Result<Response<reqwest::Body>, Failure> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(connection) = &mut idle
            && connection.ready().await.is_err()
        {
            idle = None;
        }
        let mut connection = match idle {
            Some(connection) => connection,
            None => self.connect(forwarder).await?,
        };
        let mut request = request.clone().map(Full::new);
        // The request arrives from localhost. As a forwarded one it gets no rights for that, even with `localhostIsAdmin`.
        request.headers_mut().insert(header::HOST, HeaderValue::from_static("localhost"));
        request.headers_mut().insert("x-forwarded-for", HeaderValue::from_static("unknown"));
        let authorization = self.authorization.get_or_try_init(|| self.admin_authorization(forwarder)).await;
        if let Some(value) = authorization.map_err(Failure::Final)? {
            request.headers_mut().entry(header::AUTHORIZATION).or_insert(value.clone());
        }
        let (head, body) = connection.send_request(request).await.map_err(Failure::Interrupted)?.into_parts();
        if super::events::is_event_stream(&head.headers) {
            return Ok(Response::from_parts(head, reqwest::Body::wrap(body)));
        }
        let body = body.collect().await.map_err(Failure::Interrupted)?.to_bytes();
        *self.idle.lock().unwrap_or_else(PoisonError::into_inner) = Some(connection);
        Ok(Response::from_parts(head, body.into()))
    }

    async fn connect(&self, forwarder: &PortForwarder) -> Result<Connection, Failure> {
        let namespace = &self.address.namespace;
        let pods =
            forwarder.api().list::<PodView>(&Collection::new(format!("/api/v1/namespaces/{namespace}/pods"))).await;
        let mut pods = pods.map_err(|error| Failure::Final(self.explain(&error)))?.items;
        pods.retain(|pod| pod.container(CONTAINER).is_some());
        // After a first connection the namespace is known to be right, and the Pod is being replaced.
        if pods.is_empty() && !self.authorization.initialized() {
            let context = &self.address.context;
            return Err(Failure::Final(anyhow!(
                "the namespace {namespace} of the context {context} has no control plane Pod. See \
                 `kubectl -n {namespace} get deployments`, or choose another with \
                 `kumactl connect --context CONTEXT --namespace NAMESPACE`"
            )));
        }
        let mut failure = anyhow!("no control plane Pod is ready; see `kubectl -n {namespace} get pods`");
        for name in pods.iter().filter(|pod| pod.is_ready() && pod.is_reported_ready()).map(|pod| &pod.metadata.name) {
            let opened = tokio::time::timeout(OPEN_TIMEOUT, forwarder.open(namespace, name, API_PORT)).await;
            match opened.unwrap_or_else(|_| Err(ApiError::NoAnswer("timeout".to_owned()))) {
                Ok(stream) => {
                    let (connection, driver) = handshake(TokioIo::new(stream)).await.map_err(Failure::Interrupted)?;
                    // It ends when `connection` is dropped, and requests return its errors.
                    tokio::spawn(driver);
                    return Ok(connection);
                }
                Err(error) if is_forbidden(&error) => return Err(Failure::Final(self.explain(&error))),
                Err(error) => failure = anyhow!("could not connect to the Pod {name}: {error}"),
            }
        }
        Err(Failure::NotSent(failure))
    }

    async fn admin_authorization(&self, forwarder: &PortForwarder) -> Result<Option<HeaderValue>> {
        let path = format!("/api/v1/namespaces/{}/secrets/{ADMIN_USER_TOKEN}", self.address.namespace);
        let secret: Value = match forwarder.api().get(&path).await {
            Err(error) if is_forbidden(&error) || error.is_not_found() => return Ok(None),
            secret => secret.with_context(|| format!("could not read the Secret {ADMIN_USER_TOKEN}"))?,
        };
        let token = secret["data"]["value"].as_str().and_then(|value| BASE64_STANDARD.decode(value).ok());
        let value = token.and_then(|token| HeaderValue::try_from([&b"Bearer "[..], token.trim_ascii()].concat()).ok());
        value.map(Some).with_context(|| format!("the Secret {ADMIN_USER_TOKEN} has no token in its key `value`"))
    }

    fn explain(&self, error: &ApiError) -> anyhow::Error {
        let ClusterAddress { namespace, context } = &self.address;
        if !is_forbidden(error) {
            return anyhow!("Kubernetes context {context}: {error}");
        }
        anyhow!(
            "{error}. kumactl needs a Role in {namespace}: `list` on pods, `get` and `create` on \
             pods/portforward. Without it, use `kubectl get` and `kubectl describe` for your own resources"
        )
    }
}

fn is_forbidden(error: &ApiError) -> bool {
    error.status().is_some_and(|status| status.code == 403)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_keeps_any_name_of_a_context() {
        for context in ["admin@prod", "arn:aws:eks:eu-west-1:1:cluster/prod", "a b,c"] {
            let address = ClusterAddress { namespace: "mesh".to_owned(), context: context.to_owned() };
            assert_eq!(ClusterAddress::parse(&address.to_string()), Some(address));
        }
        assert_eq!(ClusterAddress::parse("https://kubernetes/a"), None);
    }
}
