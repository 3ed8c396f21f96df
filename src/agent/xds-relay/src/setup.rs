//! Points Envoy to the relay, or to the replica of an ingress, and starts that.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Result;
use control_plane_client::bootstrap::Bootstrap;
use control_plane_client::{ControlPlaneAccess, CredentialSources, StreamStatus};
use envoy_process::confinement::LogFiles;
use futures::channel::mpsc::unbounded;
use generation::Components;
use health::readiness::Readiness;
use serde_json::{Value, json};
use server::socket_table::list_unix_queues;
use tokio::sync::watch;

use crate::address_table::AddressTableReader;
use crate::ads::AdsRelay;
use crate::cache::{ConfigCache, ConfigRecorder};
use crate::calls::CallReporter;
use crate::kept_listeners::keep_listeners;
use crate::messages::RELAY_CLUSTER;
use crate::on_demand::{ServiceLoader, add_reentry_listener, filter_streams};
use crate::reloads::ListenerEdits;
use crate::replica::LocalReplica;
use crate::socket::RelaySocket;
use crate::spire::SpireRelay;
use crate::upstream::{XdsConnection, XdsDialer};

/// Where Envoy gets its configuration.
pub struct XdsSource {
    cache: ConfigCache,
    server: LocalServer,
    /// The current connection of the relay. It stays `None` with an ingress replica.
    pub(crate) connection: watch::Sender<Option<XdsConnection>>,
    /// Changes when Envoy has answered listeners. It is dropped with an ingress replica, to which Envoy answers directly.
    listeners: watch::Sender<()>,
    /// With the work directory; `None` if Envoy gets all services.
    on_demand: Option<(ServiceLoader, PathBuf)>,
}

enum LocalServer {
    Relay(RelaySocket, Box<XdsDialer>, SpireRelay),
    Replica(LocalReplica),
}

impl XdsSource {
    /// Adds the source to the bootstrap.
    ///
    /// # Errors
    /// If no socket can be created in the work directory.
    pub fn install(
        bootstrap: &mut Bootstrap,
        cache: ConfigCache,
        replica: Option<LocalReplica>,
        control_plane: &ControlPlaneAccess,
        credentials: &CredentialSources,
        spire_agent_user: &str,
        work_dir: &Path,
    ) -> Result<Self> {
        let connection = watch::Sender::new(None);
        let listeners = watch::Sender::new(());
        if let Some(replica) = replica {
            LocalReplica::edit_bootstrap(&mut bootstrap.value);
            use_socket(&mut bootstrap.value, &replica.socket(), None);
            return Ok(Self { cache, server: LocalServer::Replica(replica), connection, listeners, on_demand: None });
        }
        let socket = RelaySocket::bind(work_dir)?;
        use_socket(&mut bootstrap.value, &socket.path, Some(&socket.password));
        let dialer = XdsDialer::new(control_plane.clone(), credentials.clone(), bootstrap.server.clone());
        let spire = SpireRelay::new(work_dir, spire_agent_user);
        Ok(Self {
            cache,
            server: LocalServer::Relay(socket, Box::new(dialer), spire),
            connection,
            listeners,
            on_demand: None,
        })
    }

    /// Lets Envoy load services at their first use, if the bootstrap has the runtime layer by which a control plane allows that, and
    /// the kernel shows the queues of held connections.
    pub fn load_on_demand(&mut self, bootstrap: &mut Value, loader: ServiceLoader, work_dir: &Path) {
        let mut layers = bootstrap["layeredRuntime"]["layers"].as_array().into_iter().flatten();
        if let LocalServer::Relay(socket, ..) = &self.server
            && layers.any(|layer| layer.get("rtdsLayer").is_some())
            && list_unix_queues(&socket.reentry_path)
                .inspect_err(|error| tracing::info!(%error, "loading all services, because the kernel lacks unix_diag"))
                .is_ok()
        {
            add_reentry_listener(bootstrap, &socket.reentry_path);
            loader.read_used(work_dir);
            self.on_demand = Some((loader, work_dir.to_owned()));
        }
    }

    /// Changes when Envoy has answered listeners. It is closed if that is not known.
    pub fn watch_listeners(&self) -> watch::Receiver<()> {
        self.listeners.subscribe()
    }

    /// Starts serving Envoy and writing the cache.
    pub fn start(
        self,
        components: &mut Components,
        status: StreamStatus,
        readiness: Arc<Readiness>,
        reporter: CallReporter,
        addresses: AddressTableReader,
        logs: LogFiles,
    ) {
        let ConfigCache { fallback, writer, updates: mut cache } = self.cache;
        let stop = components.stop_token();
        components.add_serving("cache-writer", |stop| writer.run(stop));
        readiness.set_cached(None);
        match self.server {
            LocalServer::Relay(socket, dialer, spire) => {
                let (to_relay, calls) = unbounded();
                let (mut sender, streams) = unbounded();
                let loader = self.on_demand.as_ref().map(|(loader, _)| loader.clone()).unwrap_or_default();
                let keeper = keep_listeners(streams, to_relay, loader.clone());
                if let Some((loader, work_dir)) = self.on_demand {
                    let (to_filter, streams) = unbounded();
                    let filter =
                        Box::pin(filter_streams(streams, std::mem::replace(&mut sender, to_filter), loader.clone()));
                    let stop = stop.clone();
                    components.add("xds-filter", async move {
                        stop.run_until_cancelled(filter).await;
                        Ok(())
                    });
                    components.add_serving("used-services", |stop| loader.save_used(work_dir, stop));
                }
                let current = self.connection.subscribe();
                let dialer = *dialer;
                let recorder = ConfigRecorder::default();
                let relay = AdsRelay {
                    calls,
                    dialer,
                    connection: self.connection,
                    listeners: self.listeners,
                    status,
                    readiness,
                    recorder,
                    addresses,
                    edits: ListenerEdits::default(),
                    logs,
                    spire,
                    reporter,
                    cache,
                    fallback,
                };
                let all = Box::pin(futures::future::join3(socket.serve(sender, current, loader), keeper, relay.run()));
                components.add("xds-relay", async move {
                    stop.run_until_cancelled(all).await;
                    Ok(())
                });
            }
            LocalServer::Replica(replica) => {
                if fallback.is_some_and(|fallback| fallback.outage.is_some()) {
                    readiness.set_cached(Some("running from the cached configuration of the replica".to_owned()));
                }
                let mut is_open = status.is_open.subscribe();
                components.add("replica", replica.run(status, stop.clone()));
                components.add("replica-bootstrap", async move {
                    cache.save_bootstrap().await;
                    while let Some(Ok(())) = stop.run_until_cancelled(is_open.changed()).await {
                        if *is_open.borrow() {
                            readiness.set_cached(None);
                        }
                    }
                    Ok(())
                });
            }
        }
    }
}

/// Adds the cluster and the gRPC service of ADS and HDS.
fn use_socket(bootstrap: &mut Value, socket: &Path, password: Option<&str>) {
    const HTTP_OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
    let retry = json!({"retryBackOff": {"baseInterval": "0.1s", "maxInterval": "1s"}});
    let headers = Value::from_iter(password.map(|value| json!({"key": "authorization", "value": value})));
    let services =
        json!([{"envoyGrpc": {"clusterName": RELAY_CLUSTER, "retryPolicy": retry}, "initialMetadata": headers}]);
    if let Some(hds) = bootstrap.get_mut("hdsConfig") {
        hds["grpcServices"] = services.clone();
    }
    bootstrap["dynamicResources"]["adsConfig"]["grpcServices"] = services;
    if let Value::Array(clusters) = &mut bootstrap["staticResources"]["clusters"] {
        let endpoint = json!({"endpoint": {"address": {"pipe": {"path": socket.display().to_string()}}}});
        clusters.push(json!({
            "name": RELAY_CLUSTER,
            "loadAssignment": {"clusterName": RELAY_CLUSTER, "endpoints": [{"lbEndpoints": [endpoint]}]},
            "typedExtensionProtocolOptions": {HTTP_OPTIONS: {
                "@type": format!("type.googleapis.com/{HTTP_OPTIONS}"),
                "explicitHttpConfig": {"http2ProtocolOptions": {}},
            }},
        }));
    }
}
