//! Answers questions about the proxies and resources of a zone: explanations, previews, traffic and Envoy's admin pages. A
//! zone answers them for its own users and for its global control plane, which forwards each question to the right zones.
//!
//! The computations are the pure functions of `analysis`. This crate gives them their input, and knows neither HTTP nor
//! permissions.
//!
//! | module | what it contains |
//! |---|---|
//! | `check` | the checks that `kumactl check` runs, the catalog of their codes, and their continuous evaluation for findings |
//! | `inspector` | [`Inspector`], and the views of meshes that the other modules use |
//! | `zone_answers` | the list of questions that a zone answers, each with its handler |
//! | `envoy_admin` | the client for Envoy's own admin API, and the masking of secrets in its dumps |
//! | `admin_pages` | the pages of that API, from a proxy of this zone or through its zone |
//! | `connections` | the open inbound connections of a proxy |
//! | `config` | the configuration that a proxy should run |
//! | `explain` | which policy set a value, and what happens to a request |
//! | `failover` | whether standbys work, whether a zone can be drained, and the calls that a drain has left |
//! | `neighbors` | who may call a service, and which services it may call |
//! | `search` | finds the resources that a search text refers to |
//! | `traffic` | the calls that proxies have reported: their rates, their problems, and the permissions that they need |
//! | `preview` | the effects of writes before they are made |
//! | `rollouts` | the proxies that a rollout would change, and the state of the proxies in its stages |
//! | `history_questions` | the questions about the writes that users made in a zone |
//! | `machine_revocation` | the only request of a global control plane that writes: it revokes a machine |
//! | `proxy_clocks` | the certificates that are invalid by the clocks of a sample of proxies |
//! | `proxy_in_zone` | the zone of a proxy, and its name there |

mod admin_pages;
mod check;
mod config;
mod connections;
mod envoy_admin;
mod explain;
mod failover;
mod history_questions;
mod inspector;
mod machine_revocation;
mod neighbors;
mod preview;
mod proxy_clocks;
mod proxy_in_zone;
mod rollouts;
mod search;
mod traffic;
mod zone_answers;

pub use admin_pages::AdminPageError;
pub use check::catalog::needs_stats_right;
pub use check::limit::CheckLimit;
pub use check::monitoring::OwnChecks;
pub use check::run::CheckRequest;
pub use config::{ConfigOptions, ProxyConfigError};
pub use envoy_admin::client::{AdminAnswer, EnvoyAdmin, EnvoyAdminError};
pub use envoy_admin::direct_admin::DirectAdmin;
pub use explain::ExplainFailure;
pub use history_questions::{ChangeQuestion, HistoryQuestion};
pub use inspector::{Inspector, ONLY_GLOBAL};
pub use machine_revocation::{RevokeMachineAnswer, RevokeMachineQuestion};
pub use neighbors::CollectedNeighbors;
pub use preview::{DraftEffects, EffectsError, PreviewQuestion};
pub use proxy_in_zone::ProxyInZone;
pub use search::{HITS_MAX, SearchQuestion, keep_best};
pub use traffic::report::TrafficOptions;
pub use zone_answers::ZoneResponder;
