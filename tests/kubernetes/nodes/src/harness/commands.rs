//! Programs that run and end.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, bail};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// Runs a program with `input`, and gives what it prints.
///
/// # Errors
/// When it fails; with what it says.
pub(crate) async fn run_with<A: AsRef<OsStr>>(program: &Path, arguments: &[A], input: &str) -> Result<String> {
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("could not run {}", program.display()))?;
    let mut stdin = child.stdin.take().context("a program has no input")?;
    let write = async {
        // It may end before it has read everything; its status tells why.
        stdin.write_all(input.as_bytes()).await.ok();
        drop(stdin);
    };
    let (output, ()) = tokio::join!(child.wait_with_output(), write);
    let output = output.context("could not wait for a program")?;
    if !output.status.success() {
        let arguments: Vec<_> = arguments.iter().map(|argument| argument.as_ref().to_string_lossy()).collect();
        let out = String::from_utf8_lossy(&output.stdout);
        let err = String::from_utf8_lossy(&output.stderr);
        bail!("{} {}: {}{}", program.display(), arguments.join(" "), out, err.trim_end());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs a command line of words.
///
/// # Errors
/// When it fails; with what it says.
pub(crate) async fn run(line: &str) -> Result<String> {
    let words: Vec<_> = line.split_whitespace().collect();
    let (program, arguments) = words.split_first().context("there is no program")?;
    run_with(Path::new(program), arguments, "").await
}
