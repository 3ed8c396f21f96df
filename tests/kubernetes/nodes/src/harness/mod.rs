//! What cases use to work with a running cluster.

mod case;
mod cluster;
mod commands;
mod load;
mod namespace;
mod objects;

pub(crate) use case::{Case, Run, run_cases};
pub(crate) use cluster::{CLUSTER_VARIABLE, Cluster, NODE_ADDRESS, has_condition, program, until};
pub(crate) use commands::{run, run_with};
pub(crate) use load::Load;
pub(crate) use namespace::Namespace;
pub(crate) use objects::{container, deployment, pod, service, with};
