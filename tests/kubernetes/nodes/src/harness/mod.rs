//! What cases use to work with a running cluster.

mod case;
mod cluster;
mod commands;
mod load;
mod namespace;
mod nodes;
mod objects;

pub(crate) use case::{Case, Run, run_cases};
pub(crate) use cluster::{CLUSTER_VARIABLE, Cluster, has_condition, program};
pub(crate) use commands::{run, run_with};
pub(crate) use load::Load;
pub(crate) use namespace::Namespace;
pub(crate) use nodes::{NODE_ADDRESS, NODE_FILES, NODES, Node};
pub(crate) use objects::{container, deployment, on_node, pod, service, with};
