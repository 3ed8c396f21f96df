//! What happens on the machine itself: programs and images are made, and everything else is started in namespaces of
//! its own, with which it ends.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use images::{Catalog, Files, IMAGES, Image, find_program};
use nix::unistd::Uid;
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

/// Debian packages with the other programs of a node, and a file of each.
const PACKAGES: [(&str, &str); 4] = [
    ("containerd", "/usr/bin/containerd"),
    ("runc", "/usr/sbin/runc"),
    ("containernetworking-plugins", "/usr/lib/cni/bridge"),
    ("iptables", "/usr/sbin/iptables"),
];

/// Where the kernel keeps its control groups.
const CGROUPS: &str = "/sys/fs/cgroup";

/// Runs this program again as the first process of its own namespaces, and removes what is left of it.
pub(crate) async fn run(keep: bool) -> Result<()> {
    ensure!(Uid::effective().is_root(), "a node of a cluster needs root: it makes networks and mounts");
    let missing: Vec<_> =
        PACKAGES.iter().filter(|(_, file)| !Path::new(file).exists()).map(|(name, _)| *name).collect();
    ensure!(missing.is_empty(), "a node of a cluster needs more programs: apt-get install {}", missing.join(" "));
    let directory = tempfile::Builder::new().prefix("kuma-nodes-").tempdir().context("could not make a directory")?;
    std::os::unix::fs::symlink(test_cluster::programs().await?, directory.path().join("bin"))
        .context("could not link the programs")?;
    write_images(directory.path()).await?;
    for group in cgroups(directory.path()) {
        fs::create_dir(&group).with_context(|| format!("could not make {}", group.display()))?;
    }
    let ended = run_inside(directory.path(), keep).await;
    remove_cgroups(directory.path()).await;
    ended
}

/// Whatever ends first takes the rest with it: this process, or the first one inside.
async fn run_inside(directory: &Path, keep: bool) -> Result<()> {
    let me = std::env::current_exe().context("could not find my own executable")?;
    let mut child = Command::new("setpriv")
        .args(["--pdeathsig", "KILL", "unshare", "--mount", "--net", "--pid", "--fork", "--kill-child"])
        .arg(me)
        .arg("inside")
        .args(keep.then_some("--keep"))
        .arg(directory)
        .env("TMPDIR", directory)
        .kill_on_drop(true)
        .spawn()
        .context("could not run setpriv and unshare: apt-get install util-linux")?;
    let mut terminate = signal(SignalKind::terminate()).context("could not wait for signals")?;
    tokio::select! {
        status = child.wait() => {
            let status = status.context("could not wait for the cluster")?;
            ensure!(status.success(), "not everything was shown, the reason is above");
        }
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
    }
    child.kill().await.context("could not end the cluster")
}

/// Writes the images of the project, and those of the tests.
async fn write_images(directory: &Path) -> Result<()> {
    let me = std::env::current_exe().context("could not find my own executable")?;
    let bin_dir = me.parent().context("my own executable has no directory")?.to_owned();
    let envoy = sandbox::envoy::find_or_fetch(&bin_dir).await?;
    let directory = directory.to_owned();
    let write = move || {
        let catalog = Catalog::new(&bin_dir, &envoy)?;
        let of_project =
            IMAGES.map(|name| anyhow::Ok((format!("{name}:{}", env!("CARGO_PKG_VERSION")), catalog.image(name)?)));
        let kubectl = directory.join("bin/kubectl");
        let sleep = find_program("sleep", "coreutils")?;
        let of_tests = [
            ("registry.k8s.io/pause:3.10", image(&sleep, &["/usr/bin/sleep", "infinity"])),
            ("registry.k8s.io/kubectl:v1.36.3", image(&kubectl, &["/usr/bin/kubectl"])),
            ("workload:test", image(&me, &["/usr/bin/workload"])),
        ];
        let of_tests = of_tests.map(|(name, image)| Ok((name.to_owned(), image?)));
        for (i, image) in of_project.into_iter().chain(of_tests).enumerate() {
            let (name, image) = image?;
            images::write(&image, &name, &directory.join(format!("images/{i}.tar")))?;
        }
        Ok(())
    };
    tokio::task::spawn_blocking(write).await.context("could not write images")?
}

/// An image with one program.
fn image(program: &Path, command: &[&str]) -> Result<Image> {
    let mut files = Files::default();
    files.add_program(program, command.first().copied().unwrap_or_default())?;
    // Brings the dynamic loader, which the packaged kubectl needs although ldd lists none for it.
    files.add_program(&find_program("true", "coreutils")?, "/usr/bin/true")?;
    files.add_shared_directory("/tmp");
    // An HTTP client wants to see authorities, also if it needs none.
    files.add_own("/etc/ssl/certs/ca-certificates.crt", "ca-certificates")?;
    Ok(Image { files, command: command.iter().map(|part| (*part).to_owned()).collect(), user: "1000:1000".to_owned() })
}

/// The control group of a cluster, in each hierarchy of the kernel. Version 2 has only one.
fn cgroups(directory: &Path) -> Vec<PathBuf> {
    let root = Path::new(CGROUPS);
    let name = directory.file_name().unwrap_or_default();
    if root.join("cgroup.controllers").exists() {
        return vec![root.join(name)];
    }
    let hierarchies = fs::read_dir(root).into_iter().flatten().flatten().filter(|entry| !entry.path().is_symlink());
    hierarchies.map(|entry| entry.path().join(name)).collect()
}

/// Removes the control groups, which outlive their processes.
async fn remove_cgroups(directory: &Path) {
    let groups = cgroups(directory);
    // The processes inside end a moment later than the first one.
    for _ in 0..100 {
        groups.iter().for_each(|group| remove_group(group));
        if !groups.iter().any(|group| group.exists()) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    eprintln!("control groups are left: {}/*/{}", CGROUPS, directory.file_name().unwrap_or_default().display());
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
