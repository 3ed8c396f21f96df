//! What the ports of a control plane tell a client without a credential.

use anyhow::Result;
use reqwest::{Certificate, Method, RequestBuilder};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Sandbox};
use serde_json::{Value, json};
use test_cluster::TestCluster;

use crate::prometheus::project_file;

/// A control plane with the mesh `shop` and its Dataplane `db`, and a client that is not its local administrator.
async fn start(sandbox: &Sandbox) -> Result<(ControlPlaneProcess, reqwest::Client)> {
    let control_plane = ControlPlaneProcess::start(sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    control_plane.apply(&json!({"type": "Mesh", "name": "shop"})).await?;
    let networking = json!({"address": "10.9.0.77", "inbound": [{"port": 5432}]});
    let labels = json!({"kuma.io/workload": "db"});
    let dataplane =
        json!({"type": "Dataplane", "mesh": "shop", "name": "db", "labels": labels, "networking": networking});
    control_plane.apply(&dataplane).await?;
    let authority = Certificate::from_pem_bundle(&std::fs::read(control_plane.ca_file())?)?;
    let headers = [(reqwest::header::VIA, "1.1 test".parse()?)].into_iter().collect();
    let client = sandbox::http_client().tls_certs_only(authority).default_headers(headers).build()?;
    Ok((control_plane, client))
}

async fn send(request: RequestBuilder) -> Result<(u16, String)> {
    let response = request.send().await?;
    Ok((response.status().as_u16(), response.text().await?))
}

#[tokio::test]
async fn only_its_own_token_learns_about_a_dataplane() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let (control_plane, client) = start(&sandbox).await?;
    let server = control_plane.dp_server();
    let bootstrap = |name: &str, token: &str| {
        let body = json!({"mesh": "shop", "name": name, "dataplaneToken": token, "dataplaneTokenPath": "/token"});
        send(client.post(format!("{server}/bootstrap")).header("accept", "application/json").json(&body))
    };
    let of_web = control_plane.dataplane_token("shop", "web", "web").await?;
    for token in ["", "none"] {
        let answer = bootstrap("db", token).await?;
        assert_eq!(answer, (503, "authentication failed: the token is missing or damaged".to_owned()));
        assert_eq!(bootstrap("nobody", token).await?, answer);
    }
    assert_eq!(bootstrap("db", &of_web).await?.0, 503);
    assert_eq!(bootstrap("web", &of_web).await?.0, 404);
    let (status, text) = bootstrap("db", &control_plane.dataplane_token("shop", "db", "db").await?).await?;
    assert!(status == 200 && text.contains("10.9.0.77"), "{status} {text}");

    for path in ["service-check", "inbound-check", "stopping", "drain", "token-check", "control-plane-ca/acknowledge"] {
        let ask = |name: &str| send(client.post(format!("{server}/{path}?version=1&node=shop.{name}")));
        let answer = ask("db").await?;
        assert_eq!(answer.0, 403, "{path}");
        assert_eq!(ask("nobody").await?, answer, "{path}");
    }
    Ok(())
}

#[tokio::test]
async fn a_pod_gets_only_its_own_bootstrap() -> Result<()> {
    let Some(cluster) = TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = Sandbox::for_control_planes()?;
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.create_namespace("shop", json!({"kuma.io/sidecar-injection": "enabled"})).await?;
    cluster.install_definitions().await?;
    let accounts = [("KUMA_DP_SERVER_AUTHN_DP_PROXY_TYPE", "serviceAccountToken".to_owned())];
    let control_plane = crate::status_on_kubernetes::start(&sandbox, &cluster, "kuma-cp", &accounts).await?;
    let pods = "/api/v1/namespaces/shop/pods";
    let annotations = json!({"kuma.io/sidecar-injected": "true"});
    let metadata = json!({"name": "web", "labels": {"kuma.io/mesh": "default"}, "annotations": annotations});
    let spec = json!({"containers": [{"name": "kuma-sidecar", "image": "none"}]});
    let mut pod = cluster.request(Method::POST, pods, &json!({"metadata": metadata, "spec": spec})).await?;
    pod["status"]["phase"] = "Running".into();
    pod["status"]["podIP"] = "10.9.0.77".into();
    cluster.request(Method::PUT, &format!("{pods}/web/status"), &pod).await?;
    let bound = json!({"spec": {"boundObjectRef": {"kind": "Pod", "apiVersion": "v1", "name": "web"}}});
    let issued = cluster.request(Method::POST, "/api/v1/namespaces/shop/serviceaccounts/default/token", &bound).await?;

    let authority = Certificate::from_pem_bundle(&std::fs::read(control_plane.ca_file())?)?;
    let client = sandbox::http_client().tls_certs_only(authority).build()?;
    let bootstrap = |name: &str, token: &Value| {
        let body = json!({"mesh": "default", "name": name, "dataplaneToken": token});
        send(client.post(control_plane.dp_server() + "/bootstrap").header("accept", "application/json").json(&body))
    };
    let token = &issued["status"]["token"];
    let is_served = |(status, text): &(u16, String)| *status == 200 && text.contains("10.9.0.77");
    test_support::until("the bootstrap", async || bootstrap("web.shop", token).await, is_served).await?;
    assert_eq!(bootstrap("db.shop", token).await?.0, 503);
    assert_eq!(bootstrap("web.shop", &json!("none")).await?.0, 503);
    Ok(())
}

#[tokio::test]
async fn metrics_name_resources_only_for_a_reader_of_all_dataplanes() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let (control_plane, client) = start(&sandbox).await?;
    let role = std::fs::read_to_string(project_file("deploy/monitoring/prometheus-role.yaml"))?;
    let rules = json!([{"types": ["Dataplane"], "mesh": "default", "access": ["READ"]}]);
    let subjects = json!([{"type": "User", "name": "ada"}]);
    let for_one_mesh = [
        json!({"type": "AccessRole", "name": "one-mesh", "rules": rules}),
        json!({"type": "AccessRoleBinding", "name": "ada", "subjects": subjects, "roles": ["one-mesh"]}),
    ];
    for resource in model::yaml::read_all(&role)?.into_iter().chain(for_one_mesh) {
        control_plane.apply(&resource).await?;
    }
    let token = control_plane.token("user", &json!({"name": "prometheus", "validFor": "1h"})).await?;
    let of_ada = control_plane.token("user", &json!({"name": "ada", "validFor": "1h"})).await?;

    for request in [client.get(control_plane.metrics()), client.get(control_plane.metrics()).bearer_auth(&token)] {
        let (status, text) = send(request).await?;
        assert!(status == 200 && !text.contains("shop"), "{status} {text}");
        assert!(text.contains(r#"mesh_dataplanes{zone="default",status="offline"} 1"#), "{text}");
    }
    let all = format!("https://{}/metrics", control_plane.api_tls_address());
    assert_eq!(send(client.get(&all)).await?.0, 403);
    assert_eq!(send(client.get(&all).bearer_auth(of_ada)).await?.0, 403);
    let (_, text) = send(client.get(&all).bearer_auth(token)).await?;
    assert!(text.contains(r#"mesh_dataplanes{zone="default",mesh="shop",status="offline"} 1"#), "{text}");
    Ok(())
}
