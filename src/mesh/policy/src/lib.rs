//! Policy matching: which policies select a dataplane, and the merged result.
//!
//! A policy selects dataplanes with its top-level `targetRef` ([`selection`]). The selected policies are
//! ordered by precedence ([`policy`]) and merged ([`merge`]) into rules for each inbound ([`inbound`]), for
//! each destination ([`outbound`]) and for the whole proxy ([`mesh_rules`]). Configurations stay JSON until
//! the code of a policy needs its type ([`conf`]), so this crate handles every kind of policy. [`permissions`] decides who may
//! call a port.
//!
//! Results are shared: a policy is decoded once when it changes ([`set`]), `to` items are resolved once for
//! a mesh, and dataplanes that are selected by the same policies share their rules ([`MeshRules`]).
//!
//! This crate is pure: no I/O, no clock, no randomness.
//!
//! [`policy_spec`] reads the fields that all policies share. [`target_ref`], [`destinations`] and [`backend`] resolve
//! references to services and routes, with the indexes in [`label_index`]. [`warnings`] finds valid policies that have no
//! effect.

pub mod backend;
pub mod conf;
pub mod destinations;
pub mod inbound;
pub mod label_index;
pub mod merge;
pub mod mesh_rules;
pub mod outbound;
pub mod permissions;
pub mod policy;
pub mod policy_spec;
pub mod selection;
pub mod set;
pub mod target_ref;
pub mod warnings;

pub use backend::ResolvedBackend;
pub use conf::{Conf, ConfError};
pub use destinations::{PolicyTarget, PolicyTargets, ServicePort};
pub use inbound::{InboundRule, InboundRules};
pub use mesh_rules::{MeshRules, ProxyConf, Rules};
pub use outbound::{Memo, ResourceRule, ResourceRules};
pub use policy::{InvalidPolicy, Policy, PolicyOrigin, PolicyRole, RuleOrigin};
pub use policy_spec::PolicySpec;
pub use selection::{ByInbound, InboundKey, ProxySubject};
pub use set::{PolicySet, Shadow};
