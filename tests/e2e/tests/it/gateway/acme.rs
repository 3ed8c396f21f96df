//! A certificate from Pebble, the ACME server of Let's Encrypt for tests, for a gateway with an instance in each of two zones.

use anyhow::{Result, ensure};
use sandbox::{ControlPlaneProcess, JoinRole, Process, Proxy, Sandbox, TwoZones, free_ports, global_settings};
use serde_json::{Value, json};
use test_support::{has_program, poll, skip};

use super::answers::{ask_global, break_one_zone};
use super::edge::{TestCa, curl, forward, https, route, rule, secret, target};
use crate::application::Application;
use crate::kumactl::Kumactl;
use crate::request_permissions::Issuer;
use crate::services::Services;
use crate::status::resource;
use crate::world::{SOON, allow};

/// Starts Pebble and its DNS server, which leads all names to `127.0.0.5`. `curl` then trusts only its CA. Returns `conf.acme`.
async fn start_pebble(sandbox: &Sandbox, http_port: u16) -> Result<(Value, [Process; 2])> {
    let [api, management, dns, dns_management] = free_ports()?.map(|port| format!("127.0.0.1:{port}"));
    let ca = TestCa::new(sandbox)?;
    ca.issue("pebble", "127.0.0.1")?;
    let file = |name: &str| sandbox.dir().join(name);
    let config = json!({"pebble": {"listenAddress": api, "managementListenAddress": management, "httpPort": http_port,
        "certificate": file("pebble.pem"), "privateKey": file("pebble.pem"), "certificateValidityPeriod": 30}});
    std::fs::write(file("pebble.json"), config.to_string())?;
    let start = |name: &str, flags: String| {
        let variables = [("PEBBLE_VA_NOSLEEP", "1".to_owned()), ("PEBBLE_WFE_NONCEREJECT", "0".to_owned())];
        Process::start(name, name.as_ref(), &Vec::from_iter(flags.split(' ')), &variables, file(&format!("{name}.log")))
    };
    let only_dns = "-http01= -https01= -tlsalpn01= -defaultIPv6= -defaultIPv4=127.0.0.5";
    let processes = [
        start("pebble-challtestsrv", format!("{only_dns} -dns01={dns} -management={dns_management}"))?,
        start("pebble", format!("-config={} -dnsserver={dns}", file("pebble.json").display()))?,
    ];
    let fetch_root = async || curl(sandbox, &format!("https://{management}/roots/0 -o ca.pem")).await;
    poll("Pebble has a CA", SOON, fetch_root, |output| output.contains(" 200 ")).await?;
    let directory = format!("https://{api}/dir");
    Ok((
        json!({"acceptTermsOfService": true, "directory": directory, "email": "ops@shop.test", "caCertificates": ca.pem()}),
        processes,
    ))
}

/// Puts `acme_front.py` between the control plane and the Pebble of `acme`.
async fn start_front(sandbox: &Sandbox, acme: &mut Value) -> Result<Process> {
    let [port] = free_ports()?;
    let directory = std::mem::replace(&mut acme["directory"], json!(format!("https://127.0.0.1:{port}/dir")));
    let pebble = directory.as_str().unwrap_or_default().split('/').nth(2).unwrap_or_default();
    let pem = sandbox.dir().join("pebble.pem");
    let arguments = ["-c", include_str!("acme_front.py"), &port.to_string(), pebble, &pem.to_string_lossy()];
    let front = Process::start("front", "/usr/bin/python3".as_ref(), &arguments, &[], sandbox.dir().join("front.log"))?;
    poll("the front listens", SOON, async || Ok(front.log()), |log| log.contains("listening")).await?;
    Ok(front)
}

#[tokio::test]
async fn two_zones_serve_and_renew_a_certificate() -> Result<()> {
    if !has_program("pebble") {
        skip("pebble is not installed");
        return Ok(());
    }
    let sandbox = Sandbox::new().await?;
    let [plain, secure] = free_ports()?;
    let (acme, _pebble) = start_pebble(&sandbox, plain).await?;
    let global = ControlPlaneProcess::start(&sandbox, "global", global_settings()).await?;
    let mut listener = https(secure, "shop.test", &["shop"]);
    listener["tls"]["acme"] = json!(true);
    let conf = json!({"acme": acme, "listeners": [{"port": plain, "protocol": "HTTP", "name": "plain"}, listener]});
    let mut tokens = Issuer::new()?.policy(false);
    tokens["targetRef"] = target("plain");
    for it in [
        resource("MeshGateway", "edge", json!({"conf": conf})),
        resource("MeshRequestAuthentication", "login", tokens),
        allow("Prefix", "spiffe://default."),
    ] {
        global.apply(&it).await?;
    }
    let mut zones = Box::pin(TwoZones::start(&sandbox, &global, global.zone_port(), "24h", |_| {})).await?;
    let backend = |kind: &str, labels| json!({"backendRefs": [{"kind": kind, "labels": labels, "port": zones.orders.inbound_port()}]});
    let rules = [
        rule("/", backend("MeshMultiZoneService", json!({"kuma.io/display-name": "backend"}))),
        rule("/orders", backend("MeshService", json!({"kuma.io/display-name": "orders", "kuma.io/zone": "west"}))),
    ];
    global.apply(&resource("MeshHTTPRoute", "shop", route(&[], &rules))).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &global).await?;
    ensure!(kumactl.run(&["check"], "").await?.1.contains("NoGatewayInstance"));
    // The CA reaches one instance, and clients the other.
    let _west = Proxy::join(&sandbox, &zones.west.control_plane, "west-edge", JoinRole::Gateway("127.0.0.5")).await?;
    let mut east =
        Proxy::join(&sandbox, &zones.east.control_plane, "east-edge", JoinRole::Gateway("127.0.0.1")).await?;
    let call = async |path: &str| curl(&sandbox, &format!("https://shop.test:{secure}{path}")).await;
    let first =
        poll("the other zone answers", SOON, async || call("/orders").await, |it| it.contains("orders in west"))
            .await?;
    ensure!(call("/").await?.contains("backend in east"));
    ask_global(&kumactl, &format!("https://shop.test:{secure}/orders")).await?;

    zones.backends[0].process().stop().await?;
    let read_expiry = |output: &str| output.lines().find(|line| line.contains("expire date")).map(str::to_owned);
    let has_changed = |it: &String| read_expiry(it) != read_expiry(&first) || !it.contains("backend in west");
    let last = poll("the certificate is renewed", 2 * SOON, async || call("/").await, has_changed).await?;
    ensure!(last.contains("backend in west"), last);
    break_one_zone(&kumactl, &route(&["shop.test"], &rules[1..]), &mut east).await
}

#[tokio::test]
async fn a_listener_gets_one_certificate_for_each_route_in_spite_of_failures_and_edits() -> Result<()> {
    if !has_program("pebble") {
        return Ok(());
    }
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    let [plain, secure] = free_ports()?;
    let (mut acme, _pebble) = start_pebble(&mesh.sandbox, plain).await?;
    let front = start_front(&mesh.sandbox, &mut acme).await?;
    let mut listener = https(secure, "*", &["all"]);
    listener["tls"]["acme"] = json!(true);
    let mut conf = json!({"acme": acme, "listeners": [{"port": plain, "protocol": "HTTP"}, listener]});
    mesh.control_plane.apply(&resource("MeshGateway", "edge", json!({"conf": conf}))).await?;
    // The order for this name fails, because its Secret belongs to somebody else.
    let own_pem = rcgen::generate_simple_self_signed(["taken.test".to_owned()])?;
    let own_pem = own_pem.cert.pem() + &own_pem.signing_key.serialize_pem();
    mesh.control_plane.apply(&secret("all.taken.test", &own_pem)).await?;
    let _edge = Proxy::join(&mesh.sandbox, &mesh.control_plane, "edge-1", JoinRole::Gateway("127.0.0.5")).await?;
    for name in ["a", "b"] {
        let mut spec = route(
            &[&format!("{name}.test"), "taken.test", "*.wild.test"],
            &[rule(&format!("/{name}"), forward("app"))],
        );
        // The CA passes these checks.
        spec["to"][0]["default"] = json!({"allowedAddresses": ["127.0.0.9"]});
        mesh.control_plane.apply(&resource("MeshHTTPRoute", name, spec)).await?;
        conf["shutdownDelay"] = json!(if name == "a" { "1s" } else { "2s" });
        mesh.control_plane.apply(&resource("MeshGateway", "edge", json!({"conf": conf}))).await?;
        let arguments = format!("https://{name}.test:{secure}/{name} --connect-to ::127.0.0.5: --interface 127.0.0.9");
        let call = async || curl(&mesh.sandbox, &arguments).await;
        poll("the name has a certificate", SOON, call, |output| output.contains("app: GET")).await?;
    }
    let log = mesh.control_plane.process().log();
    // One for the name that is taken, and one for the download.
    ensure!(log.matches("could not obtain a certificate").count() == 2, "{log}");
    let has_asked = |requests: &String| requests.matches("GET /renewal/").count() == 2;
    let requests = poll("the CA is asked when to renew", SOON, async || Ok(front.log()), has_asked).await?;
    ensure!(requests.matches("POST /finalize").count() == 2, "{requests}");
    Ok(())
}
