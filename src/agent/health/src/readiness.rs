//! The readiness reporter: one path over HTTP that says whether this proxy can take traffic.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ::server::http::Connection;
use anyhow::{Context, Result};
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, Response, StatusCode};
use axum::middleware::{self, Next};
use axum::response::IntoResponse;
use axum::routing::any;
use axum::{Extension, Router};
use background::scale_pause;
use envoy_process::{AdminAddress, AdminClient};
use generation::{Generation, Phase};
use logging::SystemdState;
use machine::is_ipv6;
use redirection::RulesMonitor;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::envoy_state::{EnvoyState, ReadyAnswer};
use crate::server;

/// How long a missing DNS configuration holds readiness back after Envoy has become ready.
const DNS_GATE_MAX: Duration = Duration::from_secs(15);

/// The message of a proxy in [`ServiceWait::Overdue`].
pub const NOT_IN_SERVICE: &str =
    "gets no calls: the control plane has not put the instance into service; see `kumactl check`";

/// Marks a response of `/in-service` whose cause the proxy cannot remove by waiting: a failed probe, or maintenance.
pub const LASTING_CAUSE_HEADER: &str = "x-kuma-lasting-cause";

/// How a starting proxy waits for the control plane to put its instance into service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceWait {
    /// The proxy is not ready yet.
    Pending,
    /// The proxy is ready, because its application may wait for that to make calls, but says that it gets none.
    Overdue,
    /// The instance is in service, or there is nothing to wait for.
    Over,
}

/// The state that readiness depends on; shared with the parts that change it.
#[derive(Debug)]
pub struct Readiness {
    /// The start, or when Envoy was last found not to be ready.
    waiting_since: watch::Sender<Instant>,
    pub terminating: CancellationToken,
    /// True until the first DNS configuration arrived, when there is a DNS server.
    waits_for_dns: AtomicBool,
    service_wait: watch::Sender<ServiceWait>,
    /// Set when Envoy's admin interface is on a Unix socket and can be asked.
    envoy: Option<EnvoyState>,
    /// Why Envoy has no stream to the control plane.
    outage: watch::Sender<Option<String>>,
    /// Says that the configuration is from the cache.
    cached: watch::Sender<Option<String>>,
    /// Says which listener or filter Envoy has rejected, while it fails calls because of that.
    rejection: watch::Sender<Option<String>>,
    /// Set on a joined machine with transparent proxying.
    rules: Option<Arc<RulesMonitor>>,
}

impl Readiness {
    /// Nothing is terminating, DNS is awaited if it is enabled.
    ///
    /// # Errors
    /// When no client for Envoy can be made.
    pub fn new(dns_enabled: bool, admin: Option<&AdminAddress>) -> Result<Self> {
        let envoy = match admin {
            Some(socket @ AdminAddress::Socket(_)) => Some(EnvoyState::new(socket)?),
            Some(AdminAddress::Tcp { .. }) | None => None,
        };
        Ok(Self {
            waiting_since: watch::Sender::new(Instant::now()),
            terminating: CancellationToken::new(),
            waits_for_dns: AtomicBool::new(dns_enabled),
            service_wait: watch::Sender::new(ServiceWait::Over),
            envoy,
            outage: watch::Sender::default(),
            cached: watch::Sender::default(),
            rejection: watch::Sender::default(),
            rules: None,
        })
    }

    /// Envoy runs as this process.
    pub fn envoy_started(&self, process_id: Option<u32>) {
        if let Some((envoy, id)) = self.envoy.as_ref().zip(process_id) {
            envoy.process_id.get_or_init(|| id);
        }
    }

    /// Returns when Envoy is frozen. It then reports nothing, so its instance would stay in service.
    pub async fn wait_until_frozen(&self) {
        match &self.envoy {
            Some(envoy) => envoy.wait_until_frozen().await,
            None => std::future::pending().await,
        }
    }

    /// Returns when Envoy's workers use what its main thread has acknowledged so far.
    pub async fn wait_for_workers(&self) {
        if let Some(envoy) = &self.envoy {
            envoy.wait_for_workers().await;
        }
    }

    /// Whether Envoy is known not to serve traffic.
    pub async fn is_envoy_waiting(&self) -> bool {
        let Some(envoy) = &self.envoy else { return false };
        !envoy.ask().await.is_some_and(|(status, _)| status.is_success())
    }

    /// From now on the proxy is not ready any more.
    pub fn terminate(&self) {
        self.terminating.cancel();
    }

    /// The DNS server has its configuration.
    pub fn dns_configured(&self) {
        self.waits_for_dns.store(false, Ordering::Release);
    }

    pub fn set_service_wait(&self, wait: ServiceWait) {
        self.service_wait.send_replace(wait);
    }

    fn is_service_overdue(&self) -> bool {
        *self.service_wait.borrow() == ServiceWait::Overdue
    }

    /// Sets why the proxy gets no changes. Its status stays, because its traffic still works.
    pub fn set_outage(&self, why: Option<String>) {
        self.outage.send_replace(why);
    }

    /// The proxy is not ready while Envoy has no working version of a listener or filter that it needs.
    pub fn set_rejection(&self, name: Option<&str>) {
        let describe =
            |name| format!("Envoy has rejected {name}, and has no previous version of it; see `kumactl check`");
        self.rejection.send_replace(name.map(describe));
    }

    /// A fault that keeps the proxy from being ready, whatever Envoy says.
    fn find_blocker(&self) -> Option<String> {
        let rejection = self.rejection.borrow().clone();
        rejection.or_else(|| self.rules.as_ref()?.explain_unready())
    }

    /// Sets the iptables rules that the proxy needs.
    #[must_use]
    pub fn with_rules(self, rules: Option<Arc<RulesMonitor>>) -> Self {
        Self { rules, ..self }
    }

    pub async fn is_ready(&self) -> bool {
        self.state().await.0.is_success()
    }

    /// Sets the notice that the proxy runs from its cache; `None` when a control plane serves it.
    pub fn set_cached(&self, notice: Option<String>) {
        metrics::gauge!("config_from_cache").set(u8::from(notice.is_some()));
        self.cached.send_replace(notice);
    }

    fn describe_outage(&self) -> Option<String> {
        let parts = [&self.cached, &self.outage].map(|part| part.borrow().clone());
        parts.into_iter().flatten().reduce(|cached, why| format!("{cached}: {why}"))
    }

    /// Keeps the status in systemd current until the proxy terminates.
    pub async fn report_to_systemd(&self, admin: Option<&AdminClient>) {
        let generation = Generation::current();
        let start = Instant::now();
        while SystemdState::is_watched() || generation.phase() == Phase::Starting {
            let mut is_ready = self.is_ready().await;
            // `state` asks Envoy only on a Unix socket.
            if let (None, Some(admin)) = (&self.envoy, admin) {
                is_ready &= admin.get("/ready").await.is_ok_and(|answer| answer.status().is_success());
            }
            if self.terminating.is_cancelled() {
                return;
            }
            let outage = self.describe_outage();
            let (state, text) = match (is_ready, outage) {
                (true, None) if self.is_service_overdue() => {
                    (SystemdState::Ready, format!("Degraded: {NOT_IN_SERVICE}"))
                }
                (true, None) => (SystemdState::Ready, "Ready".to_owned()),
                (true, Some(why)) => (SystemdState::Ready, format!("Degraded: gets no configuration changes: {why}")),
                (false, None) => {
                    let waiting = || "Waiting for Envoy and its configuration".to_owned();
                    (SystemdState::Waiting, self.find_blocker().unwrap_or_else(waiting))
                }
                (false, Some(why)) => (SystemdState::Waiting, format!("Waiting for the control plane: {why}")),
            };
            generation.report_status(state, text);
            let interval = state.check_interval();
            tokio::time::sleep(if is_ready { interval } else { scale_pause(start, interval) }).await;
        }
    }

    /// The state, and in a second line why the proxy gets no changes or no calls.
    async fn answer(&self) -> Response<Body> {
        let (status, state) = self.state().await;
        match self.describe_outage().or_else(|| self.is_service_overdue().then(|| NOT_IN_SERVICE.to_owned())) {
            Some(why) => respond(status, format!("{}\n{why}\n", state.trim_end())),
            None => respond(status, state),
        }
    }

    async fn state(&self) -> ReadyAnswer {
        let not_ready = |why: &str| (StatusCode::SERVICE_UNAVAILABLE, why.to_owned());
        if self.terminating.is_cancelled() {
            return not_ready("TERMINATING");
        }
        if let Some(why) = self.find_blocker() {
            return not_ready(&format!("NOT_READY\n{why}\n"));
        }
        let answer = match &self.envoy {
            Some(envoy) => envoy.ask().await.unwrap_or_else(|| not_ready("envoy not ready")),
            None => (StatusCode::OK, "READY".to_owned()),
        };
        if !answer.0.is_success() {
            self.waiting_since.send_replace(Instant::now());
        } else if *self.service_wait.borrow() == ServiceWait::Pending {
            return not_ready("NOT_IN_SERVICE");
        } else if self.waits_for_dns.load(Ordering::Acquire) {
            if self.waiting_since.borrow().elapsed() < DNS_GATE_MAX {
                return not_ready("NOT_READY");
            }
            tracing::warn!(waited = ?DNS_GATE_MAX, "no DNS configuration was received in time, continuing without it");
            self.dns_configured();
        }
        answer
    }
}

fn respond(status: StatusCode, text: String) -> Response<Body> {
    let mut response = Response::new(Body::from(text));
    *response.status_mut() = status;
    for (name, value) in
        [("content-type", "text/plain"), ("cache-control", "no-cache, max-age=0"), ("x-powered-by", "kuma-dp")]
    {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Where the reporter listens: beside a TCP admin interface, on all addresses in Kubernetes, else on
/// loopback; the family is that of the dataplane's address.
pub fn bind_address(
    admin: Option<&AdminAddress>,
    in_kubernetes: bool,
    dataplane_address: &str,
    port: u16,
) -> SocketAddr {
    let v6 = is_ipv6(dataplane_address);
    let ip = match (admin, in_kubernetes, v6) {
        (Some(AdminAddress::Tcp { address, .. }), _, _) => address.parse().unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        (_, true, true) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        (_, true, false) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        (_, false, true) => IpAddr::V6(Ipv6Addr::LOCALHOST),
        (_, false, false) => IpAddr::V4(Ipv4Addr::LOCALHOST),
    };
    SocketAddr::new(ip, port)
}

/// Serves `/ready` until `stop`, and the `other` routes to clients on loopback.
///
/// # Errors
/// When the port cannot be bound.
pub async fn serve(
    readiness: Arc<Readiness>,
    other: Router,
    address: SocketAddr,
    stop: CancellationToken,
) -> Result<()> {
    let server = server::bind("readiness", address).with_context(|| {
        format!("could not listen on {address} for readiness (KUMA_READINESS_PORT); is the port taken?")
    })?;
    let app = Router::new()
        .route("/ready", any(|State(readiness): State<Arc<Readiness>>| async move { readiness.answer().await }))
        .with_state(readiness)
        .merge(other.layer(middleware::from_fn(require_loopback)));
    server::serve(server, app, stop).await
}

/// The other routes send requests and run commands for their client.
async fn require_loopback(
    Extension(connection): Extension<Connection>,
    request: Request,
    next: Next,
) -> Response<Body> {
    if connection.peer.ip().to_canonical().is_loopback() {
        next.run(request).await
    } else {
        StatusCode::NOT_FOUND.into_response()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn text(readiness: &Readiness) -> (u16, String) {
        let response = readiness.answer().await;
        let status = response.status().as_u16();
        let body = axum::body::to_bytes(response.into_body(), 1000).await.unwrap();
        (status, String::from_utf8(body.to_vec()).unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn dns_holds_readiness_back_for_a_while_only() {
        let readiness = Readiness::new(true, None).unwrap();
        assert_eq!(text(&readiness).await, (503, "NOT_READY".to_owned()));
        tokio::time::advance(DNS_GATE_MAX).await;
        assert_eq!(text(&readiness).await, (200, "READY".to_owned()));
        readiness.terminate();
        assert_eq!(text(&readiness).await, (503, "TERMINATING".to_owned()));
    }

    #[tokio::test]
    async fn a_dns_configuration_opens_the_gate() {
        let readiness = Readiness::new(true, None).unwrap();
        readiness.dns_configured();
        assert_eq!(text(&readiness).await, (200, "READY".to_owned()));
    }

    #[tokio::test]
    async fn an_instance_that_is_not_in_service_says_so() {
        let readiness = Readiness::new(false, None).unwrap();
        for (wait, status, body) in [
            (ServiceWait::Pending, 503, "NOT_IN_SERVICE"),
            (ServiceWait::Overdue, 200, &format!("READY\n{NOT_IN_SERVICE}\n")),
            (ServiceWait::Over, 200, "READY"),
        ] {
            readiness.set_service_wait(wait);
            assert_eq!(text(&readiness).await, (status, body.to_owned()));
        }
    }

    #[tokio::test]
    async fn an_envoy_that_does_not_answer_is_not_ready() {
        let socket = AdminAddress::Socket("/nowhere/admin.sock".to_owned());
        let readiness = Readiness::new(false, Some(&socket)).unwrap();
        assert_eq!(text(&readiness).await, (503, "envoy not ready".to_owned()));
    }

    #[test]
    fn the_address_follows_admin_kubernetes_and_family() {
        let tcp = AdminAddress::Tcp { address: "127.0.0.2".to_owned(), port: 1 };
        assert_eq!(bind_address(Some(&tcp), true, "10.0.0.1", 9902).to_string(), "127.0.0.2:9902");
        assert_eq!(bind_address(None, true, "10.0.0.1", 9902).to_string(), "0.0.0.0:9902");
        assert_eq!(bind_address(None, false, "fd00::1", 9902).to_string(), "[::1]:9902");
        assert_eq!(bind_address(None, false, "web.local", 9902).to_string(), "127.0.0.1:9902");
    }
}
