//! Reports whether resources are in effect: on the proxies of this replica, on the other replicas, and in the zones.
//!
//! Each job has a type of its own, and [`StatusService`] builds them all. Nearly every report is built on two: [`FaultCollector`]
//! (resources that could not be applied), and [`PropagationCollector`] (which proxies run a revision). Each asks this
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
//!                         |--> _services, _proxies/{name}            |--> Ready, steps of mTLS
//!                         `--> /check                                `--> /check
//! ```
//!
//! `/zones/_vitals`, `/raft` and `/control-plane-ca` read the connections of zones and the Raft group instead.
//!
//! To add a question, implement [`Question`] for a new type, and add its handler to the list in `replica_answers.rs`, or for
//! zones to that in the crate `diagnostics`. Ask it with [`PeerClient::ask_replicas`] or [`PeerClient::ask_zones`].
//!
//! | directory | what it contains |
//! |---|---|
//! | `components` | what the jobs need from the actors of proxies and from the Raft group |
//! | `questions` | typed questions, their wire formats, and their dispatch to handlers |
//! | `connections` | the current streams of proxies ([`StreamFinder`]), the load of replicas ([`ReplicaLoad`]), and the leader's search for proxies that no replica has |
//! | `faults` | the first collector: the resources that are not in effect, including denied routes ([`DenialFinder`]) |
//! | `propagation` | the second collector: which proxies run a revision; the leader's loop that admits new endpoints |
//! | `reports` | calls and callers ([`CallReader`]), redundancy, credentials, and the `Ready` condition of policies |
//! | `visibility` | removes the meshes that a user may not see from these reports |
//! | `steps` | the leader's loop that waits until proxies have acknowledged each step of a change of mTLS |
//! | `control_plane_ca` | the CA of the server certificates of a group, and the progress of its rotation |

mod ask;
mod blocking;
mod components;
mod connections;
pub mod control_plane_ca;
mod error;
mod faults;
mod global_names;
mod propagation;
mod questions;
mod replica_answers;
mod reports;
mod service;
mod steps;
mod store_probe;
mod visibility;
mod written;
mod zone_answers;
mod zone_vitals;

pub use actors::read_traffic_clock;
pub use ask::{ONLY_GLOBAL, PeerClient};
pub use blocking::run_blocking;
pub use components::all::{ExpirySource, StatusComponents, UnappliedSource};
pub use components::group::{Group, GroupChange, GroupError};
pub use components::running::RunningControlPlane;
pub use connections::live_insights::{FoundStreams, LiveInsights, ReplicaLookup, StreamFinder, ZoneStreamsQuestion};
pub use connections::load::{MoveTarget, ReplicaLoad};
pub use connections::lost_proxies::disconnect_lost_proxies;
pub use error::StatusError;
pub use faults::collect::{FilteredZoneFaultsQuestion, is_on_proxy};
pub use faults::credentials::{is_invalid_at, list_named_expiries, read_bundle, read_chain, read_workload_certificate};
pub use faults::gateway_denials::{DenialFinder, GatewayCallsQuestion, GatewayDenialsQuestion};
pub use faults::outdated_replicas::find_unsupported;
pub use faults::own::FaultCollector;
pub use global_names::{GlobalNames, name_at_global};
pub use propagation::awaited::Awaited;
pub use propagation::joining_endpoints::admit_joining_endpoints;
pub use propagation::outages::{has_instances, is_unavailable};
pub use propagation::own::{PropagationCollector, WAIT_MAX};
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
pub use reports::identity::report_identity;
pub use reports::monitors::{MonitorQuestion, MonitorRole};
pub use reports::readiness::{PolicyGeneration, ReadinessTracker};
pub use reports::redundancy::report_redundancy;
pub use reports::stage::StageReport;
pub use reports::traffic::{CallReader, ZoneTrafficQuestion};
pub use reports::verdicts::judge_zones;
pub use service::StatusService;
pub use steps::acknowledger::acknowledge_steps;
pub use store_probe::{Reachability, StoreProbe};
pub use visibility::{restrict_faults, restrict_propagation, restrict_zones};
