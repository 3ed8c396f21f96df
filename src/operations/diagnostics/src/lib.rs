//! Answers questions about the proxies and resources of a zone: explanations, previews, traffic and Envoy's admin pages. A
//! zone answers them for its own users and for its global control plane, which forwards each question to the right zones.
//!
//! The computations are the pure functions of `analysis`. This crate gives them their input, and knows neither HTTP nor
//! permissions.
//!
//! Each job has a type that holds only the parts that it needs, and [`Inspector`] builds them.
//!
//! | module | type | what it contains |
//! |---|---|---|
//! | `check` | [`Checker`], [`FindingReader`] | the checks that `kumactl check` runs, the catalog of their codes, and their continuous evaluation for findings |
//! | `views` | [`MeshViews`] | the views of meshes that the other modules use |
//! | `zone_answers` | [`ZoneResponder`] | the list of questions that a zone answers, each with its handler |
//! | `envoy_admin` | [`AdminPages`] | Envoy's own admin API: its client, its pages with masked secrets, and the open connections and the clock of a proxy |
//! | `config` | | the configuration that a proxy should run |
//! | `explain` | [`Explainer`] | which policy set a value, and what happens to a request |
//! | `failover` | [`FailoverExaminer`] | whether standbys work, whether a zone can be drained, and the calls that a drain has left |
//! | `neighbors` | [`NeighborFinder`] | who may call a service, and which services it may call |
//! | `search` | [`ResourceSearch`] | finds the resources that a search text refers to |
//! | `traffic` | [`TrafficInspector`], [`CallerReviewer`] | the calls that proxies have reported: their rates, their problems, and the permissions that they need |
//! | `preview` | [`Previewer`] | the effects of writes before they are made |
//! | `rollouts` | [`RolloutObserver`] | the proxies that a rollout would change, and the state of the proxies in its stages |
//! | `proxy_health` | [`ProxyReports`] | the status of a proxy in lists |
//! | `history_questions` | | the questions about the writes that users made in a zone |
//! | `machine_revocation` | `MachineRevoker` | the only request of a global control plane that writes: it revokes a machine |
//! | `proxy_in_zone` | [`ProxyInZone`] | the zone of a proxy, and its name there |

mod check;
mod config;
mod envoy_admin;
mod explain;
mod failover;
mod history_questions;
mod inspector;
mod machine_revocation;
mod neighbors;
mod preview;
mod proxy_health;
mod proxy_in_zone;
mod rollouts;
mod search;
mod traffic;
mod trial;
mod views;
mod zone_answers;

pub use self::failover::FailoverExaminer;
pub use self::rollouts::RolloutObserver;
pub use check::catalog::needs_stats_right;
pub use check::limit::CheckLimit;
pub use check::monitoring::OwnChecks;
pub use check::recorded::FindingReader;
pub use check::run::{CheckRequest, Checker};
pub use check::versions::describe_outdated;
pub use config::{ConfigOptions, ProxyConfigError, generate_config};
pub use envoy_admin::client::{AdminAnswer, EnvoyAdmin, EnvoyAdminError};
pub use envoy_admin::direct_admin::DirectAdmin;
pub use envoy_admin::pages::{AdminPageError, AdminPages};
pub use explain::{ExplainFailure, Explainer};
pub use history_questions::{ChangeQuestion, HistoryQuestion};
pub use inspector::{Inspector, InspectorSettings};
pub use machine_revocation::{RevokeMachineAnswer, RevokeMachineQuestion};
pub use neighbors::{CollectedNeighbors, NeighborFinder};
pub use preview::{DraftEffects, EffectsError, PreviewQuestion, Previewer};
pub use proxy_health::{ProxyReports, StoredProxy};
pub use proxy_in_zone::ProxyInZone;
pub use search::{HITS_MAX, ResourceSearch, SearchQuestion, keep_best};
pub use traffic::callers::CallerReviewer;
pub use traffic::collect::TrafficInspector;
pub use traffic::report::TrafficOptions;
pub use views::MeshViews;
pub use zone_answers::ZoneResponder;
