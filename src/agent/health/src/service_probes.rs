//! Runs the probes of inbounds and roles when Envoy asks for them: see [`ProbeRequest`]. Envoy decides when and how often, and
//! reports the results to the control plane.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result, bail, ensure};
use axum::Router;
use axum::extract::{RawQuery, State};
use axum::routing::get;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use model::kinds::dataplane::{ProbeMethod, ProbeRequest};
use model::version::RELEASE;
use redirection::{RulesMonitor, RulesStatus};
use server::socket_table::list_listeners;

use crate::commands::{ProbeCommands, ProbeKey};
use crate::http_probe::HttpProbe;
use crate::probe_connection::Dialer;
use crate::probes::check_grpc;

/// The probes of one proxy.
pub struct ServiceProbes {
    commands: ProbeCommands,
    rules: Option<Arc<RulesMonitor>>,
    /// Whether connections to the address of this machine lead to Envoy instead of the application.
    is_redirected: bool,
    /// Why each probe has failed the last time; `None` if it has passed.
    results: Mutex<BTreeMap<ProbeKey, Option<String>>>,
}

/// Records a timeout if Envoy closes its connection before the probe has ended.
struct Attempt<'a> {
    probes: &'a ServiceProbes,
    request: &'a ProbeRequest,
    failure: Option<String>,
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        self.probes.record(self.request, self.failure.take());
    }
}

impl ServiceProbes {
    pub fn new(commands: ProbeCommands, rules: Option<Arc<RulesMonitor>>, is_redirected: bool) -> Self {
        Self { commands, rules, is_redirected, results: Mutex::default() }
    }

    /// The routes of [`ProbeRequest`].
    pub fn routes(self: Arc<Self>) -> Router {
        let check_rules = |holds: fn(&RulesStatus) -> bool| {
            get(async move |State(probes): State<Arc<Self>>| {
                to_status(probes.rules.as_ref().is_some_and(|it| holds(&it.read())))
            })
        };
        Router::new()
            .route(ProbeRequest::PATH, get(answer))
            .route(ProbeRequest::RULES_MISSING_PATH, check_rules(|status| status.problem.is_some()))
            .route(ProbeRequest::RULES_BYPASSED_PATH, check_rules(|status| !status.direct_clients.is_empty()))
            .route(ProbeRequest::RULES_REPAIRED_PATH, check_rules(RulesStatus::was_repaired_recently))
            .route(
                ProbeRequest::RULES_INSTALLED_PATH,
                check_rules(|status| status.problem.is_none() && !status.is_pending()),
            )
            .with_state(self)
    }

    /// Why the probe of an inbound has failed the last time.
    pub fn find_failure(&self) -> Option<String> {
        let results = self.results.lock().unwrap_or_else(PoisonError::into_inner);
        results.iter().filter(|((_, role), _)| role.is_none()).find_map(|(_, failure)| failure.clone())
    }

    /// Checks that the application listens, without a connection if the kernel lists its sockets.
    ///
    /// # Errors
    /// If it does not listen.
    pub async fn check_listening(&self, address: SocketAddr) -> Result<()> {
        let listeners = list_listeners().ok().filter(|_| machine::is_own_address(address.ip()));
        let Some(listeners) = listeners else {
            let connected = self.dialer(address).connect(address.port()).await;
            return connected.map(drop).with_context(|| format!("the application does not listen on {address}"));
        };
        if listeners.iter().any(|listener| listener.accepts(address)) {
            return Ok(());
        }
        match listeners.iter().find(|other| other.local.port() == address.port() && self.is_redirected) {
            Some(other) => bail!(
                "the application listens on {}, not on {address}; repeat `kuma-dp join`, or set serviceAddress",
                other.local
            ),
            None => bail!("the application does not listen on {address}"),
        }
    }

    fn dialer(&self, address: SocketAddr) -> Dialer {
        if self.is_redirected && !address.ip().is_loopback() {
            Dialer::new(address.ip())
        } else {
            Dialer::direct(address.ip())
        }
    }

    async fn run(&self, request: &ProbeRequest) -> Result<()> {
        let ProbeRequest { address, resource, .. } = request;
        let agent = HeaderValue::try_from(format!("kuma-dp/{RELEASE}"))?;
        let headers = HeaderMap::from_iter([(header::USER_AGENT, agent)]);
        match request.method {
            ProbeMethod::Listening => self.check_listening(*address).await,
            ProbeMethod::Exec => self.commands.run(&(request.inbound, request.role.clone())).await,
            ProbeMethod::Http => {
                let path = if resource.is_empty() { "/" } else { resource };
                let probe = HttpProbe { is_https: false, port: address.port(), path: path.to_owned(), headers };
                let response = probe.follow(&self.dialer(*address)).await;
                let status = response.with_context(|| format!("GET http://{address}{path} has failed"))?.status();
                ensure!(status.is_success(), "GET http://{address}{path} returns {status}");
                Ok(())
            }
            ProbeMethod::Grpc => {
                let check = async {
                    let stream = self.dialer(*address).connect(address.port()).await?;
                    check_grpc(stream, *address, resource, &headers).await
                };
                check.await.with_context(|| format!("the gRPC health check of {address} has failed"))
            }
        }
    }

    /// Logs changes. Local users can send any request, so the number of results is limited.
    fn record(&self, request: &ProbeRequest, failure: Option<String>) {
        const RESULTS_MAX: usize = 1024;
        let key = (request.inbound, request.role.clone());
        let mut results = self.results.lock().unwrap_or_else(PoisonError::into_inner);
        if results.len() >= RESULTS_MAX && !results.contains_key(&key) {
            return;
        }
        let had_passed = results.insert(key, failure.clone()).map(|previous| previous.is_none());
        drop(results);
        if had_passed == Some(failure.is_none()) {
            return;
        }
        let port = request.inbound;
        match (&request.role, failure) {
            (None, None) => tracing::info!(port, "the probe of the application passes"),
            (None, Some(why)) => tracing::warn!(port, "the probe of the application fails: {why}"),
            (Some(role), None) => tracing::info!(port, role, "the application has the role"),
            (Some(role), Some(why)) => tracing::info!(port, role, "the application does not have the role: {why}"),
        }
    }
}

async fn answer(State(probes): State<Arc<ServiceProbes>>, RawQuery(query): RawQuery) -> StatusCode {
    let Some(request) = query.as_deref().and_then(ProbeRequest::decode) else { return StatusCode::BAD_REQUEST };
    let failure = Some(format!("the probe of port {} gets no answer within its timeout", request.inbound));
    let mut attempt = Attempt { probes: &probes, request: &request, failure };
    attempt.failure = probes.run(&request).await.err().map(|error| model::printable(&format!("{error:#}")));
    // The watcher opens the port a moment after the application has started. A probe of another port can pass before that.
    let is_closed = probes.rules.as_ref().is_some_and(|rules| rules.is_closed(request.inbound));
    if is_closed
        && attempt.failure.is_none()
        && request.method != ProbeMethod::Listening
        && !has_listener(request.inbound)
    {
        attempt.failure = Some(format!("the application does not listen on port {}", request.inbound));
    }
    to_status(attempt.failure.is_none() && !is_closed)
}

fn has_listener(port: u32) -> bool {
    list_listeners().is_ok_and(|listeners| listeners.iter().any(|listener| u32::from(listener.local.port()) == port))
}

fn to_status(has_passed: bool) -> StatusCode {
    if has_passed { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::net::TcpListener;

    use super::*;

    fn request(method: ProbeMethod, address: SocketAddr, resource: &str) -> ProbeRequest {
        ProbeRequest { method, inbound: 80, role: None, address, resource: resource.to_owned() }
    }

    #[tokio::test]
    async fn the_default_probe_does_not_connect() {
        let probes = ServiceProbes::new(ProbeCommands::default(), None, false);
        let application = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let probe = request(ProbeMethod::Listening, application.local_addr().unwrap(), "");
        probes.run(&probe).await.unwrap();
        tokio::task::yield_now().await;
        assert!(application.accept().now_or_never().is_none());
        drop(application);
        assert!(probes.run(&probe).await.unwrap_err().to_string().contains("does not listen"));
    }

    #[tokio::test]
    async fn a_failed_probe_is_remembered_with_its_cause_until_it_passes() {
        let probes = Arc::new(ServiceProbes::new(ProbeCommands::default(), None, false));
        let application = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = application.local_addr().unwrap();
        tokio::spawn(async { axum::serve(application, Router::new().route("/up", get(async || "up"))).await });
        for (method, resource, failure) in [
            (ProbeMethod::Http, "/down", Some("returns 404")),
            (ProbeMethod::Grpc, "", Some("gRPC health check")),
            (ProbeMethod::Exec, "", Some("has no command")),
            (ProbeMethod::Http, "/up?a=b", None),
        ] {
            let query = request(method, address, resource).encode().split_once('?').map(|(_, query)| query.to_owned());
            assert_eq!(answer(State(Arc::clone(&probes)), RawQuery(query)).await, to_status(failure.is_none()));
            let found = probes.find_failure();
            assert_eq!(found.as_ref().map(|why| why.contains(failure.unwrap())), failure.map(|_| true), "{found:?}");
        }
    }
}
