//! The servers of the cluster, and the order in which they and the nodes start.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use sandbox::Process;
use test_cluster::TestCluster;

use super::{machine, node};
use crate::harness::{Cluster, NODE_ADDRESS, NODES, has_condition};

/// The processes of a cluster. They end with this one.
pub(crate) struct Servers {
    _api: TestCluster,
    _processes: Vec<Process>,
}

impl Servers {
    /// Starts a cluster, with programs and images from `directory`.
    ///
    /// # Errors
    /// When a part does not start; with the end of its log.
    pub(crate) async fn start(directory: &Path) -> Result<(Self, Cluster)> {
        let mut processes = machine::set_up(directory).await?;
        let api = TestCluster::start_at(directory.join("bin"), NODE_ADDRESS).await?;
        fs::copy(api.kubeconfig()?, directory.join("kubeconfig")).context("could not write the kubeconfig")?;
        processes.extend(start_controllers(directory, api.directory())?);
        let cluster = Cluster::connect(directory).await?;
        for node in &NODES {
            processes.push(node::start_runtime(node, directory).await?);
        }
        for image in fs::read_dir(directory.join("images")).context("could not list images")? {
            cluster.import_image(&image.context("could not list images")?.path()).await?;
        }
        for node in &NODES {
            processes.extend(node::start_agents(node, directory)?);
        }
        for node in &NODES {
            let path = format!("/api/v1/nodes/{}", node.name);
            cluster.until("the node is ready", &path, |node| has_condition(node, "Ready")).await?;
        }
        Ok((Self { _api: api, _processes: processes }, cluster))
    }
}

/// The controller manager, the scheduler and the name server. `keys` is the directory of the API server.
fn start_controllers(directory: &Path, keys: &Path) -> Result<[Process; 3]> {
    let start = |name: &str, arguments: &[&str]| {
        Process::start(name, &directory.join("bin").join(name), arguments, &[], directory.join(format!("{name}.log")))
    };
    let kubeconfig = directory.join("kubeconfig");
    let keys = keys.display();
    let config = format!("--kubeconfig={}", kubeconfig.display());
    let of_manager = [
        config.as_str(),
        &format!("--service-account-private-key-file={keys}/accounts.key"),
        &format!("--root-ca-file={keys}/ca.crt"),
        "--leader-elect=false",
        "--use-service-account-credentials",
        // A busy machine must not look like a lost node.
        "--node-monitor-grace-period=10m",
    ];
    let names = format!(
        ".:53 {{\n errors\n kubernetes cluster.local in-addr.arpa {{\n  kubeconfig {} test\n }}\n}}\n",
        kubeconfig.display()
    );
    let corefile = directory.join("Corefile");
    fs::write(&corefile, names).context("could not write the Corefile")?;
    Ok([
        start("kube-controller-manager", &of_manager)?,
        start("kube-scheduler", &[&config, "--leader-elect=false"])?,
        start("coredns", &["-conf", &corefile.to_string_lossy()])?,
    ])
}
