//! An installation from its first Pod to an upgrade, under traffic.

pub(super) mod autoscaler;
mod changes;
pub(super) mod chart;
pub(super) mod helm;
mod job;
pub(super) mod releases;
mod shop;
mod traffic;

use anyhow::{Context, Result};
use shop::Shop;

use crate::harness::Cluster;

/// Installs the mesh, and shows it at work.
///
/// # Errors
/// The first thing that is not as it should be.
pub(crate) async fn all(cluster: &Cluster) -> Result<()> {
    cluster.install(&[]).await.context("installation")?;
    let shop = Shop::open(cluster).await.context("Pods with sidecars")?;
    traffic::identities(&shop).await.context("encrypted traffic")?;
    traffic::permission(&shop).await.context("permission")?;
    changes::rolling_update(&shop).await.context("rolling update")?;
    changes::first_pod(&shop).await.context("first Pod of a service")?;
    changes::death_of_a_pod(&shop).await.context("death of a Pod")?;
    changes::control_plane_restart(&shop).await.context("restart of the control plane")?;
    changes::disconnected_sidecar(&shop).await.context("disconnected sidecar")?;
    job::job(&shop).await.context("Job")?;
    helm::upgrade(&shop).await.context("upgrade with Helm")
}
