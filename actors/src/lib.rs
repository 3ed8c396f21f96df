//! The running control plane: an actor for each mesh and for each connected proxy, and the discovery service
//! that proxies connect to.
//!
//! A change flows in one direction. The store's watch wakes the actor of the mesh, which updates the view
//! of the mesh and notifies the affected proxies. The actor of each proxy generates its configuration and
//! passes it to its session, which sends the difference. Answers are reported to `propagation` and to
//! `insights`. Decisions are made by plain types such as `xds::Session`; actors only receive and send.
//!
//! | directory | what it contains |
//! |---|---|
//! | `admission` | who may open a stream: the token is checked in `authenticate.rs`, the inline Dataplane stored, and each proxy gets one connection |
//! | `ads` | the aggregated discovery service: gRPC streams in, encoded responses out |
//! | `dataplane` | the actor of one connected proxy; `nack_diagnosis.rs` finds the cause of a NACK, and `call_reports.rs` takes its reports |
//! | `health` | the health discovery service (HDS): proxies report the health of their workloads |
//! | `identities` | certificates of proxies, and the certificate authority of a mesh |
//! | `ingress_replica` | the non-voting replica of a zone ingress: its feed in the group, its log on disk, and its reports |
//! | `insights` | DataplaneInsights and the presence of connected proxies, written in batches |
//! | `mesh` | the actor of one mesh, and the publisher that notifies proxies of changes |
//! | `propagation` | which proxies run a revision, and which rejected it |
//! | `token_status` | which proxies are locked out and why, and when the tokens of the others expire |

mod admission;
mod ads;
mod arbiters;
mod authentication;
mod context;
mod control_plane;
mod credentials;
mod dataplane;
mod dns_resolver;
mod health;
mod identities;
mod ingress_feed;
mod ingress_replica;
mod insights;
mod mesh;
mod metrics;
mod permits;
mod propagation;
mod proxy_id;
mod publisher;
mod settings;
mod token_status;
mod transport;
mod when_woken;

pub use admission::{TokenCheck, check_inline_dataplane};
pub use ads::AdsService;
pub use arbiters::{Arbiters, RuntimeError};
pub use authentication::{Authentication, ReviewError, ReviewedAccount, TokenReviewer};
pub use control_plane::ControlPlane;
pub use credentials::{AdmissionError, RegistrationError};
pub use dataplane::read_traffic_clock;
pub use dns_resolver::{DnsResolver, SystemResolver, host_name_of};
pub use health::{HealthService, InstanceState};
pub use ingress_replica::{GroupDialer, IngressReplica, IngressReplicaError};
pub use propagation::commit_latency::PropagationLatency;
pub use propagation::{
    AcknowledgedProxies, ConnectedProxy, PendingProxy, Propagation, RejectedResource, RejectingProxy,
};
pub use proxy_id::{ProxyId, ProxyIdError};
pub use settings::ActorSettings;
pub use token_status::{Lockout, Lockouts};
