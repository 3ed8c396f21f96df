//! What `kumactl` says about a gateway, from its creation to a bad change of its route.

use anyhow::{Result, ensure};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use sandbox::{Proxy, free_ports};
use serde_json::{Value, json};
use test_support::poll;

use super::edge::{TestCa, curl, expect, forward, https, route, rule, secret, start_gateway, target};
use crate::application::Application;
use crate::kumactl::Kumactl;
use crate::request_permissions::Issuer;
use crate::services::Services;
use crate::world::{SOON, allow};

fn document(kind: &str, spec: &Value) -> Value {
    json!({"type": kind, "mesh": "default", "name": "edge", "spec": spec})
}

fn gateway(listeners: &Value) -> Value {
    document("MeshGateway", &json!({"conf": {"listeners": listeners}}))
}

fn shop(prefix: &str) -> Value {
    document("MeshHTTPRoute", &route(&[], &[rule(prefix, forward("app"))]))
}

fn allow_only(workload: &str) -> Value {
    allow("Exact", &format!("spiffe://default.default.mesh.local/workload/{workload}"))
}

/// The output of a command and its exit code, which must contain these texts.
async fn run(kumactl: &Kumactl, command: &str, input: &[Value], texts: &[&str]) -> Result<String> {
    let input = String::from_iter(input.iter().map(|it| format!("---\n{it}\n")));
    let (code, out, err) = kumactl.run(&Vec::from_iter(command.split(' ')), &input).await?;
    let output = format!("$ kumactl {command}\n{err}{out}exit {}", code.unwrap_or(-1));
    ensure!(texts.iter().all(|text| output.contains(text)), "expected {texts:?} in\n{output}");
    Ok(output)
}

async fn run_until(kumactl: &Kumactl, command: &str, texts: &[&str]) -> Result<String> {
    poll(command, SOON, async || run(kumactl, command, &[], &[]).await, |it| texts.iter().all(|text| it.contains(text)))
        .await
}

#[tokio::test]
async fn kumactl_explains_previews_and_checks_a_gateway() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    let [port, private] = free_ports()?;
    let kumactl = &Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    let ca = TestCa::new(&mesh.sandbox)?;
    let listeners = json!([https(port, "*", &["tls"]), {"port": private, "protocol": "HTTP"}]);
    let url = format!("https://shop.test:{port}/cart");
    let pem = ca.issue("tls", "shop.test")?;
    let explain = format!("explain request {url}");
    let all = [secret("tls", &pem), gateway(&listeners), shop("/cart"), allow_only("edge")];
    let created = run(kumactl, "apply --wait -f -", &all, &["exit 0"]).await?;
    ensure!(!created.contains("matches no") && !created.contains("there is no"), created);
    run(kumactl, "check", &[], &["NoGatewayInstance", "exit 1"]).await?;
    run(kumactl, &explain, &[], &["has no instance"]).await?;

    start_gateway(&mut mesh, &listeners).await?;
    expect(&mesh, &url, " 200").await?;
    run_until(kumactl, "get meshgateways", &["1/1", "/HTTPS"]).await?;
    run(kumactl, &explain, &[], &["Result:  Allowed", "is valid until", "spec.to[0].rules[0]"]).await?;
    run(kumactl, &explain.replace("shop", "typo"), &[], &["Result:  Failed", "is not for typo.test"]).await?;

    let wrong = [secret("tls", &ca.issue("other", "other.test")?)];
    let mut shown = run(kumactl, "diff -f -", &wrong, &["edge-1", "no usable certificate"]).await?;
    for page in ["_config", "xds"] {
        shown += &mesh
            .control_plane
            .until(&format!("/meshes/default/dataplanes/edge-1/{page}"), SOON, Value::is_object)
            .await?
            .to_string();
    }
    let renewed = [secret("tls", &ca.issue("tls", "shop.test")?)];
    let waited = run(kumactl, "apply --wait -f -", &renewed, &["exit 0"]).await?;
    ensure!(!waited.contains("affects no") && !waited.contains("Warning"), waited);
    shown += &run(kumactl, "history -o json", &[], &["exit 0"]).await?;
    for part in ["PRIVATE KEY".to_owned(), BASE64_STANDARD.encode("-----BEGIN PRIVATE"), BASE64_STANDARD.encode(&pem)] {
        ensure!(!shown.contains(&part), "the output has {part}");
    }

    let mut tokens = Issuer::new()?.policy(false);
    tokens["targetRef"] = target(&private.to_string());
    mesh.apply("MeshRequestAuthentication", "edge", tokens).await?;
    let requests = format!("--rate 40/s {url}?[1-20] http://shop.test:{private}/cart?[1-10]");
    let clients = async { while curl(&mesh.sandbox, &requests).await.is_ok() {} };
    tokio::select! {
        () = clients => anyhow::bail!("curl does not run"),
        result = watch_traffic(kumactl) => result?,
    }

    run(kumactl, "apply --wait -f -", &[allow_only("client")], &["calls to https://shop.test", "exit 2"]).await?;
    run(kumactl, "apply --wait -f -", &[allow_only("app")], &["exit 0"]).await?;
    run(kumactl, "check", &[], &["calls of the gateway", "exit 1"]).await?;
    run(kumactl, "apply --wait -f -", &[shop("/")], &["calls of the gateway", "exit 2"]).await?;
    run(kumactl, "delete meshrequestauthentication edge", &[], &["exit 0"]).await?;
    let taken = gateway(&json!([{"port": application.port(), "protocol": "HTTP"}]));
    run(kumactl, "apply -f -", &[taken], &["exit 0"]).await?;
    let is_blamed = |it: &Value| it["reason"] == "RejectedByEnvoy" && it["origins"][0]["type"] == "MeshGateway";
    mesh.control_plane
        .until("/faults", SOON, |all: &Value| all["items"].as_array().is_some_and(|it| it.iter().any(is_blamed)))
        .await
        .map(drop)
}

#[tokio::test]
async fn skipped_authorization_and_an_unreachable_ca_are_reported() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    let [plain, secure, closed] = free_ports()?;
    let kumactl = &Kumactl::for_control_plane(&mesh.sandbox, &mesh.control_plane).await?;
    let http = json!({"port": plain, "protocol": "HTTP"});
    let mut guarded = forward("app");
    start_gateway(&mut mesh, &json!([http])).await?;
    guarded["externalAuth"] = json!({"protocol": "GRPC", "localPort": closed, "failOpen": true});
    mesh.apply("MeshHTTPRoute", "edge", route(&[], &[rule("/", guarded)])).await?;

    let mut ordered = gateway(&json!([http, https(secure, "shop.test", &["tls"])]));
    ordered["spec"]["conf"]["listeners"][1]["tls"]["acme"] = json!(true);
    ordered["spec"]["conf"]["acme"] =
        json!({"acceptTermsOfService": true, "directory": format!("https://127.0.0.1:{closed}")});
    run(kumactl, "apply -f -", &[ordered], &["exit 0"]).await?;
    let requests = format!("--rate 20/s http://shop.test:{plain}/[1-20]");
    tokio::select! {
        () = async { while curl(&mesh.sandbox, &requests).await.is_ok() {} } => anyhow::bail!("curl does not run"),
        found = run_until(kumactl, "check", &["AuthorizationSkipped", "AcmeFailed"]) => found?,
    };
    run(kumactl, "apply -f -", &[shop("/")], &["this removes externalAuth"]).await.map(drop)
}

/// The answers of a global control plane whose gateway has an instance in each of two zones. `url` leads to the zone `west`.
pub(super) async fn ask_global(kumactl: &Kumactl, url: &str) -> Result<()> {
    run_until(kumactl, "get meshgateways", &["2/2"]).await?;
    for from in ["", " --from edge@east"] {
        run(kumactl, &format!("explain request {url}{from}"), &[], &["Result:  Allowed", "Zone west"]).await?;
    }
    let mut misspelled = shop("/");
    misspelled["spec"]["targetRef"] = target("htps");
    run(kumactl, "apply --wait -f -", &[misspelled], &["none of the listeners", "exit 2"]).await?;
    run(kumactl, "check", &[], &["UnresolvedReference", "exit 1"]).await?;
    run(kumactl, "delete meshhttproute shop --dry-run=server", &[], &["clients of the gateway edge"]).await?;
    run_until(kumactl, "top service edge@gateway", &["east-edge", "orders"]).await.map(drop)
}

/// Cuts the instance in `east` off from `orders` in `west`, to which the spec of a route leads, and then kills it.
pub(super) async fn break_one_zone(kumactl: &Kumactl, route: &Value, east: &mut Proxy) -> Result<()> {
    let denied = "in zone east: calls of the gateway";
    run(kumactl, "apply --wait -f -", &[allow("Prefix", "spiffe://default.west.")], &[denied, "exit 2"]).await?;
    run(kumactl, "check", &[], &[denied, "exit 1"]).await?;
    run(kumactl, "apply --wait -f -", &[document("MeshHTTPRoute", route)], &[denied, "edge) to orders", "exit 2"])
        .await?;
    east.process().kill().await?;
    run_until(kumactl, "check", &["no instance is connected in zone east", "revoke machine east-edge"]).await.map(drop)
}

/// A third of the requests lack a token.
async fn watch_traffic(kumactl: &Kumactl) -> Result<()> {
    run_until(kumactl, "top services", &["edge@gateway", "denied"]).await?;
    run(kumactl, "top service edge@gateway", &[], &["edge-1", "app:main"]).await?;
    let permissions = run_until(kumactl, "generate permissions", &["/workload/edge"]).await?;
    ensure!(!permissions.contains("workload: edge"), permissions);
    run(kumactl, "apply -f - --stages --timeout 60s", &[shop("/typo")], &["this breaks", "--accept clients:edge"])
        .await?;
    run(kumactl, "get meshhttproute edge -o yaml", &[], &["/cart"]).await?;
    let passed = run(kumactl, "check", &[], &["exit 0"]).await?;
    ensure!(!passed.contains("none failed"), passed);
    Ok(())
}
