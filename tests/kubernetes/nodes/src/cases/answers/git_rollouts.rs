//! Rollouts of the objects that a tool such as Flux applies server-side. The Pod `client` calls the Service `web`.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_support::until;

use crate::cases::inbound::policy;
use crate::cases::kubeconfig::ClusterUser;
use crate::harness::{Namespace, with};

const READY: &str = r#"jsonpath={.status.conditions[?(@.type=="Ready")].reason}"#;

struct Team<'a> {
    ns: &'a Namespace,
    user: &'a ClusterUser,
}

pub(super) async fn run(ns: &Namespace, user: &ClusterUser) -> Result<()> {
    let team = Team { ns, user };
    let _load = ns.load("client", "--keep-alive http://web/").await?;
    team.write_by_own_rollout().await?;
    team.fail_without_stages().await?;
    let labels = ["rollout.kuma.io/stages=enabled", "rollout.kuma.io/pause=3s"];
    ns.kubectl(&[&["label", "namespace", &ns.name], &labels[..]].concat()).await?;
    let copied = ["-n", "kuma-system", "get", "configmap", "kuma-staged-namespaces"];
    until("the labels are copied", async || ns.cluster.kubectl(&copied, "").await, |_| true).await?;
    team.hold_bad_patch().await
}

fn timeout(duration: &str) -> Value {
    policy(
        "MeshTimeout",
        &json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"http": {"requestTimeout": duration}}}]}),
    )
}

fn lua_patch(code: &str) -> Value {
    let config = json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua",
        "defaultSourceCode": {"inlineString": format!("function envoy_on_request(r) {code} end")},
    });
    let filter = json!({"name": "envoy.filters.http.lua", "typedConfig": config}).to_string();
    let patch = json!({"httpFilter": {"operation": "AddFirst", "match": {"origin": "outbound"}, "value": filter}});
    policy("MeshProxyPatch", &json!({"default": {"appendModifications": [patch]}}))
}

impl Team<'_> {
    async fn sync(&self, object: &Value) -> Result<String> {
        let arguments = ["-n", &self.ns.name, "apply", "--server-side", "--field-manager=gitops", "-f", "-"];
        self.ns.cluster.kubectl(&arguments, &object.to_string()).await
    }

    async fn until_reason(&self, object: &str, reason: &str) -> Result<()> {
        let read = async || self.ns.kubectl(&["get", object, "-o", READY]).await;
        until(&format!("{object} is {reason}"), read, |found| found == reason).await.map(drop)
    }

    /// A MeshRollout in the namespace of the team is edited, and leaves the policy to the tool that has created it.
    async fn write_by_own_rollout(&self) -> Result<()> {
        self.sync(&timeout("9s")).await?;
        let rollout = |namespace: &str, duration: &str| {
            let policies = [
                json!({"type": "MeshTimeout", "name": "test", "namespace": namespace, "spec": timeout(duration)["spec"]}),
            ];
            policy("MeshRollout", &json!({"policies": policies, "strategy": {"pause": "3s"}}))
        };
        let refused = self.sync(&rollout("kuma-system", "5s")).await;
        ensure!(format!("{refused:?}").contains("like that of the rollout"), "{refused:?}");
        for duration in ["5s", "6s"] {
            self.sync(&rollout(&self.ns.name, duration)).await?;
            let read = async || self.ns.kubectl(&["get", "meshtimeout/test", "-o", "jsonpath={.spec}"]).await;
            until("the policy is written", read, |spec| spec.contains(duration)).await?;
            self.until_reason("meshrollout/test", "Completed").await?;
        }
        self.ns.until_event("test", "Completed").await?;
        let patch = r#"{"status":{"author":"somebody"}}"#;
        let forged =
            self.ns.kubectl(&["patch", "meshrollout/test", "--subresource=status", "--type=merge", "-p", patch]).await;
        ensure!(format!("{forged:?}").contains("only by the control plane"), "{forged:?}");
        self.sync(&timeout("7s")).await.map(drop)
    }

    /// A policy that is in effect, and makes calls fail, is not ready.
    async fn fail_without_stages(&self) -> Result<()> {
        let mut slow = self.ns.load("client", "--keep-alive http://web/sleep?0.1").await?;
        slow.more(50).await?;
        self.sync(&timeout("50ms")).await?;
        let started = tokio::time::Instant::now();
        self.until_reason("meshtimeout/test", "CallsFailing").await?;
        self.ns.cluster.say(format!("  the policy is not ready after {:?}", started.elapsed()));
        self.sync(&timeout("7s")).await.map(drop)
    }

    async fn hold_bad_patch(&self) -> Result<()> {
        let bad = lua_patch("r:respond({[':status'] = '503'}, 'oops')");
        self.sync(&bad).await?;
        self.until_reason("meshproxypatch/test", "HeldBack").await?;
        self.ns.until_event("test", "HeldBack").await?;
        self.ns
            .cluster
            .kubectl(&["-n", "kuma-system", "rollout", "restart", "deployment/kuma-control-plane"], "")
            .await?;
        self.ns
            .cluster
            .kubectl(&["-n", "kuma-system", "rollout", "status", "deployment/kuma-control-plane"], "")
            .await?;
        let pods = "/api/v1/namespaces/kuma-system/pods";
        self.ns.cluster.until("the previous Pod is gone", pods, |list| list["items"][1].is_null()).await?;
        for _ in 0..10 {
            until("the webhook answers", async || self.sync(&bad).await, |_| true).await?;
            let status = self.ns.curl("client", "http://web/").await?;
            ensure!(status.starts_with("200"), "the reverted patch is in effect again: {status}");
        }
        self.user.fails("check", "HeldBack").await?;
        let list = ["-n", "kuma-system", "get", "meshrollouts", "-l", "kuma.io/managed-by=write", "-o", "name"];
        let rollouts = self.ns.cluster.kubectl(&list, "").await?;
        ensure!(rollouts.lines().count() == 1, "{rollouts}");

        self.sync(&lua_patch("r:headers():add('x-good', '1')")).await?;
        self.until_reason("meshproxypatch/test", "Applied").await?;
        let urgent = with(timeout("8s"), json!({"metadata": {"labels": {"rollout.kuma.io/stages": "disabled"}}}));
        self.sync(&urgent).await?;
        self.user.gets("explain dataplane client", "8s").await
    }
}
