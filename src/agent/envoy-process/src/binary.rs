//! Which Envoy is run, and which version it is.

use std::ffi::OsStr;
use std::ops::Range;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use machine::own_path;
use serde::Serialize;

/// The default of `--binary-path`.
pub const DEFAULT_PATH: &str = "envoy";
/// The versions of Envoy that this kuma-dp was made for. Earlier ones have CVE-2026-73548.
const MADE_FOR: Range<[u32; 3]> = [1, 39, 1]..[1, 41, 0];

/// The version of an Envoy, as it is reported to the control plane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BinaryVersion {
    pub version: String,
    pub(crate) build: String,
    pub kuma_dp_compatible: bool,
}

impl BinaryVersion {
    /// Whether it is older than those that kuma-dp was made for.
    pub fn is_outdated(&self) -> bool {
        numbers(&self.version).is_some_and(|numbers| numbers < MADE_FOR.start)
    }

    /// Whether a draining Envoy resets WebSockets toward the end of its drain time, unless a runtime guard is turned off.
    pub fn resets_drained_streams(&self) -> bool {
        numbers(&self.version).is_some_and(|numbers| numbers >= [1, 40, 0])
    }
}

/// Finds the executable: the configured path (searched in `PATH` if it has no slash), then `envoy` beside kuma-dp.
/// With the default path, `envoy`, the Envoy of the release comes first.
///
/// # Errors
/// When there is none, with the places that were looked at.
pub fn find(configured: &str) -> Result<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let beside = own_path().ok().and_then(|exe| Some(exe.parent()?.join("envoy")));
    let candidates = candidates(configured, &path, beside.clone());
    let prefix = own_path().ok().and_then(|exe| exe.ancestors().nth(2)).filter(|_| configured == DEFAULT_PATH);
    let packaged = prefix.map(|prefix| prefix.join("libexec/kuma/envoy")).filter(|envoy| has_our_owner(envoy));
    match packaged.iter().chain(&candidates).find(|path| is_executable(path)) {
        Some(path) => Ok(path.clone()),
        None => {
            let looked_at: Vec<_> = std::iter::once(PathBuf::from(configured)).chain(beside).collect();
            bail!("could not find the Envoy executable at {looked_at:?}: install Envoy, or set --binary-path")
        }
    }
}

/// Finds `kuma-cp`, which runs the replica of a zone ingress: beside kuma-dp, or else in `PATH`.
///
/// # Errors
/// If it is not installed.
pub fn find_replica() -> Result<PathBuf> {
    const NAME: &str = "kuma-cp";
    let beside = own_path().ok().map(|exe| exe.with_file_name(NAME));
    let in_path = candidates(NAME, &std::env::var_os("PATH").unwrap_or_default(), None);
    let found = beside.into_iter().chain(in_path).find(|path| is_executable(path));
    found.context("an ingress replica needs the program kuma-cp: install it in the directory of kuma-dp or in PATH")
}

/// Where Envoy may be. Nothing is searched in the current directory, because others may write there.
fn candidates(configured: &str, path: &OsStr, beside: Option<PathBuf>) -> Vec<PathBuf> {
    let mut candidates: Vec<_> = if configured.contains('/') {
        vec![PathBuf::from(configured)]
    } else {
        // An empty entry of `PATH` means the current directory.
        std::env::split_paths(path).filter(|dir| dir.is_absolute()).map(|dir| dir.join(configured)).collect()
    };
    candidates.extend(beside);
    candidates
}

/// Whether the packaged Envoy and its two directories belong to root or to the owner of kuma-dp. For
/// `/tmp/bin/kuma-dp`, anyone could create them.
fn has_our_owner(envoy: &Path) -> bool {
    let owner = |path: &Path| path.symlink_metadata().ok().map(|metadata| metadata.uid());
    envoy.ancestors().take(3).all(|path| [Some(0), own_path().ok().and_then(owner)].contains(&owner(path)))
}

fn is_executable(path: &Path) -> bool {
    std::fs::metadata(path).is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o111 != 0)
}

/// Asks the executable for its version.
///
/// # Errors
/// When it cannot be run or says something else.
pub async fn version(binary: &Path) -> Result<BinaryVersion> {
    let output = tokio::process::Command::new(binary)
        .arg("--version")
        .output()
        .await
        .with_context(|| format!("could not run {} --version", binary.display()))?;
    anyhow::ensure!(
        output.status.success(),
        "{} --version has ended with {}: install Envoy again",
        binary.display(),
        output.status
    );
    parse(&String::from_utf8_lossy(&output.stdout))
}

fn parse(text: &str) -> Result<BinaryVersion> {
    let build = text.split_once("version:").map_or("", |(_, build)| build.trim());
    let parts: Vec<_> = build.split('/').collect();
    let [_, version, _, _, _] = parts.as_slice() else {
        bail!("could not parse the output of `envoy --version`: {build}");
    };
    let version = (*version).to_owned();
    let build = build.to_owned();
    let kuma_dp_compatible = is_compatible(&version);
    Ok(BinaryVersion { version, build, kuma_dp_compatible })
}

fn is_compatible(version: &str) -> bool {
    numbers(version).is_some_and(|numbers| MADE_FOR.contains(&numbers))
}

fn numbers(version: &str) -> Option<[u32; 3]> {
    let core = version.split(['-', '+']).next().unwrap_or_default();
    let numbers: Option<Vec<u32>> = core.split('.').map(|n| n.parse().ok()).collect();
    numbers?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_the_second_part() {
        let version = parse("envoy  version: 5bd1a/1.39.2/Clean/RELEASE/BoringSSL\n").unwrap();
        assert_eq!(version.version, "1.39.2");
        assert_eq!(version.build, "5bd1a/1.39.2/Clean/RELEASE/BoringSSL");
        assert!(version.kuma_dp_compatible);
        assert_eq!(["1.39.0", "1.40.0", "1.41.0-dev"].map(is_compatible), [false, true, false]);
    }

    #[test]
    fn another_format_is_named() {
        let error = parse("envoy version: 1.2.3").unwrap_err().to_string();
        assert_eq!(error, "could not parse the output of `envoy --version`: 1.2.3");
    }

    #[test]
    fn a_missing_binary_lists_the_places() {
        let error = find("/nowhere/envoy-x").unwrap_err().to_string();
        assert!(error.contains("could not find the Envoy executable at [\"/nowhere/envoy-x\""));
    }

    #[test]
    fn nothing_is_searched_in_the_current_directory() {
        let beside = PathBuf::from("/opt/kuma/envoy");
        let found = |configured| candidates(configured, OsStr::new(":.:bin:/usr/bin:"), Some(beside.clone()));
        assert_eq!(found("envoy"), [Path::new("/usr/bin/envoy"), &beside]);
        assert_eq!(found("./envoy"), [Path::new("./envoy"), &beside], "unless the operator wants it");
    }
}
