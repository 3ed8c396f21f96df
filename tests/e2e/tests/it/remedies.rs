//! `check` advises a rollback only if it repairs the failing calls, breaks no others, and grants no more than they need.

use anyhow::{Context, Result, ensure};
use sandbox::resources::{identity, service};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, Sandbox, Upstream};
use serde_json::{Value, json};
use test_support::poll;

use crate::kumactl::Kumactl;
use crate::status::resource;
use crate::top::{Load, application};
use crate::world::SOON;

/// `web` and `batch` call `shop`. Their calls start after the first permission.
struct Drill {
    sandbox: Sandbox,
    control_plane: ControlPlaneProcess,
    /// Those of `web`, `batch` and `shop`.
    proxies: Vec<Proxy>,
    _load: Load,
}

fn permit(callers: &[&str]) -> Value {
    let entry = |name| json!({"spiffeID": {"type": "Exact", "value": format!("spiffe://default.default.mesh.local/workload/{name}")}});
    let target = json!({"kind": "Dataplane", "labels": {"kuma.io/workload": "shop"}});
    let rules = json!([{"default": {"allow": Vec::from_iter(callers.iter().map(entry))}}]);
    resource("MeshTrafficPermission", "shop", json!({"targetRef": target, "rules": rules}))
}

impl Drill {
    async fn start(permitted: &[&str], path: &str) -> Result<Self> {
        let sandbox = Sandbox::new().await?;
        let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
        control_plane.apply(&identity("24h")).await?;
        control_plane.apply(&permit(permitted)).await?;
        control_plane.apply(&service("shop", "http", &json!({"kuma.io/workload": "shop"}))).await?;
        let mut proxies = Vec::new();
        for name in ["web", "batch"] {
            let outbounds = vec![Upstream { kind: "MeshService", name: "shop".to_owned(), port: 80 }];
            let settings = ProxySettings::client("default", name, name, outbounds);
            proxies.push(Proxy::launch(&sandbox, &control_plane, &settings).await?);
        }
        let shop = ProxySettings::service("default", "shop", "shop", application().await?);
        proxies.push(Proxy::start(&sandbox, &control_plane, &shop).await?);
        proxies[0].call_until(SOON, |status, _| status == 200).await?;
        proxies[1].ready().await?;
        let mut load = Load::default();
        load.add(&proxies[0], 0, path, 10)?;
        load.add(&proxies[1], 0, path, 10)?;
        let has_worked = |report: &Value| report["services"][0]["traffic"]["requests"].as_f64() > Some(2.0);
        control_plane.until("/meshes/default/_traffic/shop?window=30", SOON, has_worked).await?;
        Ok(Self { sandbox, control_plane, proxies, _load: load })
    }

    /// Waits for these statuses of `web` and `batch`.
    async fn expect_statuses(&self, statuses: [u16; 2]) -> Result<()> {
        for (proxy, expected) in self.proxies.iter().zip(statuses) {
            proxy.call_until(SOON, |status, _| status == expected).await?;
        }
        Ok(())
    }
}

/// The command of the finding that cites a change, and whose message has this text.
async fn read_advice(control_plane: &ControlPlaneProcess, calls: &str, change: &str) -> Result<String> {
    let find_command = |report: &Value| {
        let items = report["findings"].as_array()?.iter().flat_map(|it| it["items"].as_array()).flatten();
        let mut about = items.filter(|it| it["message"].as_str().is_some_and(|message| message.contains(calls)));
        about.find_map(|item| {
            let read = |label| item["details"].as_array()?.iter().find(|it| it["label"] == label)?["text"].as_str();
            read("Change").filter(|it| it.contains(change)).and(read("Command")).map(str::to_owned)
        })
    };
    let check = async || control_plane.get("/check").await;
    find_command(&poll("a finding that cites the change", SOON, check, |it| find_command(it).is_some()).await?)
        .context("no command")
}

/// A finding can come before its rollback, whose trial needs the reports of both ends of the calls, and has a time limit.
async fn until_rollback(control_plane: &ControlPlaneProcess, calls: &str, change: &str) -> Result<String> {
    let read = async || read_advice(control_plane, calls, change).await;
    poll("the advice of a rollback", SOON, read, |command| command.starts_with("kumactl rollback ")).await
}

async fn follow(sandbox: &Sandbox, control_plane: &ControlPlaneProcess, command: &str) -> Result<()> {
    let arguments = command.strip_prefix("kumactl rollback ").with_context(|| format!("no rollback: {command}"))?;
    let kumactl = Kumactl::for_control_plane(sandbox, control_plane).await?;
    let (code, out, err) =
        kumactl.run(&Vec::from_iter(["rollback"].into_iter().chain(arguments.split(' '))), "").await?;
    ensure!(code == Some(0), "{command}: {out}{err}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_permission_of_another_caller_is_not_rolled_back() -> Result<()> {
    let drill = Drill::start(&["web"], "/").await?;
    let command = read_advice(&drill.control_plane, "from batch to shop", "shop was created").await?;
    assert_eq!(command, "kumactl top service shop --errors");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_permission_is_restored_by_the_advice() -> Result<()> {
    let drill = Drill::start(&["web", "batch"], "/").await?;
    drill.control_plane.apply(&permit(&["web", "bacth"])).await?;
    drill.expect_statuses([200, 403]).await?;
    let command = until_rollback(&drill.control_plane, "from batch to shop", "shop was updated").await?;
    follow(&drill.sandbox, &drill.control_plane, &command).await?;
    drill.expect_statuses([200, 200]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_that_admits_another_caller_is_not_advised() -> Result<()> {
    let drill = Drill::start(&["web", "batch", "former"], "/").await?;
    drill.control_plane.apply(&permit(&["web"])).await?;
    let command = read_advice(&drill.control_plane, "from batch to shop", "shop was updated").await?;
    assert_eq!(command, "kumactl top service shop --errors");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_short_timeout_is_taken_back_by_the_advice() -> Result<()> {
    let drill = Drill::start(&["web"], "/slow").await?;
    let to = json!([{"targetRef": crate::services::service("shop"), "default": {"http": {"requestTimeout": "100ms"}}}]);
    drill.control_plane.apply(&resource("MeshTimeout", "short", json!({"to": to}))).await?;
    let command = until_rollback(&drill.control_plane, "from web to shop", "short was created").await?;
    assert_eq!(drill.proxies[0].call("/slow").await?.0, 504);
    follow(&drill.sandbox, &drill.control_plane, &command).await?;
    poll("slow calls", SOON, async || drill.proxies[0].call("/slow").await, |(status, _)| *status == 200).await?;
    drill.expect_statuses([200, 403]).await
}
