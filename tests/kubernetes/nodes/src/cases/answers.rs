//! `kumactl diff`, `explain`, `check`, `top`, `get -w`, `history`, `rollback` and `rollout`, compared with what real Pods do.

mod git_rollouts;

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_support::until;
use tokio::io::{AsyncBufReadExt, BufReader};

use super::inbound::{deny_all, policy, server, without_sidecar};
use super::kubeconfig::ClusterUser;
use crate::harness::{Cluster, Namespace, deployment, pod, run, service, with};

/// It has its own cluster, because `check` covers all namespaces, and the control plane restarts.
pub(super) async fn all(cluster: &Cluster) -> Result<()> {
    cluster.install(&[]).await?;
    cluster.enable_mtls().await?;
    let ns = &Namespace::create(cluster, "answers", true).await?;
    let ports = json!([{"name": "http", "port": 8080, "appProtocol": "http"}]);
    let headless = with(service("db"), json!({"spec": {"clusterIP": "None", "ports": ports}}));
    let db = with(deployment("db", 1), json!({"kind": "StatefulSet", "spec": {"serviceName": "db"}}));
    let [web, bare] = ["web", "bare"].map(|name| server(name, "exec workload serve 8080 8081"));
    ns.apply(&[service("web"), headless, web, db, pod("client"), without_sidecar(bare)]).await?;
    ns.ready(&["web", "db-0", "client", "bare"]).await?;
    let operator = Operator { ns, user: ClusterUser::admin().await?, web: ns.address("web").await? };
    operator.user.kumactl("connect").await?;
    let results = [
        ("check", operator.check().await),
        ("diff, explain and top", operator.deny().await),
        ("the passthrough", operator.passthrough().await),
        ("get -w", operator.watch().await),
        ("history and rollback", operator.roll_back().await),
        ("rollout", operator.roll_out().await),
        ("rollouts from Git", git_rollouts::run(ns, &operator.user).await),
    ];
    let failed = results.into_iter().filter_map(|(step, result)| Some(format!("{step}: {:#}", result.err()?)));
    let failed = Vec::from_iter(failed);
    ensure!(failed.is_empty(), "{}", failed.join("\n"));
    Ok(())
}

struct Operator<'a> {
    ns: &'a Namespace,
    user: ClusterUser,
    /// The address of the Pod `web`.
    web: String,
}

impl Operator<'_> {
    async fn check(&self) -> Result<()> {
        self.until_json("check", |report| report["findings"] == json!([]) && report["connectedProxies"] == 3).await?;
        self.ns.sh("web", "touch /tmp/unready").await?;
        for text in ["ServiceUnavailable", "InstanceNotReady"] {
            until(text, async || self.user.fails("check", text).await, |()| true).await?;
        }
        self.agree("http://web", "503", "Failed").await?;
        self.ns.sh("web", "rm /tmp/unready").await?;
        self.until_json("check", |report| report["findings"] == json!([])).await.map(drop)
    }

    async fn roll_out(&self) -> Result<()> {
        self.ns.kubectl(&["delete", "meshtrafficpermission", "test"]).await?;
        self.agree("http://web", "200", "Allowed").await?;
        let _load = self.ns.load("client", "--keep-alive http://web/").await?;
        self.until_json("top service web", |report| report["callers"][0]["traffic"]["requests"].as_f64() > Some(2.0))
            .await?;
        let create = async |policy: Value, stages: &str| {
            let manifest =
                self.user.kumactl(&format!("apply -f {} --dry-run --stages {stages}", self.manifest(policy)?)).await?;
            let arguments =
                ["create", "-n", "kuma-system", "-f", "-", "-o", "name", "--as=alice", "--as-group=system:masters"];
            let created = self.ns.cluster.kubectl(&arguments, &manifest).await?;
            anyhow::Ok(created.trim().rsplit('/').next().unwrap_or_default().to_owned())
        };
        let name = create(deny_all(), "1,all").await?;
        self.user.fails(&format!("rollout status {name} --timeout 50s"), "no proxy has got it").await?;
        run(&format!("kubectl -n kuma-system wait --for=condition=Ready=false meshrollout/{name}")).await?;
        self.agree("http://web", "200", "Allowed").await?;
        self.refuse_half_a_rollout().await?;

        let limits =
            json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": {"connectionLimits": {"maxRequests": 777}}}]});
        let name = create(policy("MeshCircuitBreaker", &limits), "1:manual,all --pause 5s").await?;
        self.user.fails(&format!("rollout status {name}"), "waiting for approval").await?;
        self.user.gets("explain dataplane client", "777").await?;
        let patch = r#"{"spec":{"promoted":1}}"#;
        let command = format!("-n kuma-system patch meshrollout {name} --type merge -p");
        self.user.fails("rollout promote", &format!("kubectl {command} '{patch}'")).await?;
        self.ns.cluster.kubectl(&Vec::from_iter(command.split(' ').chain([patch])), "").await?;
        self.until_json("history meshcircuitbreaker test", |page| page["items"][0]["author"] == "alice").await?;
        self.user.gets(&format!("rollout status {name}"), "is completed").await?;
        self.user
            .gets(&format!("diff -f {}", self.manifest(policy("MeshCircuitBreaker", &limits))?), "is unchanged")
            .await
    }

    /// Kubernetes stores the first policy, and refuses the second.
    async fn refuse_half_a_rollout(&self) -> Result<()> {
        let spec = json!({"rules": [{"default": {"idleTimeout": "7h"}}]});
        let policies = ["kuma-system", "typo"]
            .map(|it| json!({"type": "MeshTimeout", "name": "half", "namespace": it, "spec": spec}));
        let rollout = policy("MeshRollout", &json!({"policies": policies, "promoted": 9}));
        run("kubectl -n kuma-system create role rollouts --verb=create --resource=meshrollouts.kuma.io").await?;
        run("kubectl -n kuma-system create rolebinding rollouts --role=rollouts --user=ann").await?;
        let refused = self
            .ns
            .cluster
            .kubectl(&["create", "--as=ann", "-n", "kuma-system", "-f", "-"], &rollout.to_string())
            .await;
        ensure!(format!("{refused:?}").contains("because the rollout changes one"), "{refused:?}");
        self.ns.cluster.kubectl(&["create", "-n", "kuma-system", "-f", "-"], &rollout.to_string()).await?;
        self.until_json("rollout list", |list| list.to_string().contains("the store refused a policy")).await?;
        self.until_json("get meshtimeouts", |list| !list.to_string().contains("half")).await.map(drop)
    }

    async fn deny(&self) -> Result<()> {
        let [listed, unlisted] = [8080, 8081].map(|port| format!("http://{}:{port}", self.web));
        let calls = [("http://web", "403"), ("http://db-0.db:8080", "403"), (&listed, "403"), (&unlisted, "000")];
        for (url, _) in calls {
            self.agree(url, "200", "Allowed").await?;
        }
        self.user.gets("explain dataplane db", "Dataplane db-0.").await?;
        let _load = self.ns.load("client", "--keep-alive http://web/").await?;
        let has = |report: &Value, rate: &str| report["callers"][0]["traffic"][rate].as_f64() > Some(0.0);
        self.until_json("top service web", |report| has(report, "requests") && !has(report, "denied")).await?;

        let file = self.manifest(deny_all())?;
        let servers = format!("may no longer call client.{0}:*, db.{0}:8080, web.{0}:8080", self.ns.name);
        for text in [servers.as_str(), "3 of 3 proxies would change"] {
            self.user.fails(&format!("diff -f {file}"), text).await?;
        }
        self.ns.kubectl(&["apply", "-f", &file]).await?;
        for text in ["has reached all 3 proxies", "connections that are already open"] {
            self.user.gets(&format!("wait -f {file}"), text).await?;
        }
        self.user.gets(&format!("diff -f {file}"), "is unchanged").await?;
        for (url, status) in calls {
            self.agree(url, status, "Denied").await?;
        }
        self.until_json("top service web", |report| has(report, "denied")).await?;
        self.user.gets("top service web --errors", &format!("client.{0}   web.{0}", self.ns.name)).await?;
        let named = format!("of the calls from client.{0} to web.{0}", self.ns.name);
        until("check names the denial", async || self.user.gets("check", &named).await, |()| true).await?;
        self.until_json("top service web", |report| report["instances"][0]["dataplane"].is_string()).await?;
        self.user.gets("top services", &format!("web.{}", self.ns.name)).await
    }

    async fn passthrough(&self) -> Result<()> {
        let bare = self.ns.address("bare").await?;
        let [first, second] = [8080, 8081].map(|port| format!("http://{bare}:{port}"));
        self.agree(&second, "200", "Allowed").await?;
        let matches = json!([{"type": "IP", "value": bare, "port": 8080, "protocol": "http"},
            {"type": "Domain", "value": "*.example.test", "port": 8081, "protocol": "http"}]);
        let spec = json!({"default": {"passthroughMode": "Matched", "appendMatch": matches}});
        self.ns.apply(&[policy("MeshPassthrough", &spec)]).await?;
        self.agree(&second, "503", "Denied").await?;
        until(
            "top lists the blocked call",
            async || self.user.gets("top service passthrough --errors", "blocked").await,
            |()| true,
        )
        .await?;
        self.agree(&format!("{second} -H host:a.example.test"), "200", "Allowed").await?;
        self.agree(&first, "200", "Allowed").await
    }

    async fn watch(&self) -> Result<()> {
        let mut command = tokio::process::Command::new("env");
        command.args(self.user.command_line("get meshtimeouts -w")?).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn()?;
        let mut lines = BufReader::new(child.stdout.take().context("kumactl has no output")?).lines();
        let mut prints = async |text: &str| {
            while !lines.next_line().await?.context("the watch has ended")?.contains(text) {}
            anyhow::Ok(())
        };
        let steps = async {
            prints("NAME").await?;
            self.ns.apply(&[policy("MeshTimeout", &json!({"rules": [{"default": {"idleTimeout": "77s"}}]}))]).await?;
            prints(&self.ns.name).await?;
            // The watch goes on with the next Pod of the control plane. The history must outlive this one too.
            run("kubectl -n kuma-system rollout restart deployment/kuma-control-plane").await?;
            run("kubectl -n kuma-system rollout status deployment/kuma-control-plane --timeout=180s").await?;
            let pods = "/api/v1/namespaces/kuma-system/pods";
            self.ns.cluster.until("the former Pod is gone", pods, |list| list["items"][1].is_null()).await?;
            self.ns.kubectl(&["delete", "meshtimeout", "test"]).await?;
            prints("DELETED").await
        };
        tokio::time::timeout(Duration::from_secs(240), steps).await.context("a change was not printed")?
    }

    /// Replaces the permission of [`Self::deny`], and restores it.
    async fn roll_back(&self) -> Result<()> {
        let mut narrower = deny_all();
        narrower["spec"]["rules"][0]["default"]["deny"][0]["spiffeID"]["value"] =
            json!("spiffe://default.default.mesh.local/ns/other");
        self.ns.kubectl(&["apply", "-f", &self.manifest(narrower)?, "--as=alice", "--as-group=system:masters"]).await?;
        self.agree("http://web", "200", "Allowed").await?;
        let name = format!("meshtrafficpermission test.{}", self.ns.name);
        let page = self.until_json(&format!("history {name}"), |page| page["total"] == 2).await?;
        let updated = &page["items"][0];
        let created = &page["items"][1];
        ensure!(updated["author"] == "alice" && created["action"] == "created", "{page}");
        let manifest = self.user.kumactl(&format!("rollback {name} --to {}", created["revision"])).await?;
        self.ns.cluster.kubectl(&["apply", "-f", "-"], &manifest).await?;
        self.agree("http://web", "403", "Denied").await?;
        self.until_json(&format!("history {name}"), |page| page["total"] == 3).await.map(drop)
    }

    /// Once a request of `client` has this status, its explanation must have this verdict.
    async fn agree(&self, request: &str, status: &str, verdict: &str) -> Result<()> {
        self.ns.curl_until("client", request, status).await?;
        self.ns.cluster.say(format!("  {request}: {status}"));
        self.user.gets(&format!("explain request --from client --to {request}"), &format!("Result:  {verdict}")).await
    }

    async fn until_json(&self, command: &str, wanted: impl Fn(&Value) -> bool) -> Result<Value> {
        let read = async || Ok(serde_json::from_str(&self.user.kumactl(&format!("{command} -o json")).await?)?);
        until(command, read, wanted).await
    }

    /// The path of a file with an object of the namespace.
    fn manifest(&self, object: Value) -> Result<String> {
        let file = self.ns.cluster.directory.join("manifest.yaml");
        std::fs::write(&file, with(object, json!({"metadata": {"namespace": self.ns.name}})).to_string())?;
        Ok(file.display().to_string())
    }
}
