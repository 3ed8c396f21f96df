//! What happens on the machine itself: programs and images are made, and everything else is started in namespaces of
//! its own, with which it ends.

use std::cell::Cell;
use std::fs;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, stream};
use nix::unistd::Uid;
use tempfile::TempDir;
use test_support::poll;
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

use super::{node, test_images};
use crate::harness::{CLUSTER_VARIABLE, Case, NODES};

/// Debian packages with the other programs of a node, and a file of each.
const PACKAGES: [(&str, &str); 4] = [
    ("containerd", "/usr/bin/containerd"),
    ("runc", "/usr/sbin/runc"),
    ("containernetworking-plugins", "/usr/lib/cni/bridge"),
    ("iptables", "/usr/sbin/iptables"),
];

/// Where the kernel keeps its control groups.
const CGROUPS: &str = "/sys/fs/cgroup";

/// Runs the cases that can share a cluster on one, and each of the others on its own. `clusters` of them run at a time.
pub(crate) async fn run(cases: &[&Case], clusters: NonZeroUsize, keep: bool) -> Result<()> {
    ensure!(Uid::effective().is_root(), "a node of a cluster needs root: it makes networks and mounts");
    let missing: Vec<_> =
        PACKAGES.iter().filter(|(_, file)| !Path::new(file).exists()).map(|(name, _)| *name).collect();
    ensure!(missing.is_empty(), "a node of a cluster needs more programs: apt-get install {}", missing.join(" "));
    let me = std::env::current_exe().context("could not find this executable")?;
    let envoy = sandbox::envoy::find_or_fetch(me.parent().context("this executable has no directory")?).await?;
    let tools = test_cluster::programs().await?;
    let images = tempfile::Builder::new().prefix("kuma-images-").tempdir().context("could not create a directory")?;
    tokio::task::block_in_place(|| test_images::write(&me, &envoy, &tools, images.path()))?;
    let (own, shared): (Vec<&Case>, Vec<&Case>) = cases.iter().partition(|case| case.needs_own_cluster());
    let groups = std::iter::once(&shared[..]).chain(own.chunks(1)).filter(|cases| !cases.is_empty());
    let interrupted = Cell::new(false);
    let run_group = async |cases: &[&Case]| {
        ensure!(!interrupted.get(), "interrupted");
        let directory = create_directory(&tools, images.path())?;
        let result = run_inside(&me, directory.path(), cases, keep).await;
        interrupted.set(interrupted.get() || result.is_err());
        remove_cgroups(directory.path()).await;
        result
    };
    // An error does not drop the other clusters, which must remove their control groups.
    let results: Vec<Result<bool>> =
        stream::iter(groups).map(&run_group).buffer_unordered(clusters.get()).collect().await;
    let has_passed = results.into_iter().collect::<Result<Vec<_>>>()?.into_iter().all(|has_passed| has_passed);
    ensure!(has_passed, "some cases failed, see above");
    println!("{} cases passed", cases.len());
    Ok(())
}

/// Creates the directory and the control groups of a cluster.
fn create_directory(tools: &Path, images: &Path) -> Result<TempDir> {
    let directory = tempfile::Builder::new().prefix("kuma-nodes-").tempdir().context("could not create a directory")?;
    for (name, target) in [("bin", tools), ("images", images)] {
        std::os::unix::fs::symlink(target, directory.path().join(name)).context("could not create a link")?;
    }
    for group in cgroups(directory.path()) {
        fs::create_dir(&group).with_context(|| format!("could not create {}", group.display()))?;
    }
    Ok(directory)
}

/// Runs this program in new namespaces, which end with it or with this process. Returns whether the
/// cases passed.
async fn run_inside(me: &Path, directory: &Path, cases: &[&Case], keep: bool) -> Result<bool> {
    let mut child = Command::new("setpriv")
        .args(["--pdeathsig", "KILL", "unshare", "--mount", "--net", "--pid", "--fork", "--kill-child"])
        // As the first process, the shell reaps the orphans.
        .args(["sh", "-c", r#""$@"; exit"#, "init"])
        .arg(me)
        .arg("--init")
        .args(keep.then_some("--keep"))
        .args(cases.iter().map(|case| case.name))
        .env("TMPDIR", directory)
        .env(CLUSTER_VARIABLE, directory)
        .env("KUBECONFIG", directory.join("kubeconfig"))
        .env("PATH", format!("{}/bin:{}", directory.display(), std::env::var("PATH").unwrap_or_default()))
        .kill_on_drop(true)
        .spawn()
        .context("could not run setpriv and unshare: apt-get install util-linux")?;
    let mut terminate = signal(SignalKind::terminate()).context("could not wait for signals")?;
    tokio::select! {
        status = child.wait() => return Ok(status.context("could not wait for the cluster")?.success()),
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
    }
    child.kill().await.context("could not stop the cluster")?;
    anyhow::bail!("interrupted")
}

/// The control groups of the nodes, in each hierarchy of the kernel. Version 2 has only one.
fn cgroups(directory: &Path) -> Vec<PathBuf> {
    let root = Path::new(CGROUPS);
    let names = || NODES.iter().map(|node| node::cgroup_name(node, directory));
    if root.join("cgroup.controllers").exists() {
        return names().map(|name| root.join(name)).collect();
    }
    let hierarchies = fs::read_dir(root).into_iter().flatten().flatten().filter(|entry| !entry.path().is_symlink());
    hierarchies.flat_map(|entry| names().map(move |name| entry.path().join(name))).collect()
}

/// Removes the control groups, which outlive their processes.
async fn remove_cgroups(directory: &Path) {
    let groups = cgroups(directory);
    // The processes inside end a moment later than the first one.
    let remove = async || {
        groups.iter().for_each(|group| remove_group(group));
        Ok(groups.iter().filter(|group| group.exists()).collect::<Vec<_>>())
    };
    if let Err(error) = poll("no control group is left", Duration::from_secs(5), remove, Vec::is_empty).await {
        eprintln!("{error}");
    }
}

/// Removes a group and those in it. The files in their directories are not files.
fn remove_group(group: &Path) {
    for entry in fs::read_dir(group).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove_group(&entry.path());
        }
    }
    // Fails as long as a process is in it.
    fs::remove_dir(group).ok();
}
