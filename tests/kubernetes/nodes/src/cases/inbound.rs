//! Permissive mode, calls to the addresses of Pods, and the passthrough.

pub(super) mod source_address;

use anyhow::Result;
use serde_json::{Value, json};
use test_support::until;

use crate::harness::{Namespace, container, pod, service, with};

/// HTTP on 808x, a greeting and then an echo on 252x, a byte count on 7000, and an upgraded connection on 7001.
const SERVERS: &str = r#"
for port in 2525 2526; do nc -ll -p $port -e sh -c 'echo ready; cat' & done
nc -ll -p 7000 -e sh -c 'echo ready; wc -c' &
nc -ll -p 7001 -e sh -c 'while read -r line && [ ${#line} -gt 1 ]; do :; done
  printf "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"; cat' &
exec workload serve 8080 8081 8082"#;
const TLS_SERVER: &str = "etcd --data-dir=/tmp/etcd --auto-tls --listen-client-urls=https://0.0.0.0:8443 \
                          --advertise-client-urls=https://localhost:8443 2>/dev/null &";
const READ_LINE: &str = "head -n1 >&3";
const WEBSOCKET: &str = r#"printf "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
while read -r line && [ ${#line} -gt 1 ]; do :; done; echo frame; head -n1 >&3"#;

pub(super) fn server(name: &str, script: &str) -> Value {
    let container = with(container(), json!({"command": ["sh", "-c", script], "args": null}));
    with(pod(name), json!({"spec": {"containers": [container]}}))
}

pub(super) fn without_sidecar(pod: Value) -> Value {
    with(pod, json!({"metadata": {"labels": {"kuma.io/sidecar-injection": "disabled"}}}))
}

/// Lists all ports of `web` except 2526, 8081 and 8082.
fn web_service() -> Value {
    let ports = [(8080, "http"), (8443, "http"), (7001, "http"), (2525, "tcp"), (7000, "tcp")];
    let ports =
        ports.map(|(port, protocol)| json!({"name": format!("p{port}"), "port": port, "appProtocol": protocol}));
    with(service("web"), json!({"spec": {"ports": ports}}))
}

pub(super) fn policy(kind: &str, spec: &Value) -> Value {
    json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "metadata": {"name": "test"}, "spec": spec})
}

pub(super) fn deny_all() -> Value {
    let everyone = json!({"spiffeID": {"type": "Prefix", "value": "spiffe://default.default.mesh.local/"}});
    policy("MeshTrafficPermission", &json!({"rules": [{"default": {"deny": [everyone]}}]}))
}

/// Runs a script whose input and output are a connection. Returns what it writes to descriptor 3.
async fn talk(ns: &Namespace, pod: &str, host: &str, port: u16, script: &str) -> Result<String> {
    ns.sh(pod, &format!("timeout 10 nc {host} {port} -e sh -c '{script}' 3>&1; true")).await
}

/// What the Pod `client` must be able to do with [`SERVERS`] in the Pod `web`.
async fn expect_all_protocols(ns: &Namespace, route: &str, host: &str) -> Result<()> {
    for port in [8080, 8081] {
        ns.curl_until("client", &format!("http://{host}:{port}/"), "200").await?;
        for version in ["http1.0", "http2", "http2-prior-knowledge"] {
            let seen = ns.curl("client", &format!("--{version} http://{host}:{port}/")).await?;
            ns.expect(&format!("{route}: {version} on {port}"), seen, "200 web");
        }
    }
    for (what, port, script, wanted) in [
        ("a greeting", 2525, READ_LINE, "ready"),
        ("a greeting", 2526, READ_LINE, "ready"),
        ("a short first message", 2525, "echo a; read -r _; head -n1 >&3", "a"),
        ("a WebSocket", 7001, WEBSOCKET, "frame"),
    ] {
        ns.expect(&format!("{route}: {what} on {port}"), talk(ns, "client", host, port, script).await?, wanted);
    }
    let half_close = format!(
        "f=$(mktemp -u); mkfifo $f; {{ echo hello; cat $f; }} | timeout 10 nc {host} 7000 | {{ read -r _; : >$f; cat; }}"
    );
    ns.expect(&format!("{route}: an answer after a half-close"), ns.sh("client", &half_close).await?, 6);
    Ok(())
}

/// A client without a sidecar calls a permissive Pod. Permissions apply only to clients with a sidecar.
pub(super) async fn permissive(ns: &Namespace) -> Result<()> {
    let mode = policy("MeshTLS", &json!({"rules": [{"default": {"mode": "Permissive"}}]}));
    let web = server("web", &[TLS_SERVER, SERVERS].concat());
    ns.apply(&[mode, deny_all(), web_service(), web, without_sidecar(pod("client")), pod("denied")]).await?;
    ns.ready(&["web", "client", "denied"]).await?;
    let address = ns.address("web").await?;
    expect_all_protocols(ns, "permissive", &address).await?;
    ns.observe("its own TLS on an HTTP port", ns.curl_until("client", "-k https://web:8443/health", "200").await?);
    if ns.has_sidecars {
        ns.curl_until("denied", &format!("http://{address}:8080/"), "403").await?;
        for (host, port) in [("web", 2525), (&address, 2525), (&address, 2526)] {
            let seen = talk(ns, "denied", host, port, READ_LINE).await?;
            anyhow::ensure!(seen.is_empty(), "a denied client read {seen:?} from {host}:{port}");
        }
    }
    Ok(())
}

/// Calls to the addresses of Pods, with strict mTLS.
pub(super) async fn pod_addresses(ns: &Namespace) -> Result<()> {
    let excluding = json!({"metadata": {"annotations": {"traffic.kuma.io/exclude-inbound-ports": "8082"}}});
    let unready = server("unready", "touch /tmp/unready; exec workload serve 8080");
    let unready = with(unready, json!({"metadata": {"labels": {"app": "web"}}}));
    ns.apply(&[web_service(), with(server("web", SERVERS), excluding), unready, pod("client")]).await?;
    ns.ready(&["web", "client"]).await?;
    expect_all_protocols(ns, "by address", &ns.address("web").await?).await?;
    for (what, from, to, port) in [
        ("an unready Pod", "client", "unready", 8080),
        ("an excluded port", "client", "web", 8082),
        ("a Pod without a Service", "web", "client", 8080),
        ("its own address", "web", "web", 8080),
        ("its own unlisted port", "web", "web", 8081),
    ] {
        let url = format!("http://{}:{port}/", ns.address(to).await?);
        ns.expect(what, ns.curl_until(from, &url, "200").await?, format!("200 {to}"));
    }
    Ok(())
}

/// Both sides of such a call are authenticated, and policies apply.
pub(super) async fn pod_identities(ns: &Namespace) -> Result<()> {
    let backend = json!({"type": "Prometheus", "prometheus": {"port": 5670, "path": "/metrics"}});
    let metrics = policy("MeshMetric", &json!({"default": {"backends": [backend]}}));
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "other"}});
    let bare = without_sidecar(pod("bare"));
    ns.apply(&[metrics, account, web_service(), server("web", SERVERS), pod("client"), bare]).await?;
    ns.ready(&["web", "client", "bare"]).await?;
    let web = ns.address("web").await?;
    let bare = ns.address("bare").await?;
    let [listed, unlisted] = [8080, 8081].map(|port| format!("http://{web}:{port}/identity"));
    ns.curl_until("client", &listed, "200 web saw spiffe://").await?;
    ns.expect("plain text to an unlisted port", ns.curl("bare", &unlisted).await?, "000");
    for scraper in ["client", "bare"] {
        ns.curl_until(scraper, &format!("http://{web}:5670/metrics"), "200").await?;
    }

    let mut open = ns.load("client", &format!("--keep-alive {unlisted}")).await?;
    open.more(1).await?;
    // A Pod that never runs stands for one whose address now belongs to another identity, or to a Pod without a sidecar.
    for address in [&web, &bare] {
        let url = format!("http://{address}:8080/");
        ns.apply(&[with(pod("gone"), json!({"spec": {"schedulerName": "none", "serviceAccountName": "other"}}))])
            .await?;
        let status = json!({"status": {"podIP": address, "podIPs": [{"ip": address}]}}).to_string();
        ns.kubectl(&["patch", "pod", "gone", "--subresource=status", "--type=merge", "--patch", &status]).await?;
        ns.curl_until("client", &url, "000").await?;
        ns.kubectl(&["delete", "pod", "gone"]).await?;
        ns.curl_until("client", &url, "200").await?;
    }
    ns.expect("failures on an open connection meanwhile", open.more(1).await?.failed, 0);
    drop(open);

    let only_one = json!({"type": "Domain", "value": "example.test", "port": 8080, "protocol": "http"});
    let conf = json!({"default": {"passthroughMode": "Matched", "appendMatch": [only_one]}});
    ns.apply(&[policy("MeshPassthrough", &conf)]).await?;
    ns.curl_until("client", &format!("http://{bare}:8080/"), "503").await?;
    ns.expect("a Pod on the port of a match", ns.curl("client", &format!("http://{web}:8080/")).await?, "200 web");
    for host in ["web", &web] {
        ns.expect("a greeting despite a MeshPassthrough", talk(ns, "client", host, 2525, READ_LINE).await?, "ready");
    }
    ns.apply(&[deny_all()]).await?;
    ns.curl_until("client", &listed, "403").await?;
    ns.curl_until("client", &unlisted, "000").await.map(drop)
}

/// Calls to a server outside the mesh, through the default passthrough and through matches.
pub(super) async fn passthrough(ns: &Namespace) -> Result<()> {
    ns.apply(&[without_sidecar(server("web", SERVERS)), pod("client")]).await?;
    ns.ready(&["web", "client"]).await?;
    let address = ns.address("web").await?;
    expect_all_protocols(ns, "default", &address).await?;
    let ports = [(8080, "http"), (8081, "http2"), (7001, "http"), (7000, "tcp"), (2525, "mysql"), (2526, "mysql")];
    let matches =
        ports.map(|(port, protocol)| json!({"type": "IP", "value": address, "port": port, "protocol": protocol}));
    ns.apply(&[policy("MeshPassthrough", &json!({"default": {"passthroughMode": "Matched", "appendMatch": matches}}))])
        .await?;
    let other_port = async || ns.curl("client", &format!("http://{address}:8082/")).await;
    until("other ports are closed", other_port, |seen| (seen == "000") == ns.has_sidecars).await?;
    expect_all_protocols(ns, "matched", &address).await
}
