//! Edits of a Service that Kubernetes makes without closing a connection.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::harness::{Namespace, container, pod, service, with};

/// A request that outlasts the drain time of Envoy, and the retention of a removed cluster.
const LONG_REQUEST: &str = "/sleep?65";

/// A Service for the Pod `web`, with an HTTP and a TCP port whose names end in `suffix`.
fn build_service(name: &str, suffix: &str) -> Value {
    let ports = json!([
        {"name": format!("web{suffix}"), "port": 80, "targetPort": 8080, "appProtocol": "http"},
        {"name": format!("db{suffix}"), "port": 81, "targetPort": 8081, "appProtocol": "tcp"},
    ]);
    with(service("web"), json!({"metadata": {"name": name}, "spec": {"ports": ports}}))
}

/// As `kubectl replace --force` does, this gives the Service another cluster IP.
async fn replace_service(ns: &Namespace, service: &Value) -> Result<()> {
    let arguments = ["--namespace", &ns.name, "replace", "--force", "--filename=-"];
    ns.cluster.kubectl(&arguments, &service.to_string()).await.map(drop)
}

pub(crate) async fn keep_connections(ns: &Namespace) -> Result<()> {
    let names = ["renamed", "replaced"];
    let app = with(container(), json!({"args": ["serve", "8080", "8081"]}));
    ns.apply(&names.map(|name| build_service(name, ""))).await?;
    ns.apply(&[with(pod("web"), json!({"spec": {"containers": [app]}})), pod("client")]).await?;
    ns.ready(&["web", "client"]).await?;
    let mut loads = Vec::new();
    for name in names {
        for port in [80, 81] {
            ns.curl_until("client", &format!("http://{name}:{port}"), "200").await?;
        }
        loads.push((
            format!("{name}, kept connection"),
            ns.load("client", &format!("--post --keep-alive http://{name}")).await?,
        ));
    }
    for port in [80, 81] {
        loads.push((
            format!("renamed, port {port}"),
            ns.load("client", &format!("--post http://renamed:{port}")).await?,
        ));
    }
    let [first, second] = names.map(|name| format!("--max-time 90 'http://{name}:81{LONG_REQUEST}'"));
    let edit = async {
        loads[0].1.more(100).await?;
        ns.apply(&[build_service("renamed", "-new")]).await?;
        replace_service(ns, &build_service("replaced", "")).await
    };
    let (renamed, replaced, ()) = tokio::try_join!(ns.curl("client", &first), ns.curl("client", &second), edit)?;
    ns.expect("a connection to a renamed port", renamed, "200 web");
    ns.expect("a connection to a replaced Service", replaced, "200 web");
    // Requests fail until the new MeshService has its endpoints. The kept connection must then work again.
    loads.remove(1).1.until("requests succeed again", |tally| tally.in_a_row > 100).await?;
    // Without sidecars, kube-proxy refuses new connections while it changes its rules.
    for (what, load) in loads.iter_mut().take(if ns.has_sidecars { usize::MAX } else { 1 }) {
        let failure = load.more(20).await?.last_failure;
        ensure!(failure.is_empty(), "{what}: {failure}");
    }
    ns.curl_until("client", "http://replaced:81", "200").await.map(drop)
}
