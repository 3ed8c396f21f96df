//! All cases, in the order in which they run.

use crate::harness::Case;
use crate::harness::Run::{Differential, Meshed, OwnCluster};

/// The command line selects cases by the beginning of their names.
pub(crate) const CASES: &[Case] = &[
    Case::new("workloads-http", Differential(|ns| Box::pin(super::workloads::http(ns)))),
    Case::new("workloads-etcd", Differential(|ns| Box::pin(super::workloads::etcd(ns)))),
    Case::new("workloads-mariadb", Differential(|ns| Box::pin(super::workloads::mariadb(ns)))),
    Case::new("workloads-nginx", Differential(|ns| Box::pin(super::workloads::nginx(ns)))),
    Case::new("lifecycle", OwnCluster(|cluster| Box::pin(super::lifecycle::all(cluster)))),
];
