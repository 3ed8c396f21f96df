//! Connects the cluster to a fleet of machines, as the zone `k8s`.

use anyhow::Result;
use fleet::Fleet;
use tokio::runtime::Handle;

use crate::harness::{Cluster, NODE_ADDRESS, run};

/// Machines reach the node, but no address of a Pod or a Service.
pub(super) fn connect_networks(fleet: &Fleet, runtime: &Handle) -> Result<()> {
    fleet.router().sh(&format!(
        "ip link add cluster up type veth peer name machines netns {}; ip route add {NODE_ADDRESS} dev cluster",
        std::process::id()
    ));
    for line in [
        "ip link set machines up".to_owned(),
        format!("ip route add 10.77.0.0/16 via {} dev machines onlink", fleet.router().ip()),
        format!("iptables -t nat -A POSTROUTING -o machines -j SNAT --to-source {NODE_ADDRESS}"),
    ] {
        runtime.block_on(run(&line))?;
    }
    Ok(())
}

/// Installs the chart with a join token and a zone ingress.
pub(super) async fn install_zone(cluster: &Cluster, token: &str) -> Result<()> {
    run("kubectl create namespace kuma-system").await?;
    let secret =
        ["--namespace=kuma-system", "create", "secret", "generic", "join-token", "--from-file=token=/dev/stdin"];
    cluster.kubectl(&secret, token).await?;
    let flags = [
        "--zone=k8s",
        "--set=gateways.namespaces={*}",
        "--set=controlPlane.joinToken.secretName=join-token",
        "--set=meshes[0].name=default,meshes[0].ingress.enabled=true",
        "--set=meshZoneProxyDefaults.ingress.service.type=NodePort",
    ];
    cluster.install(&flags).await?;
    run("kubectl --namespace=kuma-system rollout status deployment/kuma-default-ingress --timeout=180s").await.map(drop)
}
