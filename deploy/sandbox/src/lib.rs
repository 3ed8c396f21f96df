//! Runs a mesh of real processes on this machine: control planes, `kuma-dp` agents with their Envoys, and the workloads
//! behind them. Everything listens on loopback, keeps its files in one directory, and is stopped when the sandbox is dropped.
//!
//! The quickstart uses the sandbox for its demonstrations, and the end-to-end tests use it as their environment.
//!
//! - `control_plane` starts one control plane, and `replicas` a group of them. `load_balancer` spreads connections over them.
//! - `proxy` starts an agent with its Envoy, and `envoy` finds the Envoy binary.
//! - `workload` is a small HTTP service that reports its own name and its caller. `calls` sends requests to it.
//! - `zone` starts a zone under a global control plane, and `two_zones` is a complete setup with two.
//! - `postgres` starts a PostgreSQL server.
//! - `process` manages one running program and its log, and `ports` reserves ports.
//! - `resources` has the resources that most meshes need, and `manual` reads examples from the manual so that tests can run
//!   them.

mod calls;
mod control_plane;
pub mod envoy;
mod load_balancer;
pub mod manual;
mod ports;
mod postgres;
mod process;
mod proxy;
mod replicas;
pub mod resources;
mod two_zones;
mod workload;
mod zone;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tempfile::TempDir;
use test_support::poll_blocking;

pub use calls::{Call, Calls, http_client};
pub use control_plane::{ControlPlaneProcess, ControlPlaneSettings, PLAINTEXT_MESHES};
pub use load_balancer::TcpLoadBalancer;
pub use ports::{free_port, free_ports};
pub use postgres::Postgres;
pub use process::{Process, send_signal};
pub use proxy::{HandshakeCounts, INBOUND, JoinRole, Proxy, ProxySettings, Upstream, call};
pub use replicas::{Place, Replica, ReplicaSettings, Replicas, voters};
pub use two_zones::TwoZones;
pub use workload::RunningWorkload;
pub use zone::{SandboxZone, global_settings, zone_settings};

/// A directory for everything that one mesh of processes leaves on disk.
#[derive(Debug)]
pub struct Sandbox {
    dir: TempDir,
    bin_dir: PathBuf,
    envoy: PathBuf,
}

impl Sandbox {
    /// A new directory; the project's binaries are looked for beside the running one, and Envoy is
    /// fetched when it is not there yet.
    ///
    /// # Errors
    /// When a binary is missing (it says how to build it) or Envoy cannot be had.
    pub async fn new() -> Result<Self> {
        // An error says that this process has chosen its TLS implementation before.
        rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
        let bin_dir = bin_dir(&["kuma-cp", "kuma-dp", "kumactl"])?;
        let envoy = envoy::find_or_fetch(&bin_dir).await?;
        Ok(Self { dir: directory()?, bin_dir, envoy })
    }

    /// A new directory for control planes alone: neither Envoy nor the other binaries are needed.
    ///
    /// # Errors
    /// When `kuma-cp` is missing; it says how to build it.
    pub fn for_control_planes() -> Result<Self> {
        rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
        Ok(Self { dir: directory()?, bin_dir: bin_dir(&["kuma-cp"])?, envoy: PathBuf::new() })
    }

    /// The directory.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The path of one of the project's binaries.
    pub fn bin(&self, name: &str) -> PathBuf {
        self.bin_dir.join(name)
    }

    /// The path of Envoy.
    pub fn envoy(&self) -> &Path {
        &self.envoy
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        // A process that was just killed may still write its last file.
        let remove = || !self.dir.path().exists() || std::fs::remove_dir_all(self.dir.path()).is_ok();
        poll_blocking("the directory is removed", Duration::from_secs(1), remove, |is_removed| *is_removed).ok();
    }
}

fn directory() -> Result<TempDir> {
    tempfile::Builder::new().prefix("kuma-").tempdir().context("could not make a directory")
}

/// The directory of the project's binaries: that of this process, or (for tests) the one above.
fn bin_dir(wanted: &[&str]) -> Result<PathBuf> {
    let me = std::env::current_exe().context("could not find my own executable")?;
    for dir in me.ancestors().skip(1).take(2) {
        if wanted.iter().all(|name| dir.join(name).is_file()) {
            return Ok(dir.to_owned());
        }
    }
    bail!("{} not built: run `cargo build --workspace`", wanted.join(", "))
}
