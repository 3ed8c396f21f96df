//! The control plane that is measured.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Sandbox};
use serde_json::Value;

use crate::mesh::{MESH, Mesh, policies};
use crate::plan::TIMEOUT;
use crate::usage::Usage;

/// Concurrent requests to the API.
const WRITERS: usize = 32;

/// A control plane is idle if it uses less than a tenth of a core for this long. Its controllers pause for half as long.
const IDLE_WINDOW: Duration = Duration::from_millis(100);

/// A control plane with default settings and the policies of a mesh.
pub(crate) struct Target {
    pub(crate) control_plane: ControlPlaneProcess,
    pub(crate) program: PathBuf,
    pub(crate) pid: u32,
    pub(crate) mesh: Mesh,
    pub(crate) sandbox: Sandbox,
}

impl Target {
    /// Starts `program`, or else the `kuma-cp` beside this program.
    pub(crate) async fn start(program: Option<&Path>, mesh: Mesh) -> Result<Self> {
        let sandbox = Sandbox::for_control_planes()?;
        let program = program.map_or_else(|| sandbox.bin("kuma-cp"), Path::to_owned);
        let mut control_plane =
            ControlPlaneProcess::launch_kuma(&sandbox, &program, "kuma-cp", ControlPlaneSettings::default())?;
        control_plane.ready(TIMEOUT).await?;
        control_plane.until(&format!("/meshes/{MESH}"), TIMEOUT, |_| true).await?;
        let pid = control_plane.process().id().context("the control plane has ended")?;
        let target = Self { control_plane, program, pid, mesh, sandbox };
        target.apply_all(policies::generate(mesh, sandbox::free_port()?)).await?;
        target.control_plane.until(&format!("/meshes/{MESH}/meshtrusts"), TIMEOUT, |list| list["total"] == 1).await?;
        Ok(target)
    }

    /// Stores the Dataplanes of all Pods, and waits for their services.
    pub(crate) async fn store_dataplanes(&self) -> Result<()> {
        self.apply_all((0..self.mesh.pods).map(|pod| self.mesh.dataplane(pod))).await?;
        let path = format!("/meshes/{MESH}/meshservices?size=1");
        self.control_plane.until(&path, TIMEOUT, |list| list["total"] == self.mesh.services).await.map(drop)
    }

    /// Starts the stopped control plane again.
    pub(crate) async fn start_again(&mut self) -> Result<()> {
        self.control_plane.start_again().await?;
        self.pid = self.control_plane.process().id().context("the control plane has ended")?;
        Ok(())
    }

    pub(crate) fn usage(&self) -> Result<Usage> {
        Usage::read(self.pid).context("the control plane")
    }

    /// Waits until the control plane is idle and the counter `activity` stands still. Returns the usage at that time.
    pub(crate) async fn until_idle(&self, activity: impl Fn() -> usize) -> Result<Usage> {
        let start = Instant::now();
        loop {
            let (before, count) = (self.usage()?, activity());
            tokio::time::sleep(IDLE_WINDOW).await;
            let after = self.usage()?;
            if activity() == count && after.cpu_since(&before) < IDLE_WINDOW / 10 {
                return Ok(after);
            }
            ensure!(start.elapsed() < TIMEOUT, "the control plane is still busy after {TIMEOUT:?}");
        }
    }

    async fn apply_all(&self, resources: impl IntoIterator<Item = Value>) -> Result<()> {
        let writes = stream::iter(resources).map(async |resource| self.control_plane.apply(&resource).await);
        writes.buffer_unordered(WRITERS).try_collect().await
    }
}
