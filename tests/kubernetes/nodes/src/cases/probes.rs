//! The kubelet's rules for probes and hooks, and the network at the start and the end of a Pod.

pub(super) mod sidecar;

use anyhow::Result;
use serde_json::{Value, json};
use test_support::until;

use crate::harness::{Namespace, container, pod, service, with};

/// The results of a probe, as the kubelet's metrics name them. It does not count one that it discards.
const PASSES: &str = "successful";
const FAILS: &str = "failed";
const DISCARDED: &str = "discarded";

fn get(path: &str) -> Value {
    json!({"httpGet": {"port": 8080, "path": path}})
}

fn get_with(path: &str, fields: &Value) -> Value {
    with(get(path), json!({"httpGet": fields}))
}

fn get_with_headers(path: &str, headers: &[(&str, &str)]) -> Value {
    let headers: Vec<_> = headers.iter().map(|(name, value)| json!({"name": name, "value": value})).collect();
    get_with(path, &json!({"httpHeaders": headers}))
}

/// Probes of `workload probed`, and their results.
fn table() -> Vec<(Value, &'static str)> {
    vec![
        (get("/status?204"), PASSES),
        (get("/status?302"), PASSES),
        (get("/status?399"), PASSES),
        (get("/status?400"), FAILS),
        (get("/to?/status?500"), FAILS),
        (get("/to?http://other.example/status?500"), PASSES),
        (get("/to?https://POD:8443/status?501"), FAILS),
        (get("/hops?9"), PASSES),
        (get("/hops?10"), FAILS),
        (get_with_headers("/to?/relative", &[("host", "app.example")]), PASSES),
        (get_with_headers("/to?http://POD:8080/absolute", &[("Host", "app.example")]), PASSES),
        (get_with_headers("/no-defaults", &[("Accept", ""), ("User-Agent", "")]), PASSES),
        (get_with_headers("/own", &[("user-agent", "a"), ("A", "$(POD_NAME)"), ("A", "b\tc")]), PASSES),
        (get_with("/", &json!({"host": "127.0.0.1"})), FAILS),
        (get_with("/tls", &json!({"scheme": "HTTPS", "port": 8443})), PASSES),
        (get_with("/h2", &json!({"scheme": "HTTPS", "port": 8444})), PASSES),
        (get_with("/", &json!({"scheme": "HTTPS"})), FAILS),
        (get_with("/named", &json!({"port": "http"})), PASSES),
        (get_with("/", &json!({"port": "typo"})), DISCARDED),
        (get("a%2Fb/../c?d=%26+e&f#g"), PASSES),
        (get("/a%2Fb c"), PASSES),
        (get("/100%?a"), PASSES),
        (get("http://localhost/url"), PASSES),
        (with(get("/sleep?11"), json!({"timeoutSeconds": 30})), PASSES),
        (with(get("/sleep?2"), json!({"timeoutSeconds": 1})), FAILS),
        (get("/stall-after?1000000"), PASSES),
        (get("/stall-after?1"), DISCARDED),
        (get("/truncated"), DISCARDED),
        (json!({"tcpSocket": {"port": "http"}}), PASSES),
        (json!({"tcpSocket": {"port": 1}}), FAILS),
        (json!({"grpc": {"port": 8080}}), PASSES),
        (json!({"grpc": {"port": 8080, "service": "down"}}), FAILS),
        (json!({"grpc": {"port": 1}}), FAILS),
        (json!({"exec": {"command": ["sh", "-c", "curl -sf $POD_IP:8080/exec"]}}), PASSES),
    ]
}

/// A container that runs a shell script.
fn script(name: &str, script: &str) -> Value {
    let address = json!({"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}});
    with(
        container(),
        json!({"name": name, "command": ["sh", "-c"], "args": [script], "env": [address], "readinessProbe": null}),
    )
}

/// The server is a native sidecar container. Each other container has two probes of the table, and some have a hook.
fn probed_pod() -> Value {
    let startup = with(get("/startup"), json!({"periodSeconds": 1, "failureThreshold": 100}));
    let server = with(
        script("app", "exec workload probed $POD_IP"),
        json!({"restartPolicy": "Always", "startupProbe": startup}),
    );
    let probe =
        |own: &Value| with(json!({"periodSeconds": 5, "timeoutSeconds": 5, "failureThreshold": 1000}), own.clone());
    let mut hooks =
        [get("/status?503"), get("/sleep?1.5"), get_with("/fallback", &json!({"scheme": "HTTPS"}))].into_iter();
    let mut containers = Vec::new();
    for (index, pair) in table().chunks(2).enumerate() {
        let handlers = json!({
            "livenessProbe": probe(&pair[0].0),
            "readinessProbe": pair.get(1).map(|second| probe(&second.0)),
            "lifecycle": {"postStart": hooks.next()},
        });
        containers.push(with(script(&format!("c{index}"), "sleep 9999"), handlers));
    }
    let refused = json!({"lifecycle": {"postStart": get_with("/", &json!({"port": 1}))}});
    containers.push(with(script("refused-hook", "sleep 9999"), refused));
    let spec = json!({"initContainers": [server], "containers": containers, "restartPolicy": "Never", "terminationGracePeriodSeconds": 1});
    with(pod("probed"), json!({"spec": spec}))
}

/// The result of each probe of the table. One success counts, because a busy machine can cause a timeout.
async fn results(ns: &Namespace, node: &str) -> Result<Vec<&'static str>> {
    let metrics = ns.kubectl(&["get", "--raw", &format!("/api/v1/nodes/{node}/proxy/metrics/probes")]).await?;
    let result = |index: usize| {
        let has = |result: &&str| {
            let container = format!("c{}", index / 2);
            let labels = [ns.name.as_str(), &container, ["Liveness", "Readiness"][index % 2], result];
            let labels = labels.map(|value| format!("\"{value}\""));
            metrics.lines().any(|line| labels.iter().all(|label| line.contains(label.as_str())))
        };
        [PASSES, FAILS].into_iter().find(has).unwrap_or(DISCARDED)
    };
    Ok((0..table().len()).map(result).collect())
}

/// Each probe has the same result with a sidecar, and the application gets the same requests.
pub(super) async fn rules(ns: &Namespace) -> Result<()> {
    ns.apply(&[probed_pod()]).await?;
    let ended = |pod: &Value| {
        let statuses = pod["status"]["containerStatuses"].as_array().into_iter().flatten();
        statuses
            .filter(|it| it["state"]["terminated"].is_object())
            .filter_map(|it| it["name"].as_str())
            .collect::<String>()
    };
    let pod = ns.until_pod("probed", "has a failed hook", |pod| !ended(pod).is_empty()).await?;
    ns.expect("containers that their hook has killed", ended(&pod), "refused-hook");
    let node = pod["spec"]["nodeName"].as_str().unwrap_or_default();
    let wanted: Vec<_> = table().into_iter().map(|(_, result)| result).collect();
    // The lines below name what differs.
    until("the results of all probes", async || results(ns, node).await, |seen| *seen == wanted).await.ok();
    for ((probe, wanted), seen) in table().into_iter().zip(results(ns, node).await?) {
        ns.expect(&probe.to_string(), seen, wanted);
    }
    for request in ns.sh("probed", "curl -s $POD_IP:8080/seen").await?.lines() {
        ns.observe("request", request);
    }
    if ns.has_sidecars {
        let events = format!("/api/v1/namespaces/{}/events?fieldSelector=reason=ProbeNotProxied", ns.name);
        ns.cluster.until("an event about the host", &events, |list| list.to_string().contains("httpGet.host")).await?;
        let foreign = ns.curl("probed", "$POD_IP:9001/8080/fallback").await?;
        anyhow::ensure!(foreign.starts_with("403"), "a hook without its token: {foreign}");
    }
    Ok(())
}

/// An init container can call services. So can a terminating Pod, in its preStop hook and for longer than the sidecar's drain time.
pub(super) async fn start_and_end(ns: &Namespace) -> Result<()> {
    const CALL: &str = "curl -sf --max-time 10 -X POST server/counted";
    ns.apply(&[pod("server"), pod("witness"), service("server")]).await?;
    ns.ready(&["server", "witness"]).await?;
    ns.curl_until("witness", "server", "200").await?;
    let at_end = format!("curl -s localhost:8080/count | grep 1 && for i in $(seq 18); do {CALL}; sleep 2; done; exit");
    let app = script("app", &format!("trap '{at_end}' TERM; workload serve 8080 & wait"));
    let app =
        with(app, json!({"lifecycle": {"preStop": get("/counted")}, "readinessProbe": container()["readinessProbe"]}));
    let other = with(
        script("other", "trap exit TERM; sleep 9999 & wait"),
        json!({"ports": null, "lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", CALL]}}}}),
    );
    let spec = json!({"initContainers": [script("init", CALL)], "containers": [app, other], "restartPolicy": "Never", "terminationGracePeriodSeconds": 100});
    ns.apply(&[with(pod("client"), json!({"spec": spec})), service("client")]).await?;
    ns.ready(&["client"]).await?;
    ns.expect("calls of the init container", ns.curl("server", "localhost:8080/count").await?, "200 1");
    ns.kubectl(&["delete", "pod", "client"]).await?;
    ns.expect("calls until the Pod is gone", ns.curl("server", "localhost:8080/count").await?, "200 20");
    Ok(())
}
