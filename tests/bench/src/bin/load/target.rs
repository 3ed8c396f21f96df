//! The control plane that is measured.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use nix::sys::signal::Signal;
use sandbox::{ControlPlaneProcess, Place, ReplicaSettings, Replicas, Sandbox};
use serde_json::Value;

use crate::fleet::Fleet;
use crate::idle::until_idle;
use crate::mesh::{MESH, Mesh, policies, workload};
use crate::plan::TIMEOUT;
use crate::proxies::{Launch, Role};
use crate::usage::GroupUsage;

/// Concurrent requests to the API.
const WRITERS: usize = 32;

/// A Raft group with default settings and the policies of a mesh.
pub(crate) struct Target {
    pub(crate) replicas: Replicas,
    pub(crate) program: PathBuf,
    pub(crate) mesh: Mesh,
    /// Whether proxies send reports all the time, so that large replicas are never idle.
    pub(crate) gets_reports: bool,
    /// How long nothing must be written until the writes of an event count as finished.
    pub(crate) quiet_time: Duration,
    tokens_by_service: Vec<String>,
    /// Those of the running replicas.
    pids: BTreeMap<Place, u32>,
    /// The processes that have ended since [`Self::reset_peak`].
    ended: GroupUsage,
    earlier_peak_mib: f64,
    pub(crate) sandbox: Sandbox,
}

impl Target {
    /// Starts `program`, or else the `kuma-cp` beside this program.
    pub(crate) async fn start(program: Option<&Path>, mesh: Mesh, replicas: u8) -> Result<Self> {
        let sandbox = Sandbox::for_control_planes()?;
        let program = program.map_or_else(|| sandbox.bin("kuma-cp"), Path::to_owned);
        let mut target = Self {
            replicas: Replicas::with_program(program.clone()),
            program,
            mesh,
            gets_reports: false,
            quiet_time: Duration::ZERO,
            tokens_by_service: Vec::new(),
            pids: BTreeMap::new(),
            ended: GroupUsage::default(),
            earlier_peak_mib: 0.0,
            sandbox,
        };
        for _ in 0..replicas {
            target.add_replica().await?;
        }
        target.api()?.until(&format!("/meshes/{MESH}"), TIMEOUT, |_| true).await?;
        target.apply_all(policies::generate(mesh, sandbox::free_port()?)).await?;
        target.api()?.until(&format!("/meshes/{MESH}/meshtrusts"), TIMEOUT, |list| list["total"] == 1).await?;
        for service in 0..mesh.services {
            let token = target.api()?.dataplane_token(MESH, "", &workload(service)).await?;
            target.tokens_by_service.push(token);
        }
        Ok(target)
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = (Place, &ControlPlaneProcess)> {
        let all = self.replicas.iter().map(|(place, replica)| (place, &replica.control_plane));
        all.filter(|(place, _)| self.pids.contains_key(place))
    }

    pub(crate) fn pid(&self, place: Place) -> Result<u32> {
        self.pids.get(&place).copied().context("the replica is stopped")
    }

    /// The replica that gets the requests of the scenarios.
    pub(crate) fn api(&self) -> Result<&ControlPlaneProcess> {
        Ok(self.running().next().context("no replica runs")?.1)
    }

    /// The ports for proxies, also those of stopped replicas.
    pub(crate) fn ports(&self) -> Vec<u16> {
        self.replicas.iter().map(|(_, replica)| replica.control_plane.dp_port()).collect()
    }

    pub(crate) fn prepare_launch(&self, pod: usize, role: Role) -> Launch {
        Launch { pod, role, token: self.tokens_by_service[self.mesh.service(pod)].clone() }
    }

    /// Stores the Dataplanes of all Pods, and waits for their services.
    pub(crate) async fn store_dataplanes(&self) -> Result<()> {
        self.apply_all((0..self.mesh.pods).map(|pod| self.mesh.dataplane(pod))).await?;
        let path = format!("/meshes/{MESH}/meshservices?size=1");
        self.api()?.until(&path, TIMEOUT, |list| list["total"] == self.mesh.services).await.map(drop)
    }

    /// Starts another replica, and waits until it votes.
    pub(crate) async fn add_replica(&mut self) -> Result<()> {
        let place = self.replicas.launch(&self.sandbox, ReplicaSettings::default())?;
        self.until_ready(place).await?;
        self.replicas.until_it_votes(place).await
    }

    /// Sends a signal to replicas, and waits until they have ended.
    pub(crate) async fn stop(&mut self, places: &[Place], signal: Signal) -> Result<()> {
        let pids: Vec<_> = places.iter().filter_map(|place| self.pids.remove_entry(place)).collect();
        self.ended.add_ended(&GroupUsage::read(pids.iter().copied())?);
        for place in places {
            self.replicas.at(*place)?.control_plane.process().signal(signal)?;
        }
        for (place, pid) in pids {
            let has_ended =
                async || Ok(GroupUsage::read([(place, pid)]).map(|last| self.ended.add_ended(&last)).is_err());
            test_support::poll("a replica stops", TIMEOUT, has_ended, |has_ended| *has_ended).await?;
            self.replicas.at(place)?.control_plane.process().ended(TIMEOUT).await?;
        }
        Ok(())
    }

    /// Starts stopped replicas on their data.
    pub(crate) async fn start_again(&mut self, places: &[Place]) -> Result<()> {
        for place in places {
            self.replicas.at(*place)?.control_plane.launch_again()?;
        }
        for place in places {
            self.until_ready(*place).await?;
        }
        Ok(())
    }

    pub(crate) fn usage(&self) -> Result<GroupUsage> {
        let mut usage = GroupUsage::read(self.pids.clone()).context("the control plane")?;
        usage.add_ended(&self.ended);
        Ok(usage)
    }

    /// The peak of the whole run.
    pub(crate) fn peak_rss_mib(&self) -> Result<f64> {
        Ok(self.usage()?.peak_rss_mib().max(self.earlier_peak_mib))
    }

    /// Makes [`Self::usage`] forget earlier peaks.
    pub(crate) fn reset_peak(&mut self) -> Result<()> {
        (self.earlier_peak_mib, self.ended) = (self.peak_rss_mib()?, GroupUsage::default());
        // See proc_pid_clear_refs(5).
        let reset = |pid| std::fs::write(format!("/proc/{pid}/clear_refs"), "5");
        self.pids.values().try_for_each(reset).context("could not reset the peak RSS")
    }

    pub(crate) async fn until_idle(&self, fleet: &Fleet) -> Result<GroupUsage> {
        until_idle(|| self.usage(), fleet, Duration::from_secs(if self.gets_reports { 1 } else { 20 })).await
    }

    pub(crate) fn log_tails(&mut self) -> String {
        let tails = self.replicas.places().into_iter().filter_map(|place| {
            let tail = self.replicas.at(place).ok()?.control_plane.process().log_tail();
            Some(format!("the log of replica {place}:\n{tail}"))
        });
        tails.collect()
    }

    async fn until_ready(&mut self, place: Place) -> Result<()> {
        let replica = &mut self.replicas.at(place)?.control_plane;
        replica.ready(TIMEOUT).await?;
        let pid = replica.process().id().context("the control plane has ended")?;
        eprintln!("the control plane is process {pid}");
        self.pids.insert(place, pid);
        Ok(())
    }

    async fn apply_all(&self, resources: impl IntoIterator<Item = Value>) -> Result<()> {
        let writes = stream::iter(resources).map(async |resource| self.api()?.apply(&resource).await);
        writes.buffer_unordered(WRITERS).try_collect().await
    }
}
