//! Where requests go, and what applications learn about clients.

use anyhow::{Result, ensure};
use axum::Router;
use axum::body::Body;
use sandbox::{Proxy, ProxySettings, free_ports};
use serde_json::json;
use test_support::poll;

use super::edge::{curl, expect, forward, route, rule, start_gateway};
use crate::application::{Application, echo, exchange, request, start_router, upgrade};
use crate::services::{Services, service};
use crate::status::resource;
use crate::world::{SOON, allow};

const ROUTE: &str = "MeshHTTPRoute";

#[tokio::test]
async fn hosts_paths_and_filters_decide() -> Result<()> {
    let shop = Application::start("shop", None).await?;
    let blog = Application::start("blog", None).await?;
    let mut mesh = Services::start(&[("shop", &shop), ("blog", &blog)]).await?;
    let [port] = free_ports()?;
    let listeners = json!([{"port": port, "protocol": "HTTP"}, {"port": port, "protocol": "HTTP", "hostname": "own.test", "name": "own"}]);
    start_gateway(&mut mesh, &listeners).await?;
    let mut all = route(&[], &[rule("/blog", forward("blog"))]);
    all["targetRef"]["sectionName"] = json!(port.to_string());
    mesh.apply(ROUTE, "all", all).await?;
    ensure!(!mesh.proxies[2].admin("/clusters").await?.contains("shop"), "it gets only the services of its routes");
    let filters = json!([
        {"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/v2"}}},
        {"type": "RequestMirror", "requestMirror": {"backendRef": service("blog")}}]);
    let rules = [
        rule(
            "/api",
            json!({"backendRefs": [service("shop")], "filters": filters, "cors": {"allowOrigins": ["https://a.test"]}}),
        ),
        rule(
            "/old",
            json!({"filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "https", "hostname": "new.test"}}]}),
        ),
        rule("/blog/shop", forward("shop")),
    ];
    mesh.control_plane
        .apply(&resource(ROUTE, "typo", route(&["*.shop.test"], &[rule("/typo", forward("shpo"))])))
        .await?;
    mesh.apply(ROUTE, "shop", route(&["*.shop.test"], &rules)).await?;
    for (host, rest, text) in [
        ("eu.shop.test", "/api/a?b", "shop: GET /v2/a?b "),
        ("A.B.Shop.test.", "/api/a//b%2Fc", "shop: GET /v2/a//b%2Fc "),
        ("eu.shop.test", "/x/../api/a", " 400 "),
        ("eu.shop.test", "/blog/a", "blog: GET /blog/a "),
        ("eu.shop.test", "/blog/shop\\;a", "shop: GET /blog/shop;a "),
        ("eu.shop.test", "/old", "location: https://new.test/old"),
        (
            "eu.shop.test",
            "/api -X OPTIONS -H origin:https://a.test -H access-control-request-method:PUT",
            "allow-origin: https://a.test",
        ),
        ("eu.shop.test", "/typo", " 500 "),
        ("eu.shop.test", "/apis", " 404 "),
        ("eu.shop.test", "/blog/..%2fsecret", " 400 "),
        ("eu.shop.test", "/blog/%2e%2e\\;a", " 400 "),
        ("eu.shop.test", "/blog/a\\;b/c", "blog: GET /blog/a;b/c "),
        ("own.test", "/blog -H host:own.test:1:2", " 400 "),
        ("shop.test", "/api", " 404 "),
        ("own.test", "/blog", " 404 "),
    ] {
        expect(&mesh, &format!("{host}:{port}{rest}"), text).await?;
    }
    poll("the mirror gets a copy", SOON, async || Ok(blog.count("GET /v2/a")), |count| *count > 0).await?;
    ensure!(mesh.control_plane.get("/faults").await?.to_string().contains("shpo"));

    let only_client = allow("Exact", "spiffe://default.default.mesh.local/workload/client");
    // A write that cuts a gateway off never counts as complete.
    mesh.control_plane.apply(&resource("MeshTrafficPermission", "allow", only_client["spec"].clone())).await?;
    let call = async || curl(&mesh.sandbox, &format!("a:{port}/blog")).await;
    let denied = poll("the backend denies the gateway", SOON, call, |answer| answer.contains(" 403 ")).await?;
    ensure!(!denied.contains("x-kuma"), "{denied}");
    Ok(())
}

#[tokio::test]
async fn no_client_forges_an_address_or_an_identity() -> Result<()> {
    let application = Application::start("app", None).await?;
    // The sidecar of a TCP port removes nothing.
    let mut mesh = Services::with_protocol("tcp", &[("app", application.port())]).await?;
    let [direct, behind_proxy, behind_balancer, by_range, only_balancer] = free_ports()?;
    let listeners = json!([{"port": direct, "protocol": "HTTP"}, {"port": behind_proxy, "protocol": "HTTP", "trustedHops": 1},
        {"port": behind_balancer, "protocol": "HTTP", "proxyProtocol": true},
        {"port": by_range, "protocol": "HTTP", "trustedProxies": ["127.0.0.2/31"]},
        {"port": only_balancer, "protocol": "HTTP", "proxyProtocol": true, "trustedProxies": ["127.0.0.2"]}]);
    start_gateway(&mut mesh, &listeners).await?;
    mesh.apply(ROUTE, "app", route(&[], &[rule("/", forward("app"))])).await?;
    let names = "x-forwarded-client-cert x-forwarded-client-subject x_forwarded_for x-forwarded-prefix proxy X.Forwarded.For x-forwarded.for
        forwarded x-real-ip true-client-ip x-envoy-external-address x-envoy-original-path x-kuma-caller-address x-original-url";
    let forged = String::from_iter(names.split_whitespace().map(|name| format!("{name}: forged\r\n")))
        + "x-forwarded-for: forged, 192.0.2.1\r\nx-forwarded-proto: https\r\n";
    for (port, start, address, scheme) in [
        (direct, "", "127.0.0.1", "http"),
        (behind_proxy, "", "192.0.2.1", "https"),
        (behind_balancer, "PROXY TCP4 192.0.2.2 192.0.2.3 1 2\r\n", "192.0.2.2", "http"),
    ] {
        let response = exchange(port, &(start.to_owned() + &request("GET", "/", &forged))).await?;
        let seen = application.last_request();
        ensure!(response.contains(" 200 ") && !seen.contains("forged"), "{response}\n{seen}");
        ensure!(
            seen.contains(&format!("forwarded-for: {address}\r")) && seen.contains(&format!("proto: {scheme}\r")),
            "{seen}"
        );
    }
    for (port, peer, expected) in [
        (direct, 1, ["for: 127.0.0.1", "proto: http", "host: a:8", "port: 8"]),
        (by_range, 1, ["for: 127.0.0.1", "proto: http", "host: a:8", "port: 8"]),
        (by_range, 2, ["for: 192.0.2.1", "proto: https", "host: public", "port: 443"]),
    ] {
        let headers = ["for:forged,192.0.2.1,127.0.0.3", "proto:https", "host:public", "port:443"];
        let headers = String::from_iter(headers.map(|header| format!(" -H x-forwarded-{header}")));
        expect(&mesh, &format!("a:{port} -H host:a:8 --interface 127.0.0.{peer}{headers}"), " 200 ").await?;
        let seen = application.last_request();
        ensure!(expected.iter().all(|header| seen.contains(&format!("x-forwarded-{header}\r"))), "{seen}");
    }
    for (peer, is_served) in [(1, false), (2, true)] {
        let output =
            curl(&mesh.sandbox, &format!("a:{only_balancer} --haproxy-protocol --interface 127.0.0.{peer}")).await?;
        ensure!(output.contains(" 200 ") == is_served, "{output}");
    }
    echo(&mut upgrade(direct, "/", "websocket").await?, "hello").await?;

    let labels = vec![(model::labels::GATEWAY, "edge")];
    let settings = ProxySettings { labels, ..ProxySettings::client("default", "thief", "thief", Vec::new()) };
    let mut thief = Proxy::launch(&mesh.sandbox, &mesh.control_plane, &settings).await?;
    let is_refused = |log: &String| log.contains("dataplane is a gateway: use a token with the tag");
    poll("a proxy with another token is refused", SOON, async || Ok(thief.process().log()), is_refused).await.map(drop)
}

#[tokio::test]
async fn large_bodies_and_trailers_pass() -> Result<()> {
    let with_trailers = async |body: Body| {
        let trailers = http::HeaderMap::from_iter([(http::HeaderName::from_static("grpc-status"), 0.into())]);
        Body::new(http_body_util::BodyExt::with_trailers(body, async { Some(Ok(trailers)) }))
    };
    let mut mesh =
        Services::with_protocol("grpc", &[("app", start_router(Router::new().fallback(with_trailers)).await?)]).await?;
    let [port] = free_ports()?;
    start_gateway(&mut mesh, &json!([{"port": port, "protocol": "HTTP"}])).await?;
    let mut limited = route(&[], &[rule("/", forward("app"))]);
    // The limit of a hostname does not apply to gRPC.
    limited["to"][0]["default"] = json!({"maxBodySize": "1Mi"});
    mesh.apply(ROUTE, "app", limited).await?;
    let client = sandbox::http_client().http2_prior_knowledge().build()?;
    let response = client.post(format!("http://127.0.0.1:{port}/a.B/C")).body(vec![7; 20 << 20]).send().await?;
    let body = http_body_util::BodyExt::collect(http::Response::from(response)).await?;
    ensure!(body.trailers().is_some_and(|it| it.contains_key("grpc-status")) && body.to_bytes().len() == 20 << 20);
    Ok(())
}
