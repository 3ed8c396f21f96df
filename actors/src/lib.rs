//! This crate serves the proxies. It contains an actor for each mesh, an actor for each connected proxy, and the gRPC
//! services that proxies connect to. [`ControlPlane`] starts all of them, and is the handle that other crates use.
//!
//! ```text
//! store --changes--> MeshActor --views--> MeshPublisher --views--> DataplaneActor <--delta xDS--> Envoy
//!                                               ^                        |
//!                                               +------ACKs, NACKs-------+--> insight writer --> store
//! ```
//!
//! Actors only receive messages, call functions and send the results. The decisions are made by plain types such as
//! `xds::MeshView` and `xds::Session`.
//!
//! # The mesh actor
//!
//! There is one `MeshActor` (`mesh/actor.rs`) for each mesh. The actor applies the store's changes to an immutable view of the
//! mesh, and publishes each new view to the affected proxies.
//!
//! - **State:** the current `MeshView` and its revision, the resolved addresses of host names, and held-back changes. The
//!   actor holds changes back while DNS lookups are pending, or while the replica is busy with starting proxies.
//! - **Messages:** `StoreEvents` (a snapshot or changes), `LookupResults` (from DNS), and `MeshDeleted`.
//! - **Supervision:** `mesh/supervisor.rs` starts the actor when its Mesh is stored, and stops it when the Mesh is deleted.
//!   After a panic it restarts the actor with a backoff, and the new actor reads a snapshot of the store. Proxies stay
//!   connected, because they subscribe to the mesh's publisher, which outlives the actor.
//!
//! # The dataplane actor
//!
//! There is one `DataplaneActor` (`dataplane/actor.rs`) for each xDS stream. The actor generates its proxy's configuration from
//! the newest view, sends the changed resources to Envoy, and reports Envoy's ACKs and NACKs.
//!
//! - **State**, with a file for each part in `dataplane/actor/`: `Authorization` (whether the Dataplane still belongs to the
//!   proxy), `Certificates`, `Generator` (the newest view and the last configuration), `Delivery` (directly or through an ingress
//!   replica), `Exchange` (the xDS session), `Rejections` (NACKs and the policies that caused them), `Startup`, and
//!   `ReportedStatus`.
//! - **Messages:** `WireRequest` (from the proxy), `NewView` (from the publisher), `ClockJumped`, and `EndStream` (the token is
//!   no longer valid, or the control plane shuts down).
//! - **Supervision:** `ads/stream.rs` starts the actor after admission. The actor is never restarted: when it stops or panics,
//!   its stream ends and its connection slot is released. The proxy keeps its configuration, reconnects, and gets a new actor.
//!
//! # The zone actor
//!
//! `ZoneActor` is in the crate `zones`, in `zones/src/global/zone_actor.rs`. A global control plane runs one for each connected
//! zone, on this crate's [`Arbiters`].
//!
//! - **State:** the connection to the zone, its subscription for the ZoneInsight, and the changes and requests (`Question`) that
//!   the zone has not answered yet.
//! - **Messages:** `ZoneMessage` (from the zone), `AskedQuestion` (a request to the zone), `Shipped` (changes were sent), and `EndLink`.
//! - **Supervision:** like a dataplane actor, it ends with its connection, and the zone reconnects.
//!
//! # Modules
//!
//! A module may import only the modules listed below it in this table, and the small files in the same directory as `lib.rs`.
//!
//! | module | what it contains |
//! |---|---|
//! | `control_plane.rs` | [`ControlPlane`]: starts the actors and tasks, and answers queries about connected proxies |
//! | `ingress_replica` | the non-voting replica on the machine of a zone ingress, with its log on disk |
//! | `ads` | the aggregated discovery service (ADS): admits each stream, and starts its actor |
//! | `health` | the health discovery service (HDS): proxies report the health of their workloads |
//! | `dataplane` | the dataplane actor; `nack_diagnosis.rs` finds the cause of a NACK, and `call_reports.rs` records reported calls |
//! | `mesh` | the mesh actor, its supervisor, and its DNS lookups |
//! | `ingress_feed` | the protocol of ingress replicas, and the control plane's side of it |
//! | `admission` | who may open a stream: checks the token (`authenticate.rs`), stores the inline Dataplane, and allows one stream per proxy |
//! | `context.rs` | the state that all actors share |
//! | `insights` | the state of each stream, and what is stored of it in DataplaneInsights and in the presence of Dataplanes |
//! | `identities` | issues and caches the certificates of proxies |
//! | `publisher` | passes views from a mesh actor to its dataplane actors, and collects the proxies' ACKs and NACKs |
//! | `propagation` | which proxies run a revision, and which rejected it |
//! | `token_status` | which proxies are locked out and why, and when the tokens of the others expire |
//! | `credentials` | the token that a proxy presents, and what it grants |
//! | `transport` | reads and decodes gRPC requests, and encodes and writes responses |

mod admission;
mod admission_rate;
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
pub use health::{HealthService, InboundReachability, InstanceState, MachineDrainError};
pub use ingress_replica::{GroupDialer, IngressReplica, IngressReplicaError};
pub use insights::{LiveStream, OtherReplicas};
pub use propagation::commit_latency::PropagationLatency;
pub use propagation::{
    AcknowledgedProxies, ConnectedProxy, PendingProxy, Propagation, RejectedResource, RejectingProxy,
};
pub use proxy_id::{ProxyId, ProxyIdError};
pub use settings::ActorSettings;
pub use token_status::{Lockout, Lockouts};
