//! What the conformance suite does not test of Gateways: backends with mTLS, authorization, and changes under load.

use anyhow::Result;
use serde_json::json;

use super::conformance::install_crds;
use crate::harness::{Namespace, pod, service};

/// The Gateway is in a namespace without sidecars, which enforces the Pod Security level `restricted`.
pub(crate) async fn meshed_backend(ns: &Namespace) -> Result<()> {
    install_crds(&ns.cluster).await?;
    let edge = ns.sibling("edge", false).await?;
    let outside = ns.sibling("outside", false).await?;
    edge.kubectl(&["label", "namespace", &edge.name, "pod-security.kubernetes.io/enforce=restricted"]).await?;
    edge.apply_yaml(include_str!("../../../manifests/gateway.yaml")).await?;
    outside.apply(&[pod("client")]).await?;
    ns.apply(&[service("web"), service("auth"), pod("web"), pod("auth")]).await?;
    ns.apply_yaml(include_str!("../../../manifests/gateway-route.yaml")).await?;
    edge.kubectl(&["wait", "gateway/edge", "--for=condition=Programmed", "--timeout=180s"]).await?;
    tokio::try_join!(ns.ready(&["web", "auth"]), outside.ready(&["client"]))?;
    let url = format!("http://edge-kuma.{}", edge.name);
    for (case, wanted) in [("plain", "200 web"), ("headless", "200 web"), ("checked", "200 web"), ("unchecked", "50")] {
        ns.observe(case, outside.curl_until("client", &format!("-H case:{case} {url}"), wanted).await?);
    }
    change_under_load(ns, &edge, &outside, &url).await?;

    let id = format!("spiffe://default.default.mesh.local/ns/{}/sa/edge-kuma", edge.name);
    for (app, case) in [("auth", "checked"), ("web", "plain")] {
        let denial = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTrafficPermission", "metadata": {"name": app},
            "spec": {"targetRef": {"kind": "Dataplane", "labels": {"app": app}},
                "rules": [{"default": {"deny": [{"spiffeID": {"type": "Exact", "value": id}}]}}]}});
        ns.apply(&[denial]).await?;
        ns.observe(
            &format!("{app} denies the gateway"),
            outside.curl_until("client", &format!("-H case:{case} {url}"), "403").await?,
        );
    }
    Ok(())
}

async fn change_under_load(ns: &Namespace, edge: &Namespace, outside: &Namespace, url: &str) -> Result<()> {
    let mut load = outside.load("client", &format!("--post {url}")).await?;
    let pods = edge.kubectl(&["get", "pods", "--output=name"]).await?;
    let listener =
        json!([{"op": "add", "path": "/spec/listeners/-", "value": {"name": "new", "port": 81, "protocol": "HTTP"}}]);
    edge.kubectl(&["patch", "gateway/edge", "--type=json", "--patch", &listener.to_string()]).await?;
    outside.curl_until("client", &format!("--max-time 2 {url}:81"), "404").await?;
    ns.expect(
        "the Pods with a new listener",
        edge.kubectl(&["get", "pods", "--output=name"]).await?.trim(),
        pods.trim(),
    );
    let mut renamed = service("web");
    renamed["spec"]["ports"][0]["name"] = json!("http-web");
    ns.apply(&[renamed]).await?;
    ns.expect("failures after a port of the backend is renamed", load.more(100).await?.last_failure, "");
    edge.kubectl(&["rollout", "restart", "deployment/edge-kuma"]).await?;
    edge.kubectl(&["wait", pods.trim(), "--for=delete", "--timeout=180s"]).await?;
    ns.expect("failed requests", load.more(20).await?.failed, 0);
    Ok(())
}
