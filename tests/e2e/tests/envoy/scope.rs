//! A real Envoy behind iptables refuses calls to services outside its scope, although its passthrough is open.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use model::labels::IS_HEADLESS_SERVICE;
use serde_json::{Value, json};
use test_support::until;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::envoy::Envoy;
use crate::mesh::{MESH, Mesh};

/// Set in the process that runs in the network namespace.
const IN_NAMESPACE: &str = "SCOPE_TEST_IN_NAMESPACE";
/// All addresses are local. Only connections from the address of the application are redirected to Envoy.
const NETWORK: &str = "PATH=$PATH:/usr/sbin:/sbin && ip link set lo up && ip route add local default dev lo src 127.0.0.1 \
    && iptables -t nat -A OUTPUT -p tcp -s 10.9.9.9 -j REDIRECT --to-ports 15001";

/// Ports of the servers, which listen on every address.
const SERVICE_PORT: u16 = 80;
const OTHER_PORT: u16 = 81;
const ENDPOINT_PORT: u16 = 8080;

/// Runs the current test again in its own network namespace.
fn run_in_namespace() -> Result<()> {
    let unshare = |script: &str| {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--net", "sh", "-c", script]);
        command
    };
    if !unshare(NETWORK).output().is_ok_and(|output| output.status.success()) {
        test_support::skip("needs unshare, ip and iptables");
        return Ok(());
    }
    let mut test = unshare(&format!(r#"{NETWORK} && exec "$0" --exact "$1""#));
    test.arg(std::env::current_exe()?).arg(std::thread::current().name().context("the test has no name")?);
    let output = test.env(IN_NAMESPACE, "true").output()?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ensure!(output.status.success() && text.contains("1 passed"), "{text}");
    Ok(())
}

/// Answers each request of eight bytes with the number of the port.
async fn serve(port: u16) -> Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", port)).await?;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(
                async move { while stream.read_u64().await.is_ok() && stream.write_u16(port).await.is_ok() {} },
            );
        }
    });
    Ok(())
}

async fn connect(address: &str, port: u16) -> Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind("10.9.9.9:0".parse()?)?;
    Ok(socket.connect(format!("{address}:{port}").parse()?).await?)
}

/// The port of the server that answers; `None` if Envoy closes the connection.
async fn ask(stream: &mut TcpStream) -> Option<u16> {
    stream.write_u64(0).await.ok()?;
    stream.read_u16().await.ok()
}

/// Waits until a call has this result. Envoy's workers apply a listener shortly after it is acknowledged.
async fn expect(address: &str, port: u16, server: Option<u16>) -> Result<()> {
    let call = async || Ok(ask(&mut connect(address, port).await?).await);
    until(&format!("{address}:{port} leads to {server:?}"), call, |found| *found == server).await.map(drop)
}

fn add_service(mesh: &Mesh, name: &str, address: &str) -> Result<()> {
    let labels = [(IS_HEADLESS_SERVICE.to_owned(), (name == "headless").to_string())].into();
    let ports = json!([{"port": SERVICE_PORT, "targetPort": ENDPOINT_PORT, "appProtocol": "tcp"}]);
    mesh.put_service(name, labels, json!({"selector": {"dataplaneRef": {"name": "server"}}, "ports": ports}), address)
}

fn policy(kind: &str, conf: &Value) -> Value {
    json!({"type": kind, "mesh": MESH, "name": "test", "spec": {"default": conf}})
}

async fn scoped_mesh() -> Result<Mesh> {
    let mesh = Mesh::start().await?;
    mesh.put(&crate::documents::dataplane("client", [15006, 15001])).await?;
    let networking = json!({"address": "10.1.0.1", "inbound": [{"port": ENDPOINT_PORT}]});
    mesh.put(&json!({"type": "Dataplane", "mesh": MESH, "name": "server", "networking": networking})).await?;
    let refs = json!([{"kind": "MeshService", "labels": {"kuma.io/display-name": "inside"}}]);
    mesh.put(&policy("MeshScope", &json!({"mode": "Matched", "refs": refs}))).await?;
    for (name, address) in [("inside", "10.97.0.1"), ("virtual", "241.0.0.1"), ("headless", "10.1.0.1")] {
        add_service(&mesh, name, address)?;
    }
    for n in 0..2500 {
        add_service(&mesh, &format!("service-{n}"), &format!("10.96.{}.{}", n / 250, n % 250))?;
    }
    Ok(mesh)
}

/// Checks every kind of address, and then adds a service at `new`.
async fn check(mesh: &Mesh, new: &str) -> Result<()> {
    expect("10.97.0.1", SERVICE_PORT, Some(ENDPOINT_PORT)).await?;
    expect("10.1.0.1", OTHER_PORT, Some(OTHER_PORT)).await?;
    expect(new, SERVICE_PORT, Some(SERVICE_PORT)).await?;
    for address in ["241.0.0.1", "10.96.0.1", "10.96.9.249", "10.1.0.1"] {
        ensure!(ask(&mut connect(address, SERVICE_PORT).await?).await.is_none(), "{address} was called in plain text");
    }
    expect("192.0.2.1", 15001, None).await?;

    let mut unrelated = connect("192.0.2.1", SERVICE_PORT).await?;
    ensure!(ask(&mut unrelated).await.is_some(), "the passthrough is closed");
    add_service(mesh, &format!("at-{new}"), new)?;
    expect(new, SERVICE_PORT, None).await?;
    ensure!(mesh.answers().await?.rejected.is_empty(), "Envoy rejected its configuration");
    // The drain time is zero, so a drained connection would be closed by now.
    ensure!(ask(&mut unrelated).await.is_some(), "a new service closed an unrelated connection");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_scope_calls_to_unknown_virtual_addresses_are_refused() -> Result<()> {
    let program = std::env::current_exe()?;
    sandbox::envoy::find_or_fetch(program.ancestors().nth(2).context("no directory")?).await?;
    if std::env::var_os(IN_NAMESPACE).is_none() {
        return run_in_namespace();
    }
    serve(SERVICE_PORT).await?;
    let mesh = Mesh::start().await?;
    mesh.put(&crate::documents::dataplane("client", [15006, 15001])).await?;
    let mut envoy = Envoy::start(&mesh).await?;
    expect("192.0.2.1", SERVICE_PORT, Some(SERVICE_PORT)).await?;
    ensure!(ask(&mut connect("241.0.0.1", SERVICE_PORT).await?).await.is_none(), "it was called in plain text");
    envoy.process.stop().await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_outside_the_scope_are_refused() -> Result<()> {
    let program = std::env::current_exe()?;
    // The namespace has no network to fetch Envoy from.
    sandbox::envoy::find_or_fetch(program.ancestors().nth(2).context("no directory")?).await?;
    if std::env::var_os(IN_NAMESPACE).is_none() {
        return run_in_namespace();
    }
    for port in [SERVICE_PORT, OTHER_PORT, ENDPOINT_PORT] {
        serve(port).await?;
    }
    let mesh = scoped_mesh().await?;
    let mut envoy = Envoy::start(&mesh).await?;
    let rejected = mesh.answers().await?.rejected;
    ensure!(rejected.is_empty(), "{rejected:?}");
    check(&mesh, "10.98.0.1").await.context("with the default passthrough")?;

    let matches = [SERVICE_PORT, OTHER_PORT]
        .map(|port| json!({"type": "CIDR", "value": "0.0.0.0/0", "port": port, "protocol": "tcp"}));
    mesh.put(&policy("MeshPassthrough", &json!({"appendMatch": matches}))).await?;
    expect("192.0.2.1", ENDPOINT_PORT, None).await?;
    check(&mesh, "10.98.0.2").await.context("with a passthrough for a range")?;
    envoy.process.stop().await.map(drop)
}
