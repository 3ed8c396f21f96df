//! Restricts this process and its children with Landlock.
//!
//! A restricted process also cannot trace one that is not restricted, or read its memory and descriptors in `/proc`. Only root
//! can still read its environment.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use landlock::{
    ABI, AccessFs, BitFlags, PathBeneath, Ruleset, RulesetAttr, RulesetCreated, RulesetCreatedAttr, RulesetStatus,
};
use nix::libc::O_PATH;

use super::allow_list::{FileId, ResolvedPath, is_virtual, list_allowed, list_locations};
use super::flags::ConfinementFlags;

/// The kinds of changes that Landlock checks. Kernels before Linux 6.2 know only some. A new socket changes no file.
fn list_changes() -> BitFlags<AccessFs> {
    AccessFs::from_write(ABI::V3) & !AccessFs::MakeSock
}

fn create() -> Result<RulesetCreated> {
    Ok(Ruleset::default().handle_access(list_changes() | AccessFs::ReadFile)?.create()?)
}

fn enforce(ruleset: RulesetCreated) -> Result<()> {
    let is_enforced = ruleset.restrict_self()?.ruleset != RulesetStatus::NotEnforced;
    ensure!(is_enforced, "the kernel or a filter for system calls does not offer Landlock");
    Ok(())
}

/// Makes each system call of Landlock, after which this process cannot open files.
///
/// # Errors
/// If Landlock is not available.
pub fn probe_landlock() -> Result<()> {
    enforce(create()?.add_rule(PathBeneath::new(open(Path::new("/"))?, AccessFs::ReadFile))?)
}

/// Restricts this process, which has one thread and is about to become `program`.
///
/// # Errors
/// If Landlock is not available.
pub(crate) fn restrict(flags: &ConfinementFlags, program: &Path) -> Result<()> {
    let Some(work_dir) = &flags.work_dir else { return Ok(()) };
    close_inherited(&flags.deny_read)?;
    let secrets = flags.deny_read.iter().map(|path| ResolvedPath::new(path).target);
    let unreadable = Vec::from_iter(secrets.filter(|path| !is_virtual(path)));
    let unwritable = list_locations(&flags.deny_write);
    // Envoy deletes a socket before it listens there, and it has sockets in the work directory.
    let undeletable = Vec::from_iter(unwritable.iter().filter(|path| !path.starts_with(work_dir)).cloned());
    // An access log in /dev/stdout opens the file to which the output is redirected.
    let output = Some(PathBuf::from("/proc/self/fd/1")).filter(|path| path.is_file());
    let rules: [(Vec<PathBuf>, BitFlags<AccessFs>); 6] = [
        (list_allowed(&unreadable), AccessFs::ReadFile.into()),
        (vec![program.to_owned()], AccessFs::ReadFile.into()),
        (list_allowed(&unwritable), list_changes()),
        (flags.allow_write.iter().cloned().chain(output).collect(), AccessFs::WriteFile.into()),
        (list_allowed(&undeletable), AccessFs::RemoveFile.into()),
        (vec![work_dir.clone()], AccessFs::RemoveFile.into()),
    ];
    let mut ruleset = create()?;
    for (paths, access) in rules {
        // A file may be gone by now, and the kernel refuses rules for some, such as a mounted namespace. Both stay denied.
        for file in paths.iter().flat_map(|path| open(path)) {
            let Ok(metadata) = file.metadata() else { continue };
            let access = if metadata.is_dir() { access } else { access & AccessFs::from_file(ABI::V3) };
            if !access.is_empty() {
                (&mut ruleset).add_rule(PathBeneath::new(file, access)).ok();
            }
        }
    }
    enforce(ruleset)
}

fn open(path: &Path) -> std::io::Result<File> {
    File::options().read(true).custom_flags(O_PATH).open(path)
}

/// Closes the descriptors of secret files, as with `--dataplane-token-file /dev/fd/3`. Landlock does not check open files.
fn close_inherited(secrets: &[PathBuf]) -> Result<()> {
    let secrets = Vec::from_iter(secrets.iter().filter_map(|path| FileId::read(path)));
    for entry in Path::new("/proc/self/fd").read_dir()?.flatten() {
        if let Some(descriptor @ 3..) = entry.file_name().to_str().and_then(|name| name.parse::<i32>().ok())
            && FileId::read(&entry.path()).is_some_and(|file| secrets.contains(&file))
        {
            nix::unistd::close(descriptor)?;
        }
    }
    Ok(())
}
