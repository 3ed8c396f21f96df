//! Answers other replicas, and keeps this one in the catalog while it does.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::routing::post;
use server::http::{HttpServer, HttpServerSettings, read_body};
use settings::keys;
use status::{StatusComponents, StatusService};
use store::Txn;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::catalog::{self, MissedHeartbeats};
use super::client::{self, CatalogPeers, Membership};
use super::tls;
use crate::readiness::Part;
use crate::server::bind::{PROGRAMS, PROGRAMS_DRAIN_TIMEOUT};
use crate::server::certificates::own_hosts;
use crate::server::client_limits::Server;
use crate::server::context::ServerContext;
use crate::settings::Settings;

/// Maximum size of a question, in bytes.
const QUESTION_LEN_MAX: usize = 1 << 20;
const HEARTBEAT_INTERVAL_MIN: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// How long a replica that stops tries to leave the catalog.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Builds the status service, and connects it with the other replicas. The control plane is not ready, and so gets no proxies, until they
/// can find it.
pub(crate) fn start(
    settings: &Arc<Settings>,
    mut components: StatusComponents,
    context: &mut ServerContext,
) -> Arc<StatusService> {
    let membership = watch::Sender::new(Membership::default());
    let instance_id = context.instance_id.clone();
    let store = Arc::clone(&components.store);
    let peers = Arc::new(CatalogPeers { instance_id, store, membership: membership.subscribe() });
    context.instances = peers.clone();
    components.peers = Some(peers);
    let status = Arc::new(StatusService::new(components));
    let server = PeerServer {
        settings: Arc::clone(settings),
        status: Arc::clone(&status),
        http: context.http_settings("replica server", Server::Replicas, PROGRAMS, PROGRAMS_DRAIN_TIMEOUT),
        ready: context.readiness.register("replica catalog"),
        membership,
    };
    context.servers.push(("replica server", Box::pin(server.run(context.drain.clone()))));
    status
}

struct PeerServer {
    settings: Arc<Settings>,
    status: Arc<StatusService>,
    http: HttpServerSettings,
    ready: Part,
    membership: watch::Sender<Membership>,
}

impl PeerServer {
    async fn run(self, stop: CancellationToken) {
        let store = &*self.status.store;
        while let Some(ca) = stop.run_until_cancelled(tls::next_ca(store, &[])).await {
            if let Err(error) = Box::pin(self.serve(&ca, &stop)).await {
                tracing::error!(
                    error = format!("{error:#}"),
                    "could not start the replica server (interCp), will retry"
                );
                stop.run_until_cancelled(sleep(RETRY_PAUSE)).await;
            }
        }
        let leave = Txn::new().delete(catalog::record(&self.membership.borrow().address).key());
        if !matches!(timeout(LEAVE_TIMEOUT, store.commit(leave)).await, Ok(Ok(_))) {
            tracing::warn!("could not leave the replica catalog, the entry will expire");
        }
    }

    /// Serves until the CA changes or the process stops.
    async fn serve(&self, ca: &[u8], stop: &CancellationToken) -> Result<()> {
        let host = own_host(&self.settings);
        let (tls, client) = tls::endpoints(ca, &host, &self.settings)?;
        let server = self.bind(HttpServerSettings { tls: Some(tls), ..self.http.clone() }).await?;
        let port = server.address()?.port();
        let address =
            host.parse().map_or_else(|_| format!("{host}:{port}"), |ip| SocketAddr::new(ip, port).to_string());
        self.membership.send_modify(|own| own.address.clone_from(&address));
        let router = Router::new().route(client::PATH, post(answer)).with_state(Arc::clone(&self.status));
        let done = stop.child_token();
        let registered = async {
            tokio::select! {
                () = self.stay_registered(&address, &client) => {}
                _ = tls::next_ca(&*self.status.store, ca) => done.cancel(),
                () = done.cancelled() => {}
            }
        };
        tokio::join!(server.run(router, done.clone()), registered);
        Ok(())
    }

    /// Replicas on one host cannot share a port. Any other one will do, because the catalog has it.
    async fn bind(&self, http: HttpServerSettings) -> Result<HttpServer> {
        let port = self.settings.tree.get(keys::INTER_CP_SERVER_PORT);
        match HttpServer::bind((Ipv4Addr::UNSPECIFIED, port).into(), http.clone()).await {
            Err(error) if error.kind() == ErrorKind::AddrInUse => {
                tracing::warn!(port, "interCp.server.port is in use, listening on a free port instead");
                Ok(HttpServer::bind((Ipv4Addr::UNSPECIFIED, 0).into(), http).await?)
            }
            bound => Ok(bound?),
        }
    }

    /// Sends heartbeats, and removes replicas that have crashed. Never returns.
    async fn stay_registered(&self, address: &str, client: &reqwest::Client) {
        let interval = self.settings.tree.get(keys::INTER_CP_CATALOG_HEARTBEAT_INTERVAL);
        let store = &*self.status.store;
        let mut missed = MissedHeartbeats::default();
        loop {
            let stored = catalog::heartbeat(store, address).await;
            let membership = Membership { address: address.to_owned(), client: stored.is_ok().then(|| client.clone()) };
            self.membership.send_replace(membership);
            if let Err(error) = stored {
                tracing::warn!(%error, "could not write to the replica catalog, will retry");
            } else {
                self.ready.set(true);
                let expired = missed.expired(&store.snapshot());
                for (address, remove) in expired {
                    // A replica that has lost only the store still serves its proxies, with stale configuration.
                    if !client::is_running(client, &address).await && store.commit(remove).await.is_ok() {
                        tracing::info!(address, "removed an expired replica from the catalog");
                    }
                }
            }
            sleep(interval.max(HEARTBEAT_INTERVAL_MIN)).await;
        }
    }
}

/// The configured address of this replica, or else one of this machine.
fn own_host(settings: &Settings) -> String {
    let is_reachable = |host: &String| host.parse::<IpAddr>().is_ok_and(model::address::is_remote);
    match settings.tree.get(keys::INTER_CP_CATALOG_INSTANCE_ADDRESS) {
        "" => own_hosts().into_iter().find(is_reachable).unwrap_or_else(|| Ipv4Addr::LOCALHOST.to_string()),
        configured => configured.to_owned(),
    }
}

async fn answer(State(status): State<Arc<StatusService>>, request: Request) -> Result<String, StatusCode> {
    // The TLS handshake has verified its certificate.
    if let Some(client) = request.extensions().get::<server::limits::Client>() {
        client.authenticated();
    }
    let body = read_body(request.into_body(), QUESTION_LEN_MAX).await.map_err(|_| StatusCode::BAD_REQUEST)?;
    let question: serde_json::Value = serde_json::from_slice(&body).map_err(|_| StatusCode::BAD_REQUEST)?;
    if question == client::INSTANCE {
        return Ok(serde_json::json!(status.instance_id).to_string());
    }
    Ok(status.answer_replica(&question).await.to_string())
}
