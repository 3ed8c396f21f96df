//! Outages page a real Alertmanager and a webhook, and an ordinary day pages nobody.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::http::{StatusCode, Uri};
use sandbox::resources::service;
use sandbox::{
    ControlPlaneProcess, ControlPlaneSettings, Process, Proxy, ProxySettings, Replicas, Sandbox, TcpLoadBalancer,
    Upstream, free_port,
};
use serde_json::{Value, json};
use test_support::{has_program, poll};
use tokio::net::{TcpListener, TcpStream};

use crate::kumactl::Kumactl;
use crate::restart::until_more;
use crate::status::expect;
use crate::top::{Load, application};
use crate::world::{SOON, allow_all, identity};

const PAGE_TIME: Duration = Duration::from_mins(1);

async fn serve(router: axum::Router) -> Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(axum::serve(listener, router).into_future());
    Ok(port)
}

/// Returns the URL of a webhook, and the bodies that it has received.
async fn start_webhook() -> Result<(String, Arc<Mutex<Vec<Value>>>)> {
    let bodies = Arc::<Mutex<Vec<Value>>>::default();
    let received = Arc::clone(&bodies);
    let receive =
        async move |body: String| received.lock().expect("no panic").push(serde_json::from_str(&body).expect("JSON"));
    let port = serve(axum::Router::new().route("/hook", axum::routing::post(receive))).await?;
    Ok((format!("http://127.0.0.1:{port}/hook"), bodies))
}

struct Alertmanager {
    process: Process,
    url: String,
}

impl Alertmanager {
    fn start(sandbox: &Sandbox) -> Result<Self> {
        let directory = sandbox.dir();
        let address = format!("127.0.0.1:{}", free_port()?);
        let route = json!({"receiver": "on-call", "group_by": ["zone", "root_cause"]});
        let config = json!({"route": route, "receivers": [{"name": "on-call"}]});
        std::fs::write(directory.join("alertmanager.yaml"), config.to_string())?;
        let arguments = [
            format!("--config.file={}/alertmanager.yaml", directory.display()),
            format!("--storage.path={}/alertmanager", directory.display()),
            format!("--web.listen-address={address}"),
            "--cluster.listen-address=".to_owned(),
        ];
        let program = Path::new("prometheus-alertmanager");
        let process = Process::start("alertmanager", program, &arguments, &[], directory.join("alertmanager.log"))?;
        Ok(Self { process, url: format!("http://{address}") })
    }

    /// Waits until exactly these alerts about services are active, each as `CODE SERVICE`.
    async fn await_alerts(&self, timeout: Duration, expected: &[&str]) -> Result<()> {
        let client = sandbox::http_client().build()?;
        let list = async || {
            let alerts: Vec<Value> = client.get(format!("{}/api/v2/alerts", self.url)).send().await?.json().await?;
            let labels = alerts.iter().map(|alert| &alert["labels"]).filter(|labels| labels["service"].is_string());
            Ok(BTreeSet::from_iter(labels.map(|it| format!("{} {}", it["alertname"], it["resource"]).replace('"', ""))))
        };
        poll("the expected alerts", timeout, list, |found| found.iter().eq(expected)).await.map(drop)
    }
}

async fn start_service(
    sandbox: &Sandbox,
    control_plane: &ControlPlaneProcess,
    name: &str,
    protocol: &'static str,
    port: u16,
) -> Result<Proxy> {
    let workload = name.split('-').next().context("no name")?;
    control_plane.apply(&service(workload, protocol, &json!({"kuma.io/workload": workload}))).await?;
    let settings = ProxySettings { protocol, ..ProxySettings::service("default", name, workload, port) };
    Proxy::start(sandbox, control_plane, &settings).await
}

async fn start_client(sandbox: &Sandbox, control_plane: &ControlPlaneProcess, services: &[&str]) -> Result<Proxy> {
    let outbounds = services.iter().map(|name| Upstream { kind: "MeshService", name: (*name).to_owned(), port: 80 });
    let client =
        Proxy::start(sandbox, control_plane, &ProxySettings::client("default", "web", "web", outbounds.collect()))
            .await?;
    client.call_until(SOON, |status, _| status == 200).await?;
    Ok(client)
}

#[tokio::test(flavor = "multi_thread")]
async fn alertmanager_gets_quiet_outages_and_their_end_across_a_change_of_leader() -> Result<()> {
    if !has_program("prometheus-alertmanager") {
        return Ok(());
    }
    let sandbox = &Sandbox::new().await?;
    let mut alertmanager = Alertmanager::start(sandbox)?;
    let (webhook, messages) = start_webhook().await?;
    let load_balancer = TcpLoadBalancer::open().await?;
    let mut variables = load_balancer.variables();
    variables.push(("KUMA_NOTIFICATIONS_ALERTMANAGER_URLS", alertmanager.url.clone()));
    variables.push(("KUMA_NOTIFICATIONS_WEBHOOK_URLS", webhook));
    let mut replicas = Replicas::start_three(sandbox, &variables).await?;
    load_balancer.lead_to(replicas.iter().map(|(_, replica)| replica.control_plane.dp_port()).collect());
    let follower = replicas.followers().await?[0];
    replicas.at(follower)?.control_plane.behind(load_balancer.port());
    let control_plane = &replicas.get(follower)?.control_plane;
    control_plane.apply(&identity("24h")).await?;
    control_plane.apply(&allow_all()).await?;

    let is_broken = Arc::new(AtomicBool::new(false));
    let answered = Arc::new(AtomicUsize::new(0));
    let shared = (Arc::clone(&is_broken), Arc::clone(&answered));
    let answer = async move |uri: Uri| {
        shared.1.fetch_add(1, Ordering::AcqRel);
        match uri.path() {
            "/session" if shared.0.load(Ordering::Acquire) => StatusCode::UNAUTHORIZED,
            "/checkout" if shared.0.load(Ordering::Acquire) => StatusCode::INTERNAL_SERVER_ERROR,
            _ => StatusCode::OK,
        }
    };
    let port = serve(axum::Router::new().fallback(answer)).await?;
    let names = ["login", "shop", "search"];
    let instances = names.map(|name| start_service(sandbox, control_plane, name, "http", port));
    let _instances = futures::future::try_join_all(instances).await?;
    let client = start_client(sandbox, control_plane, &names).await?;
    let mut load = Load::default();
    for (outbound, path, rate) in [(0, "/session", 5), (1, "/products", 30), (1, "/checkout", 1), (2, "/", 2)] {
        load.add(&client, outbound, path, rate)?;
    }
    until_more(&answered, 600).await?;

    is_broken.store(true, Ordering::Release);
    alertmanager.await_alerts(PAGE_TIME, &["ApplicationErrors shop", "OnlyClientErrors login"]).await?;
    let kumactl = &Kumactl::for_control_plane(sandbox, control_plane).await?;
    let prints = async |command: &str, code, text: &str| {
        expect(kumactl, &Vec::from_iter(command.split(' ')), &Value::Null, code, text).await
    };
    tokio::try_join!(
        prints("check shop", 1, "for POST /checkout fail"),
        prints("check --mesh default", 1, "Command: kumactl top service login --errors"),
        prints("check search", 0, "no error affects its calls"),
        prints("check serach", 1, r#"did you mean "search"?"#),
        prints("get services --status Failing", 0, "the status 401"),
        prints("top service shop", 0, "POST /checkout   error"),
    )?;
    ensure!(control_plane.metric("findings", "OnlyClientErrors").await? == 1.0);
    ensure!(!control_plane.get("/config").await?.to_string().contains("/hook"));

    let leader = replicas.leader().await?;
    replicas.at(leader)?.control_plane.process().kill().await?;
    is_broken.store(false, Ordering::Release);
    alertmanager.await_alerts(2 * PAGE_TIME, &[]).await?;
    let list_states = async || {
        let messages = messages.lock().unwrap().clone();
        let about_login = messages.iter().filter(|message| message.to_string().contains("OnlyClientErrors"));
        Ok(Vec::from_iter(about_login.map(|message| message["status"].clone())))
    };
    poll("one message for the start, and one for the end", SOON, list_states, |it| *it == ["firing", "resolved"])
        .await?;
    prints("get findings", 0, "ended    error").await?;

    alertmanager.process.kill().await?;
    let is_reported = |report: &Value| report.to_string().contains("ReceiverUnreachable");
    replicas.get(follower)?.control_plane.until("/check", 2 * PAGE_TIME, is_reported).await.map(drop)
}

/// The crate `simulation` repeats these phases for half an hour.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn deployments_cancelled_requests_and_idle_pools_page_nobody() -> Result<()> {
    let sandbox = &Sandbox::new().await?;
    let (webhook, messages) = start_webhook().await?;
    let variables = vec![("KUMA_NOTIFICATIONS_WEBHOOK_URLS", webhook)];
    let control_plane = &ControlPlaneProcess::start(sandbox, "kuma-cp", ControlPlaneSettings { variables }).await?;
    control_plane.apply(&identity("24h")).await?;
    control_plane.apply(&allow_all()).await?;
    let port = application().await?;
    let _database = start_service(sandbox, control_plane, "db", "tcp", port).await?;
    let mut instance = start_service(sandbox, control_plane, "shop-0", "http", port).await?;
    let client = start_client(sandbox, control_plane, &["shop", "db"]).await?;
    let pool_port = client.outbound_port(1).context("no outbound")?;
    let _pool = futures::future::try_join_all((0..5).map(|_| TcpStream::connect(("127.0.0.1", pool_port)))).await?;

    // Requests per second that succeed, are cancelled, get 404, and open a connection to the database.
    let phases = [[20, 0, 0, 5], [20, 10, 1, 0], [1, 0, 2, 0], [0, 0, 0, 0], [50, 5, 0, 10], [2, 4, 0, 1]];
    let mut changes = tokio::time::interval(Duration::from_secs(75));
    for (number, rates) in (1..).zip(&phases) {
        let mut load = Load::default();
        let calls = [(0, "/slow"), (0, "/slow/cancelled"), (0, "/404"), (1, "/")].into_iter().zip(rates);
        for ((outbound, path), rate) in calls.filter(|(_, rate)| **rate > 0) {
            load.add(&client, outbound, path, *rate)?;
        }
        changes.tick().await;
        let next = start_service(sandbox, control_plane, &format!("shop-{number}"), "http", port).await?;
        std::mem::replace(&mut instance, next).process().stop().await?;
        let messages = messages.lock().unwrap();
        ensure!(messages.is_empty(), "in phase {number}: {}", json!(*messages));
    }
    println!("{:#}", control_plane.get("/findings").await?);
    Ok(())
}
