//! The packaged programs of Kubernetes.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

/// The directory with `etcd`, `kube-apiserver`, `kubelet`, `kubectl`, `helm`, `coredns` and the other programs of a
/// cluster. `tests/tools.sh` installs them if they are missing.
///
/// # Errors
/// When they cannot be installed.
pub async fn programs() -> Result<PathBuf> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tools.sh");
    let output = Command::new(&script).output().await.with_context(|| format!("could not run {}", script.display()))?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim_end());
    Ok(String::from_utf8(output.stdout)?.trim_end().into())
}
