//! The scrape configurations, dashboards and alerts of `deploy/monitoring` work with real control planes and proxies.

use anyhow::{Context, Result, ensure};
use hyper::Method;
use sandbox::{
    ControlPlaneProcess, Postgres, Proxy, ProxySettings, Replicas, RunningWorkload, Sandbox, Upstream, free_port,
    global_settings, zone_settings,
};
use serde_json::{Value, json};
use test_cluster::TestCluster;
use test_support::has_program;

use crate::nack::patch;
use crate::prometheus::{Prometheus, alert_rules, dashboard_queries, project_file, selectors, shipped};
use crate::status::resource;
use crate::top::{Load, application};
use crate::world::{SOON, allow, identity};

/// A part of `prometheus.yaml` with the CA and a token of this control plane.
async fn with_access(shipped: &Value, control_plane: &ControlPlaneProcess) -> Result<Value> {
    let token = control_plane.token("user", &json!({"name": "prometheus", "validFor": "1h"})).await?;
    let token_file = tempfile::NamedTempFile::new_in(control_plane.work_dir())?.into_temp_path().keep()?;
    std::fs::write(&token_file, token)?;
    let mut part = shipped.clone();
    *part.pointer_mut("/authorization/credentials_file").context("no token")? = json!(token_file);
    *part.pointer_mut("/tls_config/ca_file").context("no CA")? = json!(control_plane.ca_file());
    Ok(part)
}

/// `prometheus.yaml` with the addresses of a zone and its global control plane.
async fn config_of_machines(replicas: &[&ControlPlaneProcess], global: Option<&ControlPlaneProcess>) -> Result<Value> {
    let mut config = shipped("prometheus.yaml")?;
    for resource in
        model::yaml::read_all(&std::fs::read_to_string(project_file("deploy/monitoring/prometheus-role.yaml"))?)?
    {
        global.unwrap_or(replicas[0]).apply(&resource).await?;
    }
    let request = sandbox::http_client().build()?.post(replicas[0].mads() + "/v3/discovery:monitoringassignments");
    ensure!(request.header("via", "1.1 test").json(&json!({})).send().await?.status() == 403, "discovery is open");
    let jobs = config["scrape_configs"].as_array_mut().context("no jobs")?;
    if let Some(global) = global {
        let mut job = with_access(&jobs[0], global).await?;
        job["job_name"] = "global".into();
        job["static_configs"][0]["targets"] = json!([global.api_tls_address()]);
        jobs.push(job);
    }
    jobs[0] = with_access(&jobs[0], replicas[0]).await?;
    jobs[0]["static_configs"][0]["targets"] = replicas.iter().map(|it| it.api_tls_address()).collect();
    let discovery = with_access(&jobs[1]["kuma_sd_configs"][0], replicas[0]).await?;
    let servers = replicas.iter().map(|replica| {
        let mut server = discovery.clone();
        server["server"] = format!("https://{}", replica.api_tls_address()).into();
        server["refresh_interval"] = "1s".into();
        server
    });
    jobs[1]["kuma_sd_configs"] = servers.collect();
    Ok(config)
}

/// A global control plane, the zone east with three replicas and three proxies, and their Prometheus.
struct Monitored {
    prometheus: Prometheus,
    client: Proxy,
    _servers: [Proxy; 2],
    east: Replicas,
    global: ControlPlaneProcess,
}

impl Monitored {
    async fn start(sandbox: &Sandbox, workload: &RunningWorkload) -> Result<Self> {
        let global = ControlPlaneProcess::start(sandbox, "global", global_settings()).await?;
        let mut metric = shipped("mesh-metric.yaml")?;
        metric["spec"]["default"]["backends"][0]["prometheus"]["port"] = free_port()?.into();
        for resource in [identity("24h"), metric, allow("Prefix", "spiffe://default.east.mesh.local/")] {
            global.apply(&resource).await?;
        }
        let settings = zone_settings(sandbox, "east", &global, global.zone_port()).await?;
        let east = Replicas::start_three(sandbox, &settings.variables).await?;
        let replicas: Vec<_> = east.iter().map(|(_, replica)| &replica.control_plane).collect();
        let prometheus = Prometheus::start(sandbox, config_of_machines(&replicas, Some(&global)).await?)?;

        let backend = ProxySettings::service("default", "backend-1", "backend", workload.port());
        let backend = Proxy::start(sandbox, replicas[0], &ProxySettings { address: "127.0.0.2", ..backend }).await?;
        let cart = ProxySettings::service("default", "cart-1", "cart", application().await?);
        let cart =
            Proxy::start(sandbox, replicas[2], &ProxySettings { address: "127.0.0.3", protocol: "grpc", ..cart })
                .await?;
        let upstream =
            |name: &str, it: &Proxy| Upstream { kind: "MeshService", name: name.to_owned(), port: it.inbound_port() };
        let client = ProxySettings::client(
            "default",
            "client-1",
            "client",
            vec![upstream("backend", &backend), upstream("cart", &cart)],
        );
        let client = Proxy::start(sandbox, replicas[1], &client).await?;
        Ok(Self { prometheus, client, _servers: [backend, cart], east, global })
    }

    /// Causes denied and failed requests and a rejected configuration, so that every query has something to show.
    async fn every_query_has_data(&mut self) -> Result<()> {
        let Self { prometheus, client, global, .. } = self;
        global.apply(&allow("Exact", "spiffe://default.east.mesh.local/workload/nobody")).await?;
        client.call_until(SOON, |status, _| status == 403).await?;
        global.apply(&allow("Prefix", "spiffe://default.east.mesh.local/")).await?;
        let abort = json!({"rules": [{"default": {"http": [{"abort": {"httpStatus": 500, "percentage": 50}}]}}]});
        global.apply(&resource("MeshFaultInjection", "abort", abort)).await?;
        global.apply(&patch("no-address")).await?;

        let mut load = Load::default();
        load.add(client, 1, "/grpc/14", 5)?;

        let mut queries = dashboard_queries("control-plane", |row| row != "Kubernetes")?;
        queries.extend(dashboard_queries("proxies", |_| true)?);
        queries.extend(dashboard_queries("services", |_| true)?);
        queries.extend(alert_rules()?.iter().filter_map(|rule| rule["expr"].as_str()).flat_map(selectors));
        queries.retain(|query| !query.starts_with("rollout_"));
        queries.insert(r#"ALERTS{alertname="KumaError", code="FaultInjected", service=~".+"}"#.to_owned());
        let of_cart = r#"zone="east", service="cart", cause="application error""#;
        queries.extend([
            format!(r#"ALERTS{{alertname="KumaCallsFail", {of_cart}}}"#),
            format!(
                r#"mesh_call_errors_total{{{of_cart}, service_zone="east", caller="client", status="UNAVAILABLE"}}"#
            ),
            format!(r#"mesh_served_call_errors_total{{{of_cart}, route=~"POST /grpc/.+"}}"#),
            r#"abs(sum(rate(mesh_calls_total{service="cart"}[15s])) - 5) < 1"#.to_owned(),
            r#"ALERTS{alertname="KumaWorkloadErrors", kuma_workload="cart"}"#.to_owned(),
        ]);
        let mut seconds = 10;
        let activity = async || {
            seconds += 1;
            let to = json!({"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": format!("{seconds}s")}});
            global.apply(&resource("MeshTimeout", "changing", json!({"to": [to]}))).await.expect("a valid policy");
            for _ in 0..5 {
                drop(client.call("/").await);
            }
        };
        prometheus.until_all(queries, activity).await
    }
}

#[tokio::test]
async fn dashboards_have_data_and_alerts_fire_only_on_faults() -> Result<()> {
    if !has_program("prometheus") {
        return Ok(());
    }
    let sandbox = Sandbox::new().await?;
    let workload = RunningWorkload::start("backend").await?;
    let mut mesh = Box::pin(Monitored::start(&sandbox, &workload)).await?;
    mesh.client.call_until(SOON, |status, _| status == 200).await?;
    mesh.prometheus.until("sum(up) == 7 and count(up) == 7").await?;
    mesh.prometheus.until_healthy().await?;

    mesh.every_query_has_data().await?;
    let Monitored { prometheus, east, global, .. } = &mut mesh;
    prometheus.until_firing("KumaError", r#"zone="east", code="RejectedByEnvoy""#).await?;
    global.delete("/meshes/default/meshproxypatches/patch").await?;
    prometheus.until(r#"absent(ALERTS{code="RejectedByEnvoy"})"#).await?;

    for follower in east.followers().await? {
        east.at(follower)?.control_plane.process().kill().await?;
    }
    prometheus.until_firing("KumaNoLeader", r#"zone="east""#).await?;
    prometheus.until_firing("KumaReplicaDown", "").await?;
    prometheus.until_firing("KumaVoterMissing", r#"zone="east""#).await?;
    prometheus.until_firing("KumaError", r#"code="ZoneOffline""#).await?;

    // Nothing stays of the former leader and of a deleted zone.
    test_support::eventually("the zone is deleted", async || global.delete("/zones/east").await.is_ok()).await?;
    let stale = "raft_replica_lag_entries or kds_zone_active_connections or metrics_undeclared";
    prometheus.until(&format!("absent({stale}) and sum(up{{job='kuma-control-plane'}}) == 2")).await
}

/// Creates a Pod that claims to run on this machine.
async fn run_pod(cluster: &TestCluster, metadata: Value, container: &str, ports: Value) -> Result<()> {
    let pods = "/api/v1/namespaces/kuma-system/pods";
    let status = format!("{pods}/{}/status", metadata["name"].as_str().context("no name")?);
    let spec = json!({"containers": [{"name": container, "image": "none", "ports": ports}]});
    let mut pod = cluster.request(Method::POST, pods, &json!({"metadata": metadata, "spec": spec})).await?;
    pod["status"]["phase"] = "Running".into();
    pod["status"]["podIP"] = "127.0.0.1".into();
    cluster.request(Method::PUT, &status, &pod).await?;
    Ok(())
}

#[tokio::test]
#[ignore = "long"]
async fn prometheus_finds_pods_and_reports_a_lost_api_server() -> Result<()> {
    if !has_program("prometheus") {
        return Ok(());
    }
    let Some(mut cluster) = TestCluster::start_or_skip().await else { return Ok(()) };
    let sandbox = Sandbox::for_control_planes()?;
    cluster.create_namespace("kuma-system", json!({})).await?;
    cluster.create_namespace("shop", json!({"kuma.io/sidecar-injection": "enabled"})).await?;
    cluster.install_definitions().await?;
    let control_plane = crate::status_on_kubernetes::start(&sandbox, &cluster, "kuma-cp", &[]).await?;
    let ports = |port: u16| json!([{"name": "diagnostics", "containerPort": port}, {"containerPort": 1}]);
    run_pod(&cluster, json!({"name": "cp"}), "control-plane", ports(control_plane.asked_ports()[2])).await?;
    run_pod(&cluster, json!({"name": "injector", "labels": {"app": "kuma-injector"}}), "injector", ports(2)).await?;
    run_pod(&cluster, json!({"name": "web"}), "kuma-sidecar", json!([])).await?;
    let service = json!({"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}});
    cluster.request(Method::POST, "/api/v1/namespaces/shop/services", &service).await?;

    let mut config = shipped("prometheus-kubernetes.yaml")?;
    for job in config["scrape_configs"].as_array_mut().context("no jobs")? {
        job["kubernetes_sd_configs"][0]["kubeconfig_file"] = json!(cluster.kubeconfig()?);
    }
    let mut prometheus = Prometheus::start(&sandbox, config)?;
    prometheus.until(r#"up{job="kuma-dataplanes", instance="127.0.0.1:5670", dataplane="web.kuma-system"}"#).await?;
    prometheus.until(r#"up{job="kuma-injector"} and on () count(up) == 3"#).await?;
    let queries = dashboard_queries("control-plane", |row| ["Replicas", "Kubernetes"].contains(&row))?;
    prometheus.until_all(queries, async || drop(control_plane.get("/meshes").await)).await?;
    prometheus.until_healthy().await?;

    cluster.stop_api_server().await?;
    prometheus.until_firing("KumaStoreUnavailable", r#"reason="KubernetesUnavailable""#).await?;
    prometheus.until_firing("KumaNoLeader", "").await
}

#[tokio::test]
#[ignore = "long"]
async fn prometheus_reports_a_lost_database() -> Result<()> {
    if !has_program("prometheus") || !has_program("postgres") {
        return Ok(());
    }
    let sandbox = Sandbox::for_control_planes()?;
    let database = Postgres::start().await?;
    let (one, other) = crate::postgres::two_replicas(&sandbox, &database, "zone").await?;
    let mut prometheus = Prometheus::start(&sandbox, config_of_machines(&[&one, &other], None).await?)?;
    prometheus.until("sum(up) == 2 and sum(leader) == 1 and sum(store_count) > 0").await?;
    prometheus.until_healthy().await?;
    database.crash().await?;
    prometheus.until_firing("KumaStoreUnavailable", r#"reason="DatabaseUnavailable""#).await?;
    prometheus.until_firing("KumaNoLeader", "").await
}

#[test]
fn each_alert_has_a_runbook_and_fires_after_its_delay() -> Result<()> {
    let tests = project_file("tests/e2e/alerts.test.yaml");
    for rule in alert_rules()? {
        let name = rule["alert"].as_str().context("no name")?;
        let runbook = rule["annotations"]["runbook"].as_str().and_then(|link| link.split_once('#'));
        let (page, anchor) = runbook.with_context(|| format!("{name} has no runbook"))?;
        assert_eq!(anchor, name.to_lowercase());
        assert!(std::fs::read_to_string(project_file(page))?.contains(&format!("### {name}\n")), "{page} lacks {name}");
        assert!(std::fs::read_to_string(&tests)?.contains(&format!("\"{name}\"")), "{name} has no test");
    }
    if has_program("promtool") {
        let output = std::process::Command::new("promtool").args(["test", "rules"]).arg(tests).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
    }
    Ok(())
}
