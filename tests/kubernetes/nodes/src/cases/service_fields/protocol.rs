//! The protocol that the name of a port gives.

use anyhow::Result;
use serde_json::json;
use test_support::until;

use crate::cases::kubeconfig::ClusterUser;
use crate::harness::{Namespace, pod, service};

/// Under load, a port changes to the protocol of its name and back to a declared one. Then a port whose name is wrong is reported.
pub(crate) async fn follow_port_name(ns: &Namespace) -> Result<()> {
    let with_port = |name: &str, declared: Option<&str>, target: u16| {
        let port = json!({"name": "http-web", "port": 80, "targetPort": target, "appProtocol": declared});
        let mut service = service(name);
        service["spec"]["ports"] = json!([port]);
        service
    };
    let mut misnamed = pod("misnamed");
    misnamed["spec"]["containers"][0] = json!({"name": "app", "image": "workload:test",
        "command": ["sh", "-c", "exec nc -ll -p 5432 -e echo not HTTP"]});
    ns.apply(&[with_port("web", Some("tcp"), 8080), with_port("misnamed", None, 5432)]).await?;
    ns.apply(&[pod("web"), pod("client"), misnamed]).await?;
    ns.ready(&["web", "client", "misnamed"]).await?;
    ns.curl_until("client", "http://web", "200").await?;
    let mut load = ns.load("client", "--post http://web").await?;
    for (declared, is_http) in [(None, true), (Some("tcp"), false)] {
        ns.apply(&[with_port("web", declared, 8080)]).await?;
        // Only HTTP sidecars tell the application who its client is.
        let read_identity = async || ns.curl("client", "http://web/identity").await;
        until("the protocol has changed", read_identity, |seen| seen.contains("spiffe://") == is_http).await?;
        let tally = load.more(400).await?;
        ns.expect(&format!("failures with appProtocol {declared:?}"), tally.last_failure, "");
    }

    let admin = ClusterUser::admin().await?;
    admin.kumactl("connect").await?;
    let call_and_check = async || {
        ns.sh("client", "for i in 1 2 3 4 5; do curl -s -m 2 http://misnamed; done; true").await?;
        Ok(admin.check().await)
    };
    until("check names the remedy", call_and_check, |text| text.contains("misnamed") && text.contains("appProtocol"))
        .await?;
    Ok(())
}
