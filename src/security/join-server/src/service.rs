//! The state of joining on one replica.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use join_client::{JoinRefusal, TrustAnchors};
use oidc::PlatformVerifier;
use store::Store;
use tokio::sync::Semaphore;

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

    /// Where machines reach the Service.
    async fn find_addresses(&self) -> Result<ExposedAddresses, ExposureError>;
}

/// The addresses of a control plane's Service outside its cluster.
#[derive(Debug, PartialEq, Eq)]
pub struct ExposedAddresses {
    pub hosts: Vec<String>,
    pub port: u16,
    /// Why the addresses may not work, or not last.
    pub warning: Option<&'static str>,
}

/// Why the Service of a control plane has no address for machines.
#[derive(Debug, thiserror::Error)]
pub enum ExposureError {
    #[error("could not read the Service of the control plane ({0}): try again")]
    Unreadable(Box<dyn std::error::Error + Send + Sync>),
    #[error("the control plane has no Service with the port dp-server: create one")]
    NoService,
    /// With the name of the Service.
    #[error("the Service {0} has no address yet: wait for its load balancer")]
    Pending(String),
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
    pub(crate) platforms: PlatformVerifier,
    server: OnceLock<Box<dyn JoinServer>>,
}

impl JoinService {
    /// `zone` is `None` on a global control plane. Nobody can join before [`Self::set_server`] is called.
    pub fn new(store: Arc<dyn Store>, zone: Option<&str>, refusals: Arc<RefusedJoins>) -> Self {
        let zone = zone.map(str::to_owned);
        let series = ledger::generate_id();
        Self {
            store,
            zone,
            turn: Semaphore::new(1),
            series,
            refusals,
            platforms: PlatformVerifier::default(),
            server: OnceLock::new(),
        }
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
