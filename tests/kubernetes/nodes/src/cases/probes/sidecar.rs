//! The probes of the sidecar itself: they pass while Envoy is busy, and fail when it is hung or dead.

use anyhow::Result;
use serde_json::{Value, json};
use test_support::until;

use crate::harness::{Namespace, container, has_condition, pod, service, with};

/// Each has 25 Services with two ports. `KUMA_TEST_TEAMS` sets another number.
const TEAMS: usize = 30;

fn restarts(pod: &Value) -> u64 {
    let statuses = pod["status"]["initContainerStatuses"].as_array().into_iter().flatten();
    statuses.filter_map(|status| status["restartCount"].as_u64()).sum()
}

pub(crate) async fn hung(ns: &Namespace) -> Result<()> {
    ns.apply(&[pod("web")]).await?;
    ns.ready(&["web"]).await?;
    let signal = async |name: &str| {
        ns.kubectl(&["exec", "web", "--container=kuma-sidecar", "--", "killall", name, "envoy"]).await
    };
    signal("-STOP").await?;
    ns.expect("a stopped Envoy", ns.curl("web", "127.0.0.1:9902/ready").await?, "503 envoy not ready");
    signal("-CONT").await?;
    ns.curl_until("web", "127.0.0.1:9902/ready", "200").await?;
    // The container may end before the command does.
    signal("-KILL").await.ok();
    ns.until_pod("web", "has a new sidecar", |pod| restarts(pod) == 1 && has_condition(pod, "Ready")).await.map(drop)
}

/// A mesh grows to 1,500 ports, and then gets health checks and access logs. A sidecar with default settings keeps working.
pub(crate) async fn large(ns: &Namespace) -> Result<()> {
    let teams = std::env::var("KUMA_TEST_TEAMS").map_or(Ok(TEAMS), |text| text.parse())?;
    create_mesh(ns).await?;
    let result = Box::pin(grow(ns, teams)).await;
    ns.kubectl(&["delete", "namespaces", &format!("--selector=kuma.io/mesh={}", ns.name), "--wait=false"]).await?;
    result
}

async fn grow(ns: &Namespace, teams: usize) -> Result<()> {
    let first = create_team(ns, 0).await?;
    // It can reach the admin socket of its Envoy.
    let app = json!({"securityContext": {"runAsUser": 0}, "volumeMounts": [{"name": "kuma-sidecar-tmp", "mountPath": "/sidecar"}]});
    ns.apply(&[with(pod("caller"), json!({"spec": {"containers": [with(container(), app)]}}))]).await?;
    let before = ns.until_pod("caller", "is ready", |pod| has_condition(pod, "Ready")).await?;
    let url = format!("http://svc-0.{}.svc.cluster.local.", first.name);
    ns.curl_until("caller", &url, "200").await?;
    let mut load = ns.load("caller", &url).await?;
    for team in 1..teams {
        create_team(ns, team).await?;
    }
    let to_all = |conf: Value| json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]});
    // Health checks make Envoy load the clusters of all services, also of those that the Pod does not call.
    apply_policy(ns, "MeshHealthCheck", to_all(json!({"http": {"path": "/ready"}}))).await?;
    until_count(ns, "stats?filter=health_check.attempt", "team-.*svc", teams * 50).await?;
    apply_policy(
        ns,
        "MeshAccessLog",
        to_all(json!({"backends": [{"type": "File", "file": {"path": "/tmp/access.log"}}]})),
    )
    .await?;
    until("the access log has entries", async || ns.sh("caller", "test -s /sidecar/access.log").await, |_| true)
        .await?;
    until_count(ns, "stats?filter=total_listeners_warming", ": 0", 1).await?;

    ns.apply(&[pod("late")]).await?;
    let late = ns.until_pod("late", "is ready", |pod| has_condition(pod, "Ready")).await?;
    let calls = format!("curl -s --max-time 25 'svc-[0-24].{}.svc.cluster.local.' | grep -o web | wc -l", first.name);
    for caller in ["caller", "late"] {
        ns.expect(&format!("services that answer the Pod {caller}"), ns.sh(caller, &calls).await?, 25);
    }
    let tally = load.tally().await?;
    ns.expect(&format!("failed calls beside {} {}", tally.answered, tally.last_failure), tally.failed, 0);
    let after = ns.until_pod("caller", "exists", |_| true).await?;
    ns.expect("restarts", restarts(&after) + restarts(&late), 0);
    ns.expect("always ready", after["status"]["conditions"] == before["status"]["conditions"], true);
    Ok(())
}

/// Waits until a page of the caller's admin API has `wanted` lines with a pattern. The timeout is for each step towards that.
async fn until_count(ns: &Namespace, page: &str, pattern: &str, wanted: usize) -> Result<()> {
    let script = format!(
        "curl -s --max-time 300 --unix-socket $(find /sidecar -name '*admin.sock') 'localhost/{page}' | grep '{pattern}' | wc -l"
    );
    let mut count = 0;
    while count < wanted {
        count = until(page, async || Ok(ns.sh("caller", &script).await?.parse::<usize>()?), |now| *now > count).await?;
    }
    ns.observe(page, count);
    Ok(())
}

/// A mesh with mTLS that has the name of the namespace.
async fn create_mesh(ns: &Namespace) -> Result<()> {
    ns.apply(&[json!({"apiVersion": "kuma.io/v1alpha1", "kind": "Mesh", "metadata": {"name": ns.name}})]).await?;
    ns.kubectl(&["label", "namespace", &ns.name, &format!("kuma.io/mesh={}", ns.name)]).await?;
    let all = json!({"spiffeID": {"type": "Prefix", "value": format!("spiffe://{}.default.mesh.local/", ns.name)}});
    apply_policy(ns, "MeshTrafficPermission", json!({"rules": [{"default": {"allow": [all]}}]})).await?;
    let provider =
        json!({"type": "Bundled", "bundled": {"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": true}});
    apply_policy(ns, "MeshIdentity", json!({"selector": {"dataplane": {"matchLabels": {}}}, "provider": provider}))
        .await
}

async fn apply_policy(ns: &Namespace, kind: &str, spec: Value) -> Result<()> {
    let metadata = json!({"name": ns.name, "namespace": "kuma-system", "labels": {"kuma.io/mesh": ns.name}});
    ns.cluster
        .apply(&json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec}).to_string())
        .await
}

/// A namespace with one Pod behind all its Services. Only that of team 0 runs; the others exist in the API server.
async fn create_team(ns: &Namespace, number: usize) -> Result<Namespace> {
    let team = ns.sibling(&format!("team-{number}"), true).await?;
    ns.kubectl(&["label", "namespace", &team.name, &format!("kuma.io/mesh={}", ns.name)]).await?;
    let port = |port: u16| json!({"name": format!("http-{port}"), "port": port, "targetPort": 8000 + port, "appProtocol": "http"});
    let spec = json!({"spec": {"selector": {"app": "web"}, "ports": [port(80), port(81)]}});
    let mut objects: Vec<_> = (0..25).map(|index| with(service(&format!("svc-{index}")), spec.clone())).collect();
    let app = with(container(), json!({"args": ["serve", "8080", "8081"]}));
    let spec = json!({"containers": [app], "schedulerName": (number > 0).then_some("nobody")});
    objects.push(with(
        pod("web"),
        json!({"metadata": {"annotations": {"kuma.io/reachable-backends": "refs: []"}}, "spec": spec}),
    ));
    team.apply(&objects).await?;
    if number > 0 {
        let address = format!("10.244.{}.1", 100 + number);
        let ready = json!([{"type": "Ready", "status": "True"}]);
        let status =
            json!({"status": {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "conditions": ready}});
        team.kubectl(&["patch", "pod", "web", "--subresource=status", "--patch", &status.to_string()]).await?;
    }
    Ok(team)
}
