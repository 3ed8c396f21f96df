//! What the client notices when Pods come and go.

use anyhow::Result;
use serde_json::Value;
use test_support::until;
use tokio::time::Instant;

use super::shop::Shop;
use crate::cases::kubeconfig::ClusterUser;

/// How many answers the client must get after a change.
const MORE: u64 = 100;

/// All Pods of the server are replaced, one after the other.
pub(super) async fn rolling_update(shop: &Shop<'_>) -> Result<()> {
    let before = shop.tally().await?;
    shop.cluster.kubectl(&["--namespace=shop", "rollout", "restart", "deployment/server"], "").await?;
    shop.cluster.kubectl(&["--namespace=shop", "rollout", "status", "deployment/server", "--timeout=180s"], "").await?;
    gone(shop, "app=server", 2).await?;
    shop.cluster.say(format!("rolling update of the server: {}", shop.failed_since(&before, MORE).await?));
    Ok(())
}

/// The first Pod of a service is reached when it is ready.
pub(super) async fn first_pod(shop: &Shop<'_>) -> Result<()> {
    shop.cluster.kubectl(&["--namespace=shop", "scale", "deployment/server", "--replicas=0"], "").await?;
    shop.until("no server is left", |tally| tally.last.starts_with("503")).await?;
    let began = Instant::now();
    shop.cluster.kubectl(&["--namespace=shop", "scale", "deployment/server", "--replicas=2"], "").await?;
    let path = "/apis/apps/v1/namespaces/shop/deployments/server";
    let is_ready = |deployment: &Value| deployment["status"]["readyReplicas"].as_u64() >= Some(1);
    shop.cluster.until("a server is ready", path, is_ready).await?;
    let ready = Instant::now();
    shop.until("an answer", |tally| tally.last.contains(" saw ")).await?;
    let until_ready = (ready - began).as_millis();
    let until_answer = ready.elapsed().as_millis();
    shop.cluster
        .say(format!("the first server is ready after {until_ready} ms, and answers at most {until_answer} ms later"));
    shop.cluster.kubectl(&["--namespace=shop", "rollout", "status", "deployment/server", "--timeout=180s"], "").await?;
    Ok(())
}

/// One of two Pods is killed without notice.
pub(super) async fn death_of_a_pod(shop: &Shop<'_>) -> Result<()> {
    let path = "/api/v1/namespaces/shop/pods?labelSelector=app%3Dserver";
    let pods = shop.cluster.get(path).await?;
    let name = pods["items"][0]["metadata"]["name"].as_str().unwrap_or_default().to_owned();
    let before = shop.tally().await?;
    shop.cluster.kubectl(&["--namespace=shop", "delete", "pod", &name, "--grace-period=0", "--force"], "").await?;
    shop.cluster.kubectl(&["--namespace=shop", "rollout", "status", "deployment/server", "--timeout=180s"], "").await?;
    shop.cluster.say(format!("one of two servers killed: {}", shop.failed_since(&before, MORE).await?));
    Ok(())
}

/// The only control plane is replaced. Proxies go on, and the new one serves them.
pub(super) async fn control_plane_restart(shop: &Shop<'_>) -> Result<()> {
    let before = shop.tally().await?;
    let began = Instant::now();
    shop.cluster
        .kubectl(&["--namespace=kuma-system", "delete", "pod", "--selector=app=kuma-control-plane"], "")
        .await?;
    let rollout = ["--namespace=kuma-system", "rollout", "status", "deployment/kuma-control-plane", "--timeout=180s"];
    shop.cluster.kubectl(&rollout, "").await?;
    shop.cluster.say(format!("the control plane is back after {} ms", began.elapsed().as_millis()));
    let path = "/apis/kuma.io/v1alpha1/namespaces/shop/meshtrafficpermissions/client-to-server";
    shop.cluster.say(format!("restart of the control plane: {}", shop.failed_since(&before, MORE).await?));
    shop.cluster.delete(path).await?;
    let began = Instant::now();
    shop.until("a denied request", |tally| tally.last.starts_with("403")).await?;
    shop.cluster.say(format!("a change reaches the proxies {} ms after it was written", began.elapsed().as_millis()));
    shop.apply(include_str!("../../../manifests/permission.yaml")).await?;
    shop.until_permitted().await.map(drop)
}

/// The sidecar of a ready Pod cannot reach the control plane, so its endpoints become outdated.
pub(super) async fn disconnected_sidecar(shop: &Shop<'_>) -> Result<()> {
    let admin = ClusterUser::admin().await?;
    admin.kumactl("connect").await?;
    let rule = format!("PREROUTING -t raw -s {} -p tcp --dport 5678 -j DROP", shop.client);
    shop.cluster.on_all_nodes(&format!("iptables -A {rule}")).await?;
    until("check fails", async || admin.fails("check", "SidecarDisconnected").await, |()| true).await?;
    shop.cluster.on_all_nodes(&format!("iptables -D {rule}")).await?;
    until("check passes", async || admin.kumactl("check").await, |_| true).await?;
    shop.cluster.say("kumactl check fails while a sidecar is cut off from the control plane");
    Ok(())
}

/// Waits until no more than `count` Pods with a label are left: the others have ended.
async fn gone(shop: &Shop<'_>, label: &str, count: usize) -> Result<()> {
    let path = format!("/api/v1/namespaces/shop/pods?labelSelector={}", label.replace('=', "%3D"));
    let is_gone = |pods: &Value| pods["items"].as_array().is_some_and(|pods| pods.len() <= count);
    shop.cluster.until("the old Pods have ended", &path, is_gone).await.map(drop)
}
