//! Real servers, deployed as their own manuals say.

use anyhow::{Context, Result, ensure};
use test_support::until;

use crate::harness::{NODE_ADDRESS, Namespace, deployment, pod, run, service};

/// Ordinary HTTP requests. With sidecars they must use mTLS, or no case would prove anything about it.
pub(super) async fn http(ns: &Namespace) -> Result<()> {
    ns.apply(&[pod("client"), pod("web"), service("web")]).await?;
    ns.ready(&["client", "web"]).await?;
    let nodes = ns.kubectl(&["get", "pods", "client", "web", "--output=jsonpath={.items[*].spec.nodeName}"]).await?;
    ns.expect("the nodes of client and server", nodes, "node1 node2");
    let seen = ns.curl_until("client", "http://web/identity", "200").await?;
    ensure!(seen.contains("spiffe://") == ns.has_sidecars, "mTLS must be used with sidecars only: {seen}");
    for (what, arguments, wanted) in [
        ("HTTP/1.0", "--http1.0 http://web/", "200 web"),
        ("h2c", "--http2-prior-knowledge http://web/", "200 web"),
        ("a body", "--data hello http://web/echo", "200 hello"),
        ("an error", "http://web/status?500", "500 web"),
        ("another Host", "--header 'Host: shop.example' http://web/header?host", "200 shop.example"),
        ("a header with underscores", "--header 'api_key: 1' http://web/header?api_key", "200 1"),
    ] {
        ns.expect(what, ns.curl("client", arguments).await?, wanted);
    }
    Ok(())
}

/// Members of a StatefulSet call each other before they are ready, and again after one has a new address.
pub(super) async fn etcd(ns: &Namespace) -> Result<()> {
    ns.apply_yaml(include_str!("../../manifests/etcd.yaml")).await?;
    ns.apply(&[pod("client")]).await?;
    ns.ready(&["etcd-0", "etcd-1", "etcd-2", "client"]).await?;
    let etcdctl = async |host: &str, command: &str| {
        let script = format!("etcdctl --endpoints=http://{host}.{}.svc.cluster.local:2379 {command}", ns.name);
        until(&script, async || ns.sh("client", &script).await, |_| true).await
    };
    ns.expect("a write through the Service", etcdctl("etcd", "put color blue").await?, "OK");
    ns.expect("a read from one member", etcdctl("etcd-2.peers", "get color --print-value-only").await?, "blue");
    ns.kubectl(&["delete", "pod", "etcd-2"]).await?;
    ns.expect("a write while it restarts", etcdctl("etcd", "put color green").await?, "OK");
    ns.ready(&["etcd-2"]).await?;
    ns.expect("a read at its new address", etcdctl("etcd-2.peers", "get color --print-value-only").await?, "green");
    Ok(())
}

/// A database whose server speaks first, by each of its addresses.
pub(super) async fn mariadb(ns: &Namespace) -> Result<()> {
    ns.apply_yaml(include_str!("../../manifests/mariadb.yaml")).await?;
    ns.apply(&[pod("client")]).await?;
    ns.ready(&["db-0", "client"]).await?;
    let sql = async |host: &str, statements: &str| {
        ns.sh("client", &format!("mariadb --host={host} --connect-timeout=5 -sN -e '{statements}'")).await
    };
    for host in ["db", "db-0.members"] {
        until("the database answers", async || sql(host, "select 1").await, |_| true).await?;
    }
    sql("db", "create database shop; create table shop.orders (id int); insert into shop.orders values (7)").await?;
    let address = ns.address("db-0").await?;
    for (what, host) in [("Service", "db"), ("headless Service", "db-0.members"), ("Pod address", &address)] {
        ns.expect(&format!("a query by the {what}"), sql(host, "select id from shop.orders").await?, 7);
    }
    ns.expect("a large result", sql("db", "select repeat(1, 3000000)").await?.len(), 3_000_000);
    // Longer than the request timeout of HTTP, while other Pods and Services appear.
    let transaction = "begin; update shop.orders set id = 8; do sleep(17); commit; select id from shop.orders";
    let others = [pod("other"), service("other")];
    let (committed, ()) = tokio::try_join!(sql("db", transaction), ns.apply(&others))?;
    ns.expect("a long transaction", committed, 8);
    Ok(())
}

/// nginx takes requests from outside the cluster, and calls a Service or, as ingress controllers do, its Pods.
pub(super) async fn nginx(ns: &Namespace) -> Result<()> {
    ns.apply(&[deployment("web", 1), service("web"), pod("api"), service("api")]).await?;
    let manifests = include_str!("../../manifests/nginx.yaml").replace("$POD_ADDRESS", &ns.address("api").await?);
    ns.apply_yaml(&manifests).await?;
    ns.ready(&["gateway", "api"]).await?;
    let gateway = ns.cluster.get(&format!("/api/v1/namespaces/{}/services/gateway", ns.name)).await?;
    let port = gateway["spec"]["ports"][0]["nodePort"].as_u64().context("the Service has no node port")?;
    let request = async |path: &str| {
        run(&format!("curl -sS --fail --max-time 10 -H Host:shop.example -d hello http://{NODE_ADDRESS}:{port}{path}"))
            .await
    };
    for (what, prefix) in [("HTTP/1.0", "/default"), ("keep-alive", "/pooled"), ("a Pod address", "/pod")] {
        let seen = until(what, async || request(&format!("{prefix}/echo")).await, |_| true).await?;
        ns.expect(&format!("an upstream with {what}"), seen, "hello");
        ns.expect("its Host header", request(&format!("{prefix}/header?host")).await?, "shop.example");
    }
    ns.expect("a call from inside the cluster", ns.curl("api", "http://gateway/pod/").await?, "200 api");
    Ok(())
}
