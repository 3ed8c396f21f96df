//! Reports whether resources are in effect: on the proxies of this replica, on the other replicas, and in the zones.
//!
//! [`StatusService`] holds the components that have this information. Nearly every report is built on two collectors: one for
//! faults (resources that could not be applied), and one for propagation (which proxies run a revision). Each asks this
//! replica, the other replicas and, on a global control plane, the zones. Those that do not answer are listed in `unknown`.
//!
//! ```text
//!                    faults: UnappliedList                     propagation: PropagationTotal
//!
//!  this replica      own_faults ------------------------------> the proxies that have acknowledged a revision,
//!                     |   `--> metrics                          and the Impact of its write
//!                     v                                          |
//!  + other replicas  collect_replica_faults                      v
//!                     |   |--> /replicas                        replicas::collect --> settle
//!                     |   |--> caveats of _explain               |                      |--> joining endpoints
//!                     |   `--> Kubernetes events, Ready          |                      `--> what a zone has acknowledged
//!                     v                                          v
//!  + zones           collect_faults                             collect_propagation, await_propagation
//!                         |--> /faults, _faults                      |--> /propagation
//!                         |--> _identity, /policies/_states          |--> _proxies (health)
//!                         |--> _services, _proxies/{name}            |--> Ready, stages of a mesh CA
//!                         `--> /check                                `--> /check
//! ```
//!
//! `/zones/_vitals`, `/raft` and `/control-plane-ca` read the connections of zones and the Raft group instead.
//!
//! To add a question, implement [`Question`] for a new type, and add its handler to the list in `replica_answers.rs`, or for
//! zones to that in the crate `diagnostics`. Ask it with [`StatusService::ask_replicas`] or [`StatusService::ask_zones`].
//!
//! | directory | what it contains |
//! |---|---|
//! | `components` | what the service needs from the actors of proxies and from the Raft group |
//! | `questions` | typed questions, their wire formats, and their dispatch to handlers |
//! | `connections` | the current streams of proxies, the load of replicas, and the leader's search for proxies that no replica has |
//! | `faults` | the first collector: the resources that are not in effect |
//! | `propagation` | the second collector: which proxies run a revision; the leader's loop that admits new endpoints |
//! | `check` | the problems of replicas, zones, proxies and resources, by code |
//! | `reports` | traffic, the stored callers, redundancy, credentials, the health of a proxy, and the `Ready` condition of policies |
//! | `visibility` | removes the meshes that a user may not see from these reports |
//! | `mesh_ca` | the leader's loop that waits until proxies have acknowledged the stages of a new CA |
//! | `control_plane_ca` | the CA of the server certificates of a group, and the progress of its rotation |

mod ask;
mod check;
mod components;
mod connections;
pub mod control_plane_ca;
mod faults;
mod mesh_ca;
mod propagation;
mod questions;
mod replica_answers;
mod reports;
mod service;
mod store_probe;
mod visibility;
mod zone_answers;
mod zone_vitals;

pub use actors::read_traffic_clock;
pub use check::versions::describe_outdated;
pub use components::group::{Group, GroupChange, GroupError};
pub use components::running::RunningControlPlane;
pub use connections::live_insights::{FoundStreams, LiveInsights, ReplicaLookup, ZoneStreamsQuestion};
pub use connections::load::MoveTarget;
pub use connections::lost_proxies::disconnect_lost_proxies;
pub use faults::collect::{FilteredZoneFaultsQuestion, is_on_proxy};
pub use faults::credentials::{is_invalid_at, list_gateway_expiries, read_workload_certificate};
pub use faults::gateway_denials::{GatewayCallsQuestion, GatewayDenialsQuestion};
pub use mesh_ca::acknowledger::acknowledge_trusts;
pub use propagation::joining_endpoints::admit_joining_endpoints;
pub use propagation::outages::{has_instances, is_unavailable};
pub use propagation::own::{Awaited, WAIT_MAX};
pub use questions::dispatch::Dispatcher;
pub use questions::filter::StatusFilter;
pub use questions::peers::{PeerReplica, ReplicaAddress, ReplicaPeers, ReplicaReply, ZoneConnections};
pub use questions::question::{Gathered, NoAnswer, Question};
pub use questions::timeout::with_timeout;
pub use questions::wire::{ZoneReply, ZoneRequest};
pub use questions::zone_link::{ZoneLinks, answer_global, to_text};
pub use questions::zone_questions::{
    AdminPageQuestion, AdminRequest, ProxyConfigQuestion, ZoneFaultsQuestion, ZonePropagationQuestion,
};
pub use reports::monitors::{MonitorQuestion, MonitorRole};
pub use reports::proxy_health::{ProxyReports, StoredProxy};
pub use reports::readiness::{PolicyGeneration, ReadinessTracker};
pub use reports::stage::StageReport;
pub use reports::traffic::ZoneTrafficQuestion;
pub use service::{ExpirySource, StatusError, StatusService, UnappliedSource, run_blocking};
pub use store_probe::{Reachability, StoreProbe};
pub use visibility::{restrict_faults, restrict_zones};
pub use zone_answers::GlobalNames;
