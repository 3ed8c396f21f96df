//! The steps of docs/tasks/kubernetes/migration.md, under continuous calls.

use anyhow::Result;
use futures::future::try_join_all;
use serde_json::{Value, json};
use test_support::until;

use super::kubeconfig::ClusterUser;
use crate::harness::{Load, Namespace, container, deployment, pod, service, with};

const INJECTION: &str = "kuma.io/sidecar-injection";

fn mesh_tls(mode: &str) -> Value {
    let spec = json!({"rules": [{"default": {"mode": mode}}]});
    json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTLS", "metadata": {"name": "migration"}, "spec": spec})
}

fn labelled_pod(name: &str, app: &str, injection: &str) -> Value {
    with(pod(name), json!({"metadata": {"labels": {"app": app, INJECTION: injection}}}))
}

/// `change` is `=VALUE`, or `-` to remove the label.
async fn label(shop: &Namespace, change: &str) -> Result<()> {
    shop.kubectl(&["label", "--overwrite", "namespace", &shop.name, &format!("{INJECTION}{change}")]).await.map(drop)
}

/// Waits until the Pod `client` has a listener for a Service. Only that sets this header.
async fn until_routed(ns: &Namespace, host: &str) -> Result<()> {
    ns.curl_until("client", &format!("http://{host}/header?x-forwarded-proto"), "200 http").await.map(drop)
}

async fn expect_no_failures(ns: &Namespace, step: &str, loads: &mut [Load]) -> Result<()> {
    let tallies = try_join_all(loads.iter_mut().map(|load| load.more(25))).await?;
    let failed = tallies.iter().enumerate().filter(|(_, tally)| tally.failed > 0);
    let failed: Vec<_> =
        failed.map(|(at, it)| format!("client {at}: {} times {:.300}", it.failed, it.last_failure)).collect();
    let calls: u64 = tallies.iter().map(|tally| tally.answered).sum();
    ns.expect(&format!("failures after {step} ({calls} calls)"), format!("{failed:?}"), "[]");
    Ok(())
}

/// Creates `web`, with an HTTP and a TCP port, a Pod `db` that never gets a sidecar, and a caller.
async fn deploy(shop: &Namespace) -> Result<()> {
    // Even without a mesh, a rollout loses calls unless the server pauses and asks its clients to reconnect.
    let pre_stop = json!({"exec": {"command": ["sh", "-c", "touch /tmp/stopping; sleep 8"]}});
    let app = json!({"args": ["serve", "8080", "5432"], "lifecycle": {"preStop": pre_stop}});
    let web =
        with(deployment("web", 2), json!({"spec": {"template": {"spec": {"containers": [with(container(), app)]}}}}));
    let ports = json!([service("web")["spec"]["ports"][0], {"name": "tcp", "port": 5432}]);
    let web_service = with(service("web"), json!({"spec": {"ports": ports}}));
    let db_service = with(service("db"), json!({"spec": {"ports": [{"port": 5432, "targetPort": 8080}]}}));
    shop.apply(&[web, web_service, labelled_pod("db", "db", "disabled"), db_service, pod("before")]).await?;
    shop.ready(&["db", "before"]).await?;
    shop.rolled_out("deployment/web").await
}

/// Starts POSTs to both ports of `web`, on new and on reused connections.
async fn call_web(ns: &Namespace, pod: &str, host: &str) -> Result<Vec<Load>> {
    ns.curl_until(pod, &format!("http://{host}/"), "200").await?;
    let arguments = [format!("--post --keep-alive http://{host}/identity"), format!("--post http://{host}:5432/")];
    try_join_all(arguments.iter().map(|arguments| ns.load(pod, arguments))).await
}

/// A namespace joins and leaves, with callers in the mesh, outside of it, and in the namespace.
pub(super) async fn in_and_out(ns: &Namespace) -> Result<()> {
    let shop = ns.sibling("shop", false).await?;
    let web = format!("web.{}", shop.name);
    let hold = async |name: &str| {
        let curl = format!("curl -s http://db.{}:5432/sleep?3600", shop.name);
        ns.sh("client", &format!("({curl}; echo {name} >> /tmp/closed) > /dev/null 2>&1 &")).await
    };
    let roll = async |verb: &str| {
        shop.kubectl(&["rollout", verb, "deployment/web"]).await?;
        shop.rolled_out("deployment/web").await
    };
    ns.apply(&[pod("client")]).await?;
    deploy(&shop).await?;
    ns.ready(&["client"]).await?;
    let mut loads = call_web(ns, "client", &web).await?;
    loads.extend(call_web(&shop, "before", &web).await?);
    hold("passthrough").await?;

    shop.apply(&[mesh_tls("Permissive")]).await?;
    label(&shop, "=enabled").await?;
    until_routed(ns, &web).await?;
    expect_no_failures(ns, "the label", &mut loads).await?;
    let admin = ClusterUser::admin().await?;
    admin.kumactl("connect").await?;
    let check = admin.kumactl("check").await.unwrap_or_else(|error| error.to_string());
    let others: Vec<_> = check.lines().filter(|it| it.contains(&web) && !it.contains("PlaintextEndpoints")).collect();
    ns.expect("other complaints of check", others.concat(), "");
    ns.expect("the protocol", ns.curl("client", &format!("http://{web}/version")).await?, "200 HTTP/1.1");
    // The first connection stays in the passthrough.
    loads.push(ns.load("client", &format!("--post --keep-alive http://{web}/identity")).await?);
    hold("outbound").await?;
    // This caller also joins the Service `db`, whose cluster changes under the open connection.
    shop.apply(&[labelled_pod("after", "db", "enabled")]).await?;
    shop.ready(&["after"]).await?;
    loads.extend(call_web(&shop, "after", &web).await?);
    roll("restart").await?;
    expect_no_failures(ns, "the restart", &mut loads).await?;

    label(&shop, "-").await?;
    expect_no_failures(ns, "removing the label", &mut loads).await?;
    ns.expect("mTLS while sidecars run", loads[0].tally().await?.last.contains("spiffe://"), true);
    loads.truncate(5);
    shop.kubectl(&["delete", "pod", "after", "--wait=false"]).await?;
    roll("undo").await?;
    shop.kubectl(&["wait", "--for=delete", "pods", "--selector=kuma.io/mesh", "--timeout=120s"]).await?;
    expect_no_failures(ns, "the rollback", &mut loads).await?;
    // Envoy would close the connections of a removed listener only after its drain time.
    ns.expect("MeshServices", shop.kubectl(&["get", "meshservices", "--output=name"]).await?.lines().count(), 2);
    ns.expect("closed TCP connections", ns.sh("client", "touch /tmp/closed; cat /tmp/closed").await?, "");
    clean_up(ns, &shop, &web).await?;
    expect_no_failures(ns, "the cleanup", &mut loads).await
}

/// Deletes the MeshServices while a connection is idle between two requests.
async fn clean_up(ns: &Namespace, shop: &Namespace, web: &str) -> Result<()> {
    let get = format!(r"printf 'GET / HTTP/1.1\r\nHost: {web}\r\n\r\n'");
    let idle = format!("{{ {get}; cat /tmp/go; {get}; sleep 60; }} | nc {web} 80");
    ns.sh("client", &format!("mkfifo /tmp/go; ({idle}) > /tmp/idle 2>&1 &")).await?;
    let statuses = async || ns.sh("client", "echo $(grep -o 'HTTP/1.1 ...' /tmp/idle | cut -c10-)").await;
    until("the first response", &statuses, |seen| seen == "200").await?;
    shop.kubectl(&["delete", "meshtls/migration", "meshservice/web", "meshservice/db"]).await?;
    let proto = format!("http://{web}/header?x-forwarded-proto");
    until("the passthrough", async || ns.curl("client", &proto).await, |seen| seen == "200").await?;
    ns.sh("client", ": > /tmp/go").await?;
    ns.expect("an idle connection", until("the second response", &statuses, |seen| seen != "200").await?, "200 200");
    Ok(())
}

/// One Pod opts in. Then the operator forbids plaintext to the other, and the owner tries to allow it again.
pub(super) async fn opt_in_and_forbid(ns: &Namespace) -> Result<()> {
    let shop = ns.sibling("shop", false).await?;
    let admin = ClusterUser::admin().await?;
    let web = format!("web.{}", shop.name);
    let key = "k8s.kuma.io/namespace";
    let reports = async |reason: &str| {
        let check = async || Ok(admin.kumactl("check").await.unwrap_or_else(|error| error.to_string()));
        let is_wanted = |line: &&str| line.contains(reason) && line.contains(&format!("/{web}"));
        let output = until(reason, check, |output| output.lines().any(|line| is_wanted(&line))).await?;
        ns.cluster.say(output.lines().find(is_wanted).unwrap_or_default());
        anyhow::Ok(())
    };
    label(&shop, "=disabled").await?;
    let headless = with(
        service("web"),
        json!({"metadata": {"name": "peers"}, "spec": {"clusterIP": "None", "ports": [{"port": 8080}]}}),
    );
    shop.apply(&[pod("web"), service("web"), headless]).await?;
    ns.apply(&[pod("client")]).await?;
    tokio::try_join!(ns.ready(&["client"]), shop.ready(&["web"]), admin.kumactl("connect"))?;
    ns.curl_until("client", &format!("http://{web}/"), "200").await?;
    let mut loads = [ns.load("client", &format!("--post http://{web}/identity")).await?];
    shop.apply(&[labelled_pod("meshed", "web", "enabled")]).await?;
    loads[0].until("mTLS", |it| it.counts.keys().any(|answer| answer.starts_with("meshed saw spiffe://"))).await?;
    reports("PlaintextEndpoints").await?;
    let address = format!("http://{}:8080/", shop.address("web").await?);
    ns.expect("a Pod of a headless Service", ns.curl("client", &address).await?, "200 web");

    let target = json!({"kind": "Dataplane", "labels": {key: shop.name}});
    let strict = json!({"metadata": {"name": shop.name, "namespace": "kuma-system"}, "spec": {"targetRef": target}});
    let strict = with(mesh_tls("Strict"), strict).to_string();
    shop.apply(&[with(mesh_tls("Permissive"), json!({"spec": {"targetRef": target}}))]).await?;
    ns.cluster.apply(&strict).await?;
    reports("PlaintextForbidden").await?;
    until("a refused call", async || ns.curl("client", &address).await, |seen| !seen.starts_with("200")).await?;
    let [before, after] = [loads[0].more(1).await?, loads[0].more(50).await?].map(|it| it.counts["web saw nobody"]);
    ns.expect("forbidden calls", after - before, 0);
    expect_no_failures(ns, "opting in and forbidding", &mut loads).await?;
    // Without its last sidecar, the Service is outside the mesh again.
    shop.kubectl(&["delete", "pod", "meshed", "--grace-period=1"]).await?;
    ns.curl_until("client", &format!("http://{web}/"), "200 web").await?;
    ns.cluster.kubectl(&["delete", "--filename=-"], &strict).await.map(drop)
}
