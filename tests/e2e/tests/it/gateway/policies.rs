//! The policies of inbounds and outbounds at a gateway.

use anyhow::{Result, ensure};
use sandbox::free_ports;
use serde_json::{Value, json};
use test_support::poll;

use super::edge::{expect, forward, route, rule, start_gateway, target};
use crate::application::Application;
use crate::collector::Collector;
use crate::external_authorization::start_authorizer;
use crate::request_permissions::Issuer;
use crate::services::{Services, service};
use crate::world::SOON;

fn for_listener(name: &str, conf: &Value) -> Value {
    json!({"targetRef": target(name), "rules": [{"default": conf}]})
}

#[tokio::test]
async fn a_policy_applies_only_to_its_listener() -> Result<()> {
    let application = Application::start("app", None).await?;
    let collector = Collector::start().await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    let [port] = free_ports()?;
    let issuer = Issuer::new()?;
    let authorizer = json!({"protocol": "GRPC", "localPort": start_authorizer().await?});
    let log = json!({"address": collector.log_address, "format": {"type": "Plain", "plain": "saw %REQ(:PATH)%"}});
    let policies = [
        ("MeshRequestAuthentication", "token", issuer.policy(false)["rules"][0]["default"].clone()),
        ("MeshExternalAuthorization", "asked", authorizer.clone()),
        ("MeshRateLimit", "limited", json!({"local": {"http": {"requestRate": {"num": 1, "interval": "1h"}}}})),
        ("MeshFaultInjection", "faulty", json!({"http": [{"abort": {"httpStatus": 418, "percentage": 100}}]})),
        ("MeshAccessLog", "logged", json!({"backends": [{"type": "Tcp", "tcp": log}]})),
    ];
    let listeners =
        policies.iter().map(|(_, name, _)| json!({"port": port, "protocol": "HTTP", "hostname": name, "name": name}));
    start_gateway(&mut mesh, &listeners.collect()).await?;
    let private = rule("/fail", json!({"backendRefs": [service("app")], "externalAuth": authorizer}));
    mesh.apply("MeshHTTPRoute", "app", route(&[], &[rule("/", forward("app")), private])).await?;
    for (kind, name, conf) in &policies {
        mesh.apply(kind, name, for_listener(name, conf)).await?;
    }
    let zipkin = json!({"backends": [{"type": "Zipkin", "zipkin": {"url": collector.zipkin_url}}]});
    mesh.apply("MeshTrace", "edge", json!({"targetRef": target(""), "default": zipkin})).await?;
    mesh.apply(
        "MeshTimeout",
        "app",
        json!({"to": [{"targetRef": service("app"), "default": {"http": {"requestTimeout": "2s"}}}]}),
    )
    .await?;
    let with_token = format!("-H '{}' -H x-user:root", issuer.sign(json!({"sub": "ann"}))?);
    for (host, rest, status) in [
        ("asked", "/deny", 403),
        ("asked", "/", 200),
        ("asked", "/never", 504),
        ("limited", "/", 200),
        ("limited", "/other", 429),
        ("faulty", "/", 418),
        ("logged", "/deny", 200),
        ("token", "/fail", 401),
        ("token", &format!("/fail {with_token}"), 503),
        ("token", &format!("/ {with_token}"), 200),
    ] {
        expect(&mesh, &format!("{host}:{port}{rest}"), &format!("< HTTP/1.1 {status} ")).await?;
    }
    ensure!(application.last_request().contains("x-user: ann\r"), application.last_request());
    poll("only one request is logged", SOON, async || Ok(collector.logs()), |logs| logs.trim() == "saw /deny").await?;
    poll("spans arrive", SOON, async || collector.spans(), |spans| !spans.is_empty()).await.map(drop)
}
