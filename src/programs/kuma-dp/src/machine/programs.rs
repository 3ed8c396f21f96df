//! Runs other programs of the machine.

use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Runs a program to its end, and returns its output.
///
/// # Errors
/// If it cannot be started or fails, with its own message.
pub(crate) fn run_program(command: &mut Command) -> Result<String> {
    let name = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("could not run {name}"))?;
    ensure!(output.status.success(), "{name} failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
