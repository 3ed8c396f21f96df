//! Two control planes share a real API server. Each reports on the proxy of the other.

use anyhow::{Context, Result};
use hyper::Method;
use identity::client_tls::{Trust, client_config};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, Sandbox};
use serde_json::{Value, json};
use test_cluster::TestCluster;
use test_support::{eventually, until};

use crate::kumactl::Kumactl;
use crate::least_privilege::check_shared_callers;
use crate::nack::patch;
use crate::rotation::ROTATE;
use crate::status::{WAIT, expect, resource, route};
use crate::world::SOON;

pub(crate) const OBJECTS: &str = "/apis/kuma.io/v1alpha1/namespaces/kuma-system";

pub(crate) async fn start(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    name: &str,
    more: &[(&'static str, String)],
) -> Result<ControlPlaneProcess> {
    // Without Pods, proxies register with tokens.
    let mut variables = vec![
        ("KUBECONFIG", cluster.kubeconfig()?.display().to_string()),
        ("KUMA_ENVIRONMENT", "kubernetes".to_owned()),
        ("KUMA_DP_SERVER_AUTHN_DP_PROXY_TYPE", "dpToken".to_owned()),
        ("KUMA_RUNTIME_KUBERNETES_ADMISSION_SERVER_PORT", sandbox::free_port()?.to_string()),
        ("KUMA_INTER_CP_CATALOG_INSTANCE_ADDRESS", "127.0.0.1".to_owned()),
        ("KUMA_GENERAL_TLS_CERT_FILE", sandbox.dir().join(name).join("kuma-cp.crt").display().to_string()),
        ("KUMA_GENERAL_TLS_KEY_FILE", sandbox.dir().join(name).join("kuma-cp.key").display().to_string()),
    ];
    variables.extend_from_slice(more);
    let pair = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    std::fs::create_dir_all(sandbox.dir().join(name))?;
    std::fs::write(&variables[5].1, pair.cert.pem())?;
    std::fs::write(&variables[6].1, pair.signing_key.serialize_pem())?;
    ControlPlaneProcess::start(sandbox, name, ControlPlaneSettings { variables }).await
}

/// Creates or replaces the MeshProxyPatch, and returns it as `kumactl` reads it.
async fn write_patch(cluster: &TestCluster, address: &str) -> Result<Value> {
    let all = format!("{OBJECTS}/meshproxypatches");
    let spec = patch(address)["spec"].take();
    let own = format!("{all}/patch");
    let new = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshProxyPatch", "metadata": {"name": "patch"}});
    let stored = cluster.request(Method::GET, &own, &Value::Null).await;
    let (method, path, mut object) = stored.map_or((Method::POST, &all, new), |stored| (Method::PUT, &own, stored));
    object["spec"] = spec.clone();
    cluster.request(method, path, &object).await?;
    Ok(resource("MeshProxyPatch", "patch.kuma-system", spec))
}

async fn until_event(cluster: &TestCluster, object: &str, reason: &str) -> Result<()> {
    let path = format!("/api/v1/events?fieldSelector=involvedObject.name={object},reason={reason}");
    let exists =
        async || cluster.request(Method::GET, &path, &Value::Null).await.is_ok_and(|it| it["items"][0].is_object());
    eventually(reason, exists).await
}

/// Waits until a policy has this status and reason in its condition `Ready`, for this generation.
async fn until_ready(cluster: &TestCluster, policy: &str, generation: u8, expected: [&str; 2]) -> Result<()> {
    let read = async || Ok(cluster.request(Method::GET, &format!("{OBJECTS}/{policy}"), &Value::Null).await?);
    let has_it = |object: &Value| {
        let status = &object["status"];
        let ready = &object["status"]["conditions"][0];
        [&object["metadata"]["generation"], &status["observedGeneration"], &ready["observedGeneration"]]
            == [generation; 3]
            && [&ready["status"], &ready["reason"]] == expected
    };
    until(&format!("{policy} is {expected:?}"), read, has_it).await.map(drop)
}

/// Sets the subresources of the CRD of MeshRetry. Kuma's has none.
async fn set_subresources(cluster: &TestCluster, subresources: Value) -> Result<()> {
    let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/meshretries.kuma.io";
    let mut versions = cluster.request(Method::GET, path, &Value::Null).await?["spec"]["versions"].take();
    versions[0]["subresources"] = subresources;
    cluster.request(Method::PATCH, path, &json!({"spec": {"versions": versions}})).await?;
    Ok(())
}

/// A client without a certificate, or with one of another CA, gets no HTTP response.
async fn only_replicas_may_ask(cluster: &TestCluster) -> Result<()> {
    let maps = cluster.request(Method::GET, "/api/v1/namespaces/kuma-system/configmaps", &Value::Null).await?;
    let address = maps["items"].as_array().into_iter().flatten().find_map(|map| {
        Some(serde_json::from_str::<Value>(map["data"]["config"].as_str()?).ok()?["address"].as_str()?.to_owned())
    });
    let url = format!("https://{}/question", address.context("the catalog is empty")?);
    let other = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
    let certificate = other.cert.pem();
    let key = other.signing_key.serialize_pem();
    for own in [None, Some((&*certificate, &*key))] {
        let tls = client_config(&Trust::InsecureSkipVerify, own)?;
        let client = sandbox::http_client().tls_backend_preconfigured(tls).build()?;
        assert!(client.post(&url).json("unapplied").send().await.is_err());
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long"]
async fn replicas_on_kubernetes_report_on_each_others_proxies() -> Result<()> {
    let Some(cluster) = TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = Sandbox::new().await?;
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.install_definitions().await?;
    set_subresources(&cluster, Value::Null).await?;
    let mut first = start(&sandbox, &cluster, "first", &[]).await?;
    let mut second = start(&sandbox, &cluster, "second", &[]).await?;
    // On Kubernetes, a mesh gets its signing key a moment after it is created.
    eventually("tokens are issued", async || second.dataplane_token("default", "web", "web").await.is_ok()).await?;
    let _proxy =
        Proxy::start(&sandbox, &second, &ProxySettings::service("default", "web.kuma-system", "web", 9)).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &first).await?;
    expect(&kumactl, &["check"], &Value::Null, 0, "connected proxies: 1").await?;
    only_replicas_may_ask(&cluster).await?;

    // Without webhooks, Kubernetes stores a MeshTrust in any namespace.
    let trusts = "/apis/kuma.io/v1alpha1/namespaces/default/meshtrusts";
    let trust = json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshTrust", "metadata": {"name": "misplaced"},
        "spec": {"trustDomain": "other", "caBundles": [{"type": "Pem", "pem": {"value": "x"}}]}});
    cluster.request(Method::POST, trusts, &trust).await?;
    let mut spec = route("web", "wbe", 9)["spec"].take();
    spec["to"][0]["targetRef"] = json!({"kind": "Mesh"});
    let typo =
        json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshHTTPRoute", "metadata": {"name": "typo"}, "spec": spec});
    cluster.request(Method::POST, &format!("{OBJECTS}/meshhttproutes"), &typo).await?;
    let rejected = write_patch(&cluster, "no-address").await?;
    expect(&kumactl, WAIT, &rejected, 2, "default/web.kuma-system").await?;
    expect(&kumactl, &["check"], &Value::Null, 1, "RejectedByEnvoy").await?;
    until_event(&cluster, "patch", "RejectedByEnvoy").await?;
    until_event(&cluster, "misplaced", "InvalidResource").await?;
    until_ready(&cluster, "meshproxypatches/patch", 1, ["False", "RejectedByEnvoy"]).await?;
    until_ready(&cluster, "meshhttproutes/typo", 1, ["False", "UnresolvedReference"]).await?;
    expect(&kumactl, &["check"], &Value::Null, 1, "StatusNotWritten").await?;

    set_subresources(&cluster, json!({"status": {}})).await?;
    cluster.request(Method::DELETE, &format!("{OBJECTS}/meshhttproutes/typo"), &Value::Null).await?;
    cluster.request(Method::DELETE, &format!("{trusts}/misplaced"), &Value::Null).await?;
    let fixed = write_patch(&cluster, "127.0.0.1").await?;
    expect(&kumactl, WAIT, &fixed, 0, "has reached the one proxy").await?;
    expect(&kumactl, &["check"], &Value::Null, 0, "all resources are applied").await?;
    until_event(&cluster, "patch", "Applied").await?;
    until_ready(&cluster, "meshproxypatches/patch", 2, ["True", "Applied"]).await?;
    first.until("/faults", SOON, |list| !list.to_string().contains("StatusNotWritten")).await?;

    // A replica that has crashed is an error until its entry expires. Its proxy is offline then.
    second.process().kill().await?;
    let briefly = ["wait", "-f", "-", "--timeout=1s"];
    expect(&kumactl, &briefly, &fixed, 3, "did not report").await?;
    expect(&kumactl, &["check"], &Value::Null, 1, "did not answer").await?;
    first.until("/faults", 2 * SOON, |list| list["unknown"].is_null()).await?;
    expect(&kumactl, &briefly, &fixed, 3, "are offline").await?;

    // One that stops leaves the catalog itself.
    first.process().stop().await?;
    let maps = cluster.request(Method::GET, "/api/v1/namespaces/kuma-system/configmaps", &Value::Null).await?;
    assert!(!maps.to_string().contains("cp-replica-"), "{maps}");
    Ok(())
}

#[tokio::test]
async fn a_ca_in_kubernetes_is_rotated_for_the_proxy_of_another_replica() -> Result<()> {
    let Some(cluster) = TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = Sandbox::new().await?;
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.install_definitions().await?;
    let first = start(&sandbox, &cluster, "first", &[]).await?;
    let second = start(&sandbox, &cluster, "second", &[]).await?;
    eventually("tokens are issued", async || second.dataplane_token("default", "web", "web").await.is_ok()).await?;
    let mut spec = sandbox::resources::identity("24h")["spec"].take();
    spec["spiffeID"] = json!({"path": "/web"});
    let identity =
        json!({"apiVersion": "kuma.io/v1alpha1", "kind": "MeshIdentity", "metadata": {"name": "id"}, "spec": spec});
    cluster.request(Method::POST, &format!("{OBJECTS}/meshidentities"), &identity).await?;
    let proxy =
        Proxy::start(&sandbox, &second, &ProxySettings::service("default", "web.kuma-system", "web", 9)).await?;
    let before = proxy.certificate().await?;

    expect(&Kumactl::for_control_plane(&sandbox, &first).await?, ROTATE, &Value::Null, 0, "is replaced").await?;
    assert_ne!(proxy.certificate().await?, before);
    let trust = cluster.request(Method::GET, &format!("{OBJECTS}/meshtrusts/id"), &Value::Null).await?;
    assert_eq!(trust["spec"]["caBundles"].as_array().map(Vec::len), Some(1));
    Ok(())
}

#[tokio::test]
async fn replicas_on_kubernetes_share_callers_and_report_a_crd_that_drops_conditions() -> Result<()> {
    let Some(cluster) = TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = Sandbox::new().await?;
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.install_definitions().await?;
    let first = start(&sandbox, &cluster, "first", &[]).await?;
    let mut second = start(&sandbox, &cluster, "second", &[]).await?;
    eventually("tokens are issued", async || second.dataplane_token("default", "web", "web").await.is_ok()).await?;
    let mut web =
        Proxy::start(&sandbox, &second, &ProxySettings::service("default", "web.kuma-system", "web", 9)).await?;
    let kumactl = Kumactl::for_control_plane(&sandbox, &first).await?;

    let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/meshtrafficpermissions.kuma.io";
    let current = cluster.request(Method::GET, path, &Value::Null).await?["spec"]["versions"].take();
    let mut outdated = current.clone();
    let allow =
        "/0/schema/openAPIV3Schema/properties/spec/properties/rules/items/properties/default/properties/allow/items";
    *outdated.pointer_mut(allow).context("no allow")? = json!({"type": "object"});
    for (versions, code, text) in [(outdated, 1, "spec.rules.default.allow."), (current, 0, "")] {
        cluster.request(Method::PATCH, path, &json!({"spec": {"versions": versions}})).await?;
        first.until("/faults", SOON, |list| list.to_string().contains("OutdatedCrd") == (code == 1)).await?;
        expect(&kumactl, &["check"], &Value::Null, code, text).await?;
    }

    until("an answer", async || sandbox::call(web.inbound_port(), "/").await, |_| true).await?;
    check_shared_callers(&kumactl, &mut web, &mut second, "127.0.0.1 last called web").await
}
