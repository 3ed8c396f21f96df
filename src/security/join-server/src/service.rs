//! The state of joining on one replica.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use join_client::{JoinRefusal, TrustAnchors};
use store::Store;
use tokio::sync::Semaphore;

use crate::addresses::JoinAddressError;
use crate::ledger;
use crate::refusals::RefusedJoins;

/// The server at which members join: that for proxies in a zone, and that for zones on a global control plane.
pub trait JoinServer: Send + Sync + 'static {
    /// Its certificate chain, and the other CAs that its clients should trust.
    fn certificates_pem(&self) -> String;

    /// The port on which it listens.
    fn port(&self) -> u16;

    /// The addresses or names of this replica for which its certificate is valid, including loopback.
    fn own_hosts(&self) -> Vec<String>;

    /// Whether its certificate is valid for a name or IP address.
    fn is_valid_for(&self, host: &str) -> bool;

    /// Why its settings do not let it issue or accept the tokens of members, with the remedy.
    fn explain_unusable_settings(&self) -> Option<String>;

    /// The cluster, if this is a zone on Kubernetes.
    fn cluster(&self) -> Option<&dyn JoinCluster> {
        None
    }
}

/// How machines reach a zone on Kubernetes.
#[async_trait]
pub trait JoinCluster: Send + Sync {
    /// The name of the control plane's Service, for which its certificate is valid.
    fn server_name(&self) -> String;

    /// The address and port of this replica's Pod.
    fn pod_address(&self) -> Option<SocketAddr>;

    /// The hosts and ports at which the Service is exposed, and a warning if they may not work or not last.
    async fn find_addresses(&self) -> Result<(Vec<(String, u16)>, Option<String>), JoinAddressError>;
}

/// Creates join tokens, and answers the requests of members.
///
/// Several methods take `replica_hosts`: the advertised hosts of the replicas whose certificates come from the CA of the
/// group. It is empty if there is no such CA.
pub struct JoinService {
    pub(crate) store: Arc<dyn Store>,
    /// `None` on a global control plane.
    pub(crate) zone: Option<String>,
    /// Lets one join at a time commit on this replica.
    pub(crate) turn: Semaphore,
    /// The series of the ledger in which this process counts.
    pub(crate) series: String,
    pub(crate) refusals: Arc<RefusedJoins>,
    server: OnceLock<Box<dyn JoinServer>>,
}

impl JoinService {
    /// `zone` is `None` on a global control plane. Nobody can join before [`Self::set_server`] is called.
    pub fn new(store: Arc<dyn Store>, zone: Option<&str>, refusals: Arc<RefusedJoins>) -> Self {
        let (zone, series) = (zone.map(str::to_owned), ledger::generate_id());
        Self { store, zone, turn: Semaphore::new(1), series, refusals, server: OnceLock::new() }
    }

    /// Call it when the server is bound, unless that has no TLS. Only the first call has an effect.
    pub fn set_server(&self, server: impl JoinServer) {
        self.server.get_or_init(|| Box::new(server));
    }

    pub(crate) fn trust_anchors(&self) -> Result<TrustAnchors, JoinRefusal> {
        Ok(TrustAnchors::from_pem(&self.server()?.certificates_pem()))
    }

    pub(crate) fn server(&self) -> Result<&dyn JoinServer, JoinRefusal> {
        let missing =
            || JoinRefusal::Invalid("joining needs TLS on the port for zones (multizone.global.kds.tlsEnabled)".into());
        self.server.get().map(|server| &**server).ok_or_else(missing)
    }
}
