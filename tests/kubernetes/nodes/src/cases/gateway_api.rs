//! The fields of an HTTPRoute that the conformance suite does not test for meshes.

pub(crate) mod conformance;
pub(super) mod edge;

use anyhow::Result;
use serde_json::{Value, json};
use test_support::until;

use crate::harness::{Namespace, pod, service};

/// A route of the owner of a Service applies to a caller in another namespace.
pub(super) async fn fields(ns: &Namespace) -> Result<()> {
    conformance::install_crds(&ns.cluster).await?;
    let other = ns.sibling("caller", true).await?;
    other.apply(&[pod("client")]).await?;
    ns.apply(&[service("web"), service("shadow"), pod("web"), pod("shadow")]).await?;
    ns.apply_yaml(include_str!("../../manifests/http-route.yaml")).await?;
    tokio::try_join!(ns.ready(&["web", "shadow"]), other.ready(&["client"]))?;
    let web = format!("http://web.{}", ns.name);
    for (namespace, caller) in [(ns, "web"), (&other, "client")] {
        namespace.curl_until(caller, &format!("{web}/"), "200 web").await?;
        namespace.curl_until(caller, &format!("{web}/v2"), "200 shadow").await?;
    }
    let expect = async |what: &str, request: &str, wanted: &str| {
        ns.expect(what, other.curl("client", &format!("{web}{request}")).await?.trim(), wanted);
        anyhow::Ok(())
    };
    tokio::try_join!(
        expect("a timeout above the default", "/sleep?17 -X POST", "200 web"),
        expect("no timeout", "/sleep?17 -X PATCH", "200 web"),
        expect("a short timeout", "/sleep?4", "504 upstream request timeout"),
        expect("the timeout of an attempt", "/sleep?4 -X PUT", "504 upstream request timeout"),
        expect("an unknown extension", "/guarded", "500"),
        expect("no backend", "/nowhere", "500"),
        expect("a match of the host", "/ -H host:other", "200 shadow"),
        headers(ns, &other, &web),
        copies(ns, &other, &web),
    )?;
    let path = format!("/apis/gateway.networking.k8s.io/v1/namespaces/{}/httproutes/web", ns.name);
    let names_filter = |route: &Value| {
        let message = route["status"]["parents"][0]["conditions"][2]["message"].as_str();
        message.is_some_and(|message| message.contains("spec.rules[6].filters[0]"))
    };
    ns.cluster.until("the status names the extension", &path, names_filter).await.map(drop)
}

/// A route that asks for stages keeps its previous version while the new one has a typo.
pub(super) async fn staged(ns: &Namespace) -> Result<()> {
    conformance::install_crds(&ns.cluster).await?;
    ns.apply(&[service("web"), service("shadow"), pod("web"), pod("shadow"), pod("client")]).await?;
    ns.ready(&["web", "shadow", "client"]).await?;
    ns.curl_until("client", "http://web/", "200 web").await?;
    let _load = ns.load("client", "--keep-alive http://web/").await?;
    let path = format!("/apis/gateway.networking.k8s.io/v1/namespaces/{}/httproutes/web", ns.name);
    for (backend, event, server) in
        [("shadow", "Applied", "shadow"), ("wbe", "HeldBack", "shadow"), ("web", "Applied", "web")]
    {
        let labels = json!({"rollout.kuma.io/stages": "enabled", "rollout.kuma.io/pause": "2s"});
        let spec = json!({
            "parentRefs": [{"group": "", "kind": "Service", "name": "web"}],
            "rules": [{"backendRefs": [{"name": backend, "port": 80}]}],
        });
        let metadata = json!({"name": "web", "labels": labels});
        ns.apply(&[json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": metadata, "spec": spec})]).await?;
        let find_reason = |route: &Value| route["status"]["parents"][0]["conditions"][2]["reason"].clone();
        if event == "HeldBack" {
            ns.cluster.until("the route is held back", &path, |route| find_reason(route) == event).await?;
        } else {
            ns.cluster.until("the route is staged", &path, |route| find_reason(route) == "Progressing").await?;
            ns.cluster.until("its rollout completes", &path, |route| find_reason(route).is_null()).await?;
        }
        ns.until_event("web", event).await?;
        ns.expect(
            &format!("a call with the backend {backend}"),
            ns.curl("client", "http://web/").await?.trim(),
            format!("200 {server}"),
        );
    }
    Ok(())
}

async fn headers(ns: &Namespace, other: &Namespace, web: &str) -> Result<()> {
    let script = format!("curl -s -w '\\n' $(yes {web}/header?x-to | head -40) | sort -u | xargs");
    ns.expect("the filter of one backend", other.sh("client", &script).await?, "backend rule");
    let script = format!("curl -s -w '%header{{location}}' -H host:web {web}/old/a");
    ns.expect("a redirect", other.sh("client", &script).await?, "https://web/new/a");
    for (origin, allowed) in [("https://a.example.com", "https://a.example.com"), ("https://a.example.com.evil", "")] {
        let script = format!(
            "curl -s -X OPTIONS -H origin:{origin} -H access-control-request-method:PUT \
             -w '%header{{access-control-allow-origin}}' {web}/cors"
        );
        ns.expect(&format!("CORS for {origin}"), other.sh("client", &script).await?, allowed);
    }
    Ok(())
}

/// Retries and mirrors.
async fn copies(ns: &Namespace, other: &Namespace, web: &str) -> Result<()> {
    let count = async |pod: &str| anyhow::Ok(ns.sh(pod, "curl -s 127.0.0.1:8080/count").await?.parse::<u32>()?);
    other.curl("client", &format!("-X POST {web}/status?500")).await?;
    ns.expect("a request and its retries", count("web").await?, 4);
    for (namespace, caller) in [(ns, "web"), (other, "client")] {
        let before = count("shadow").await?;
        namespace.sh(caller, &format!("curl -s '{web}/counted?[1-200]'")).await?;
        let copied = until("requests are mirrored", async || Ok(count("shadow").await? - before), |n| *n > 0).await?;
        ns.expect(&format!("about 10% of 200 requests of {caller} are mirrored ({copied})"), copied < 50, true);
    }
    Ok(())
}
