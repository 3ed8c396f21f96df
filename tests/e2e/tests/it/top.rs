//! `kumactl top` reports known rates, errors, denials and delays of real Envoys.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::http::{StatusCode, Uri};
use sandbox::resources::{identity, service};
use sandbox::{
    ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, Sandbox, TwoZones, Upstream, global_settings,
};
use serde_json::{Value, json};
use test_support::poll;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::application::{exchange, request};
use crate::kumactl::Kumactl;
use crate::status::{expect, resource};
use crate::world::{SOON, allow};

/// Requests at fixed rates, however long they take. They end when it is dropped.
#[derive(Default)]
pub(crate) struct Load(JoinSet<()>);

impl Load {
    /// A request for `/slow/cancelled` is cancelled after 100 ms. One for `/hang` is cancelled after four seconds: only a request that
    /// has waited much longer than the usual ones is an error, and on a busy machine `/slow` can take a second.
    pub(crate) fn add(&mut self, proxy: &Proxy, outbound: usize, path: &str, per_second: u32) -> Result<()> {
        let port = proxy.outbound_port(outbound).context("no such outbound")?;
        let headers = if path.starts_with("/grpc") { "content-type: application/grpc\r\n" } else { "" };
        let text = request("POST", path, headers);
        let timeout = match path {
            "/hang" => Duration::from_secs(4),
            "/slow/cancelled" => Duration::from_millis(100),
            _ => SOON,
        };
        self.0.spawn(async move {
            let mut pace = tokio::time::interval(Duration::from_secs(1) / per_second);
            loop {
                pace.tick().await;
                let text = text.clone();
                tokio::spawn(tokio::time::timeout(timeout, async move { exchange(port, &text).await }));
            }
        });
        Ok(())
    }
}

/// Answers with the status in its path. `/slow` takes 300 ms, `/hang` never ends, and `/grpc/N` has that gRPC status.
pub(crate) async fn application() -> Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    let answer = async |uri: Uri| {
        match uri.path() {
            "/slow" | "/slow/cancelled" => tokio::time::sleep(Duration::from_millis(300)).await,
            "/hang" => std::future::pending().await,
            _ => {}
        }
        let grpc = uri
            .path()
            .strip_prefix("/grpc/")
            .map(|code| [("content-type", "application/grpc".to_owned()), ("grpc-status", code.to_owned())]);
        (uri.path()[1..].parse().unwrap_or(StatusCode::OK), grpc, ())
    };
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(answer)).await });
    Ok(port)
}

/// The traffic of a row: `SERVICE`, or `CALLER[@ZONE] > SERVICE`.
fn row<'a>(report: &'a Value, name: &str) -> &'a Value {
    let (caller, service) = name.split_once(" > ").map_or((None, name), |(caller, service)| (Some(caller), service));
    let mut rows = ["services", "callers", "outgoing"].into_iter().filter_map(|list| report[list].as_array()).flatten();
    let caller_of =
        |it: &Value| Some(format!("{}@{}", it["caller"].as_str()?, it["zone"].as_str()?).replace("@default", ""));
    let is_called = |it: &Value| it.get("routedFrom").unwrap_or(&it["service"])["displayName"] == service;
    rows.find(|it| caller_of(it).as_deref() == caller && is_called(it)).map_or(&Value::Null, |it| &it["traffic"])
}

/// Measures until each row was within 20 % of its figures in `expected`, which is YAML: by row, and then by field.
async fn measures(control_plane: &ControlPlaneProcess, path: &str, expected: &str) -> Result<Value> {
    let mut expected = model::yaml::read(expected)?.as_object().cloned().context("no rows")?;
    let measure = async || {
        let report = control_plane.get(&format!("/meshes/default/_traffic{path}?window=10")).await;
        let report = report.unwrap_or_else(|error| json!(error.to_string()));
        let mut wrong = Vec::new();
        expected.retain(|name, fields| {
            let before = wrong.len();
            for (field, wanted) in fields.as_object().into_iter().flatten() {
                let found = row(&report, name).pointer(&format!("/{field}")).unwrap_or(&Value::Null);
                let is_near = found.as_f64().zip(wanted.as_f64()).is_some_and(|(a, b)| (a - b).abs() <= b / 5.0);
                wrong
                    .extend((!is_near && found != wanted).then(|| format!("{name}: {field} is {found}, not {wanted}")));
            }
            wrong.len() > before
        });
        Ok((wrong, report))
    };
    Ok(poll("the expected traffic", SOON, measure, |(wrong, _)| wrong.is_empty()).await?.1)
}

async fn prints(kumactl: &Kumactl, arguments: &str, code: i32, text: &str) -> Result<()> {
    let command: Vec<_> = ["top"].into_iter().chain(arguments.split(' ')).collect();
    expect(kumactl, &command, &Value::Null, code, text).await
}

/// `web` may call these and `batch` may not. Only the first three have an instance. A route leads from `alias` to `web`.
const SERVICES: [(&str, &str); 6] =
    [("shop", "http"), ("db", "tcp"), ("cart", "grpc"), ("gone", "http"), ("gone-db", "tcp"), ("alias", "http")];

/// The proxies of `web`, `batch`, `shop`, `db` and `cart`.
async fn start_mesh(sandbox: &Sandbox, control_plane: &ControlPlaneProcess) -> Result<Vec<Proxy>> {
    control_plane.apply(&identity("24h")).await?;
    control_plane.apply(&allow("Exact", "spiffe://default.default.mesh.local/workload/web")).await?;
    for (name, protocol) in SERVICES.into_iter().chain([("web", "http")]) {
        control_plane.apply(&service(name, protocol, &json!({"kuma.io/workload": name}))).await?;
    }
    let backend = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "web"}, "port": 80});
    let rule =
        json!({"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "default": {"backendRefs": [backend]}});
    let to = json!([{"targetRef": crate::services::service("alias"), "rules": [rule]}]);
    control_plane.apply(&resource("MeshHTTPRoute", "alias", json!({"to": to}))).await?;
    let port = application().await?;
    let workloads = [("web", "http"), ("batch", "http")].into_iter().chain(SERVICES).take(5);
    let mut proxies = Vec::new();
    for (name, protocol) in workloads {
        let outbounds =
            SERVICES.map(|(name, _)| Upstream { kind: "MeshService", name: name.to_owned(), port: 80 }).into();
        let settings = ProxySettings { protocol, outbounds, ..ProxySettings::service("default", name, name, port) };
        proxies.push(Proxy::launch(sandbox, control_plane, &settings).await?);
    }
    Ok(proxies)
}

#[tokio::test(flavor = "multi_thread")]
async fn known_traffic_is_measured() -> Result<()> {
    const TOTALS: &str = "
shop: {requests: 35, errors: 10, denied: 10, clientErrors: 5, retries: 10}
web: {requests: 15, errors: 5, latency/p50Ms: 300}
cart: {requests: 20, errors: 5, denied: 5}
db: {connections: 15, errors: 0, denied: 5, requests: null}
gone: {requests: 5, errors: 5}
gone-db: {connections: 5, errors: 5}
batch: {requests: null, errors: 0}";
    const OF_WEB: &str = "
web > shop: {requests: 25, errors: 10, denied: 0, clientErrors: 5, retries: 10}
web > cart: {requests: 15, errors: 5, denied: 0}
web > db: {connections: 10, errors: 0, denied: 0}
web > alias: {requests: 15, errors: 5, latency/p50Ms: 300}";
    const OF_BATCH: &str = "
batch > shop: {requests: 10, errors: 0, denied: 10, clientErrors: 0}
batch > cart: {requests: 5, errors: 0, denied: 5}
batch > db: {connections: 5, errors: 0, denied: 5}";
    let sandbox = &Sandbox::new().await?;
    let control_plane = &ControlPlaneProcess::start(sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    let proxies = start_mesh(sandbox, control_plane).await?;
    let mut load = Load::default();
    let retry = json!({"numRetries": 2, "retryOn": ["503"], "backOff": {"baseInterval": "1ms", "maxInterval": "2ms"}});
    let to = json!([{"targetRef": crate::services::service("shop"), "default": {"http": retry}}]);
    control_plane.apply(&resource("MeshRetry", "shop", json!({"to": to}))).await?;
    let to_shop = [(0, "/slow", 10), (0, "/500", 5), (0, "/503", 5), (0, "/403", 5)];
    let to_others = [
        (1, "/", 10),
        (2, "/grpc/0", 10),
        (2, "/grpc/2", 5),
        (3, "/", 5),
        (4, "/", 5),
        (5, "/slow", 10),
        (5, "/hang", 5),
    ];
    for (outbound, path, rate) in to_shop.into_iter().chain(to_others) {
        load.add(&proxies[0], outbound, path, rate)?;
    }
    for (outbound, path, rate) in [(0, "/", 10), (1, "/", 5), (2, "/grpc/0", 5)] {
        load.add(&proxies[1], outbound, path, rate)?;
    }
    let (totals, of_web, of_batch) = tokio::join!(
        measures(control_plane, "", TOTALS),
        measures(control_plane, "/web", OF_WEB),
        measures(control_plane, "/batch", OF_BATCH),
    );
    let wrong: Vec<_> = [totals, of_web, of_batch].into_iter().filter_map(|it| Some(it.err()?.to_string())).collect();
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));

    let kumactl = &Kumactl::for_control_plane(sandbox, control_plane).await?;
    tokio::try_join!(
        prints(kumactl, "services", 0, "no healthy instance"),
        prints(kumactl, "services --name gone --size 1", 0, "first 1 of 2"),
        prints(kumactl, "service shop", 0, "\nAverages of the last 30s. Reporting proxies: 5."),
        prints(kumactl, "service web", 0, "alias > web:80"),
        prints(kumactl, "service cart:80 --errors", 0, "gRPC status UNKNOWN"),
        prints(kumactl, "services --window 2h", 1, "window: expected a time from 1s to 1h"),
        prints(kumactl, "service shpo", 1, r#"did you mean "shop"?"#),
    )
    .map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_global_control_plane_counts_calls_across_zones_once() -> Result<()> {
    const TOTALS: &str = "
orders@west: {requests: 15, denied: 10, errors: 0}
backend@any: {requests: 15, denied: 10}
backend@east: {requests: 10, denied: 10}
backend@west: {requests: 5, denied: 0}
bank@external: {requests: 15, denied: 10}";
    let sandbox = &Sandbox::new().await?;
    let global = &ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
    let mut zones = TwoZones::start(sandbox, global, global.zone_port(), "24h", |_| ()).await?;
    let kumactl = &Kumactl::for_control_plane(sandbox, global).await?;
    let _bank = TwoZones::start_bank(global).await?;
    global.apply(&allow("Prefix", "spiffe://default.west.mesh.local/")).await?;
    let mut load = Load::default();
    for outbound in [TwoZones::BACKEND, TwoZones::ORDERS, TwoZones::BANK] {
        load.add(&zones.clients[0], outbound, "/", 10)?;
        load.add(&zones.clients[1], outbound, "/", 5)?;
    }
    measures(global, "", TOTALS).await?;
    for (path, to) in [("/orders", "orders@west"), ("/backend@east", "backend@any"), ("/bank", "bank@external")] {
        let expected =
            format!("client@east > {to}: {{requests: 10, denied: 10}}\nclient@west > {to}: {{requests: 5, denied: 0}}");
        let report = measures(global, path, &expected).await?;
        ensure!(report["partial"] == false && report["callers"][2].is_null(), "{report}");
        ensure!(report["problems"].as_array().map(Vec::len) == Some(1), "{}", report["problems"]);
        let explained = global.get(&format!("/meshes/default/dataplanes/client@east/_explain/request?to={to}")).await?;
        ensure!(
            explained["verdict"] == "Denied" && explained["observed"]["traffic"]["denied"].as_f64() > Some(0.0),
            "{explained}"
        );
    }

    let of_east = "orders@west: {requests: 10, denied: 10}";
    ensure!(measures(&zones.east.control_plane, "/orders", of_east).await?["partial"] == true);
    zones.west.control_plane.process().kill().await?;
    ensure!(measures(global, "/orders", of_east).await?["unknown"][0]["zone"] == "west");
    prints(kumactl, "services", 0, "The calls of zone west are missing").await
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_permission_traffic_is_unknown() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let variables = vec![
        ("KUMA_ACCESS_ANONYMOUS", "read".to_owned()),
        ("KUMA_ACCESS_STATIC_VIEW_STATS_GROUPS", "sre".to_owned()),
        ("KUMA_API_SERVER_AUTHN_LOCALHOST_IS_ADMIN", "false".to_owned()),
    ];
    let control_plane = &ControlPlaneProcess::start(sandbox, "kuma-cp", ControlPlaneSettings { variables }).await?;
    let report = control_plane.get("/check").await?;
    ensure!(report["findings"][0]["code"] == "TrafficUnknown" && report["traffic"].is_null(), "{report}");
    prints(
        &Kumactl::for_control_plane(sandbox, control_plane).await?,
        "service passthrough --errors",
        1,
        "Access Denied",
    )
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn services_that_share_an_instance_do_not_share_its_failures() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    control_plane.apply(&identity("24h")).await?;
    control_plane.apply(&allow("Exact", "spiffe://default.default.mesh.local/workload/web")).await?;
    let names = ["front", "admin"];
    for name in names {
        control_plane.apply(&service(name, "http", &json!({"kuma.io/workload": "shop"}))).await?;
    }
    let shop = ProxySettings::service("default", "shop", "shop", application().await?);
    let _shop = Proxy::start(&sandbox, &control_plane, &shop).await?;
    let outbounds = names.map(|name| Upstream { kind: "MeshService", name: name.to_owned(), port: 80 }).into();
    let web =
        Proxy::start(&sandbox, &control_plane, &ProxySettings::client("default", "web", "web", outbounds)).await?;
    web.call_until(SOON, |status, _| status == 200).await?;
    let mut load = Load::default();
    load.add(&web, 0, "/", 10)?;
    load.add(&web, 1, "/500", 10)?;
    measures(&control_plane, "", "{front: {requests: 10, errors: 0}, admin: {requests: 10, errors: 10}}").await?;
    let has_problem = |report: &Value| report["problems"].as_array().is_some_and(|all| !all.is_empty());
    control_plane.until("/meshes/default/_traffic/admin", SOON, has_problem).await?;
    let front = control_plane.get("/meshes/default/_traffic/front").await?;
    ensure!(!has_problem(&front) && front["failedCalls"] == json!([]), "{front:#}");
    ensure!(front["instances"][0]["traffic"]["errors"] == 0.0 && front["routes"][0]["route"] == "POST /", "{front:#}");
    Ok(())
}
