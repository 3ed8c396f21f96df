//! A Pod with the annotation `traffic.kuma.io/preserve-source-address` sees the addresses of its callers.

use anyhow::{Result, ensure};
use serde_json::json;
use test_support::until;

use super::{policy, server};
use crate::harness::{Namespace, pod, service, with};

/// Answers with the address of the caller.
const NGINX: &str = r#"echo 'daemon off; pid /tmp/pid; events {}
http { access_log off; server { listen 8080; listen 7000; listen 8081; return 200 $remote_addr; } }' >/tmp/nginx.conf
exec nginx -e stderr -c /tmp/nginx.conf"#;

/// Calls through the Service and to the address of the Pod, with HTTP, with TCP and on a port that no Service lists.
pub(crate) async fn callers(ns: &Namespace) -> Result<()> {
    let ports = [(8080, "http"), (7000, "tcp")];
    let ports = ports.map(|(port, protocol)| json!({"name": protocol, "port": port, "appProtocol": protocol}));
    let annotated = json!({"metadata": {"annotations": {"traffic.kuma.io/preserve-source-address": "true"}}});
    let metrics = json!({"default": {"backends": [{"type": "Prometheus", "prometheus": {"port": 5670}}]}});
    let web = with(server("web", NGINX), annotated);
    let web_service = with(service("web"), json!({"spec": {"ports": ports}}));
    ns.apply(&[policy("MeshMetric", &metrics), web_service, web, pod("one"), pod("two")]).await?;
    ns.ready(&["web", "one", "two"]).await?;
    let web = ns.address("web").await?;
    let expect = async |caller: &str, target: &str, wanted: &str| {
        let seen = ns.curl_until(caller, &format!("http://{target}/"), "200").await?;
        ensure!(seen == format!("200 {wanted}"), "{target} saw {caller} as {seen:?} instead of {wanted}");
        Ok(())
    };
    for (host, port) in [("web", 8080), ("web", 7000), (&web, 8080), (&web, 7000), (&web, 8081)] {
        for caller in ["one", "two"] {
            expect(caller, &format!("{host}:{port}"), &ns.address(caller).await?).await?;
        }
    }
    // The short name is its own host name.
    expect("web", &format!("web.{}:8080", ns.name), "127.0.0.6").await?;
    expect("web", &format!("{web}:8081"), &web).await?;
    ns.curl_until("one", &format!("http://{web}:5670/metrics"), "200").await.map(drop)
}

/// The injector does not read the ConfigMap of a Pod, so this sidecar lacks its capability.
pub(crate) async fn missing_capability(ns: &Namespace) -> Result<()> {
    let data = json!({"config.yaml": "preserveSourceAddress: true"});
    let settings = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": data});
    let annotations = json!({"traffic.kuma.io/transparent-proxy-configmap-name": "settings"});
    ns.apply(&[settings, with(pod("web"), json!({"metadata": {"annotations": annotations}}))]).await?;
    let log = async || ns.kubectl(&["logs", "web", "--container=kuma-sidecar"]).await;
    until("the sidecar names the remedy", log, |log| log.contains("needs the capability NET_RAW")).await.map(drop)
}
