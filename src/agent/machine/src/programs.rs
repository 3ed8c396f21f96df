//! Finds this program, and runs other programs of the machine.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use anyhow::{Context, Result, ensure};

/// The path of kuma-dp that stays valid after an upgrade. It is read once, because an upgrade deletes the running file.
///
/// # Errors
/// If `/proc` is not mounted.
pub fn own_path() -> Result<&'static Path> {
    static PATH: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
        let resolved = std::env::current_exe().ok()?;
        // `install.sh` gives each release a directory, and points the link `current` beside it to the installed one.
        let linked = resolved.ancestors().nth(3).map(|releases| releases.join("current/bin/kuma-dp"));
        Some(linked.filter(|path| path.canonicalize().is_ok_and(|target| target == resolved)).unwrap_or(resolved))
    });
    PATH.as_deref().context("could not find the executable of kuma-dp; is /proc mounted?")
}

/// Runs a program to its end, and returns its output.
///
/// # Errors
/// If it cannot be started or fails, with its own message.
pub fn run_program(command: &mut Command) -> Result<String> {
    let name = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("could not run {name}"))?;
    ensure!(output.status.success(), "{name} failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
