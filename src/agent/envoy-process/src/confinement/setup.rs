//! Decides which files are protected from Envoy, and says why if some cannot be.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use machine::own_path;
use nix::sys::prctl;
use nix::unistd::geteuid;

use super::allow_list::ResolvedPath;
use super::flags::ConfinementFlags;
use super::log_files::LogFiles;

/// Directories in which Envoy must read files that appear after its start: a new `resolv.conf`, and its shared memory.
const ALWAYS_READABLE: [&str; 2] = ["/etc", "/dev/shm"];

/// The files and directories to protect.
#[derive(Clone, Debug, Default)]
pub struct ProtectedFiles {
    /// Envoy can neither read nor change these.
    pub secret: Vec<PathBuf>,
    /// Envoy cannot change these, because they decide whom kuma-dp trusts, or what it runs.
    pub trusted: Vec<PathBuf>,
}

/// The restrictions of the Envoy of this process.
#[derive(Default)]
pub struct Confinement {
    pub flags: ConfinementFlags,
    pub logs: LogFiles,
    /// Says which protection is missing, and why.
    pub gap: Option<String>,
}

impl Confinement {
    /// Confines Envoy as far as this machine allows, and logs a gap.
    pub async fn prepare(is_enabled: bool, files: ProtectedFiles, work_dir: &Path, envoy: &Path) -> Self {
        let confinement = match check_available(is_enabled, envoy).await {
            Ok(()) => Self::plan(files, work_dir),
            Err(error) => {
                let gap = format!("Envoy can read and change the credentials and the cache of kuma-dp: {error:#}");
                Self { gap: Some(gap), flags: ConfinementFlags::default(), ..Self::plan(files, work_dir) }
            }
        };
        if let Some(gap) = &confinement.gap {
            tracing::warn!("{gap}");
        }
        confinement
    }

    fn plan(files: ProtectedFiles, work_dir: &Path) -> Self {
        let make_absolute = |paths: Vec<PathBuf>| Vec::from_iter(paths.iter().flat_map(std::path::absolute));
        let mut deny_read = make_absolute(files.secret);
        let protected = [deny_read.clone(), make_absolute(files.trusted)].concat();
        // With a link in place of a pipe in the work directory, Envoy could make kuma-dp read a secret.
        let deny_write = [protected.clone(), vec![work_dir.to_owned()]].concat();
        let mut gap = None;
        deny_read.retain(|path| {
            let target = ResolvedPath::new(path).target;
            let Some(directory) = ALWAYS_READABLE.iter().find(|it| target.starts_with(it)) else { return true };
            let remedy = "move it to another directory, such as /var/lib";
            gap.get_or_insert(format!(
                "Envoy can read {}, because it needs all of {directory}: {remedy}",
                path.display()
            ));
            false
        });
        let logs = LogFiles::create(work_dir, protected);
        let allow_write = Vec::from_iter(logs.directory());
        Self {
            flags: ConfinementFlags { work_dir: Some(work_dir.to_owned()), deny_read, deny_write, allow_write },
            logs,
            gap,
        }
    }
}

async fn check_available(is_enabled: bool, envoy: &Path) -> Result<()> {
    ensure!(is_enabled, "KUMA_DATAPLANE_RUNTIME_CONFINE_ENVOY is false");
    // Landlock needs `no_new_privs`, which disables file capabilities.
    let has_capabilities = rustix::fs::getxattr(envoy, "security.capability", &mut [0_u8; 64]).is_ok();
    ensure!(
        !has_capabilities || geteuid().is_root() || prctl::get_no_new_privs()?,
        "{} would lose its file capabilities; replace them with AmbientCapabilities in systemd",
        envoy.display()
    );
    // In a child process, because a filter for system calls may kill the caller.
    let mut command = tokio::process::Command::new(own_path()?);
    let probe = command.arg("probe-landlock").stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).status();
    let is_available = probe.await.context("could not test for Landlock")?.success();
    ensure!(is_available, "Landlock is missing in the kernel, or a filter for system calls refuses it");
    Ok(())
}
