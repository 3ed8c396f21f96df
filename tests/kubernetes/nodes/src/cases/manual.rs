//! Runs `docs/start/kubernetes.md` as it is written. The page is read at run time, so an edit needs no build.

use std::path::Path;

use anyhow::{Result, ensure};
use sandbox::manual;

use crate::harness::{Cluster, program, run, run_with};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/start/kubernetes.md");

/// From an empty cluster to mTLS and a canary route, and back.
pub(super) async fn get_started(cluster: &Cluster) -> Result<()> {
    let page = std::fs::read_to_string(PAGE)?;
    let home = tempfile::tempdir()?;
    std::os::unix::fs::symlink(program("kumactl")?, home.path().join("kumactl"))?;
    let terminal = format!("export HOME='{}'; cd; PATH=$HOME:$PATH REGISTRY=docker.io/library", home.path().display());
    let output = run_with(Path::new("bash"), &["-c", &format!("{terminal}\n{}", manual::script(&page))], "").await?;
    cluster.say(&output);
    let missing = manual::missing_output(&page, &output);
    ensure!(missing.is_none(), "the commands did not print {missing:?}");
    let kinds = "namespaces,crds,clusterroles,mutatingwebhookconfigurations,validatingwebhookconfigurations";
    let left = run(&format!("kubectl get {kinds} --output=name")).await?;
    ensure!(!left.contains("kuma"), "objects are left after the cleanup: {left}");
    Ok(())
}
