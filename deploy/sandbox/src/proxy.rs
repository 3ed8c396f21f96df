//! A dataplane of the sandbox: an agent and its Envoy.

mod join;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use test_support::poll;

use crate::Sandbox;
use crate::calls::http_client;
use crate::control_plane::ControlPlaneProcess;
use crate::ports::{free_port, free_ports};
use crate::process::Process;

pub use join::JoinRole;

/// How long a proxy may take to be ready.
const READY_LIMIT: Duration = Duration::from_secs(60);

/// How long an answer through a proxy may take.
const ANSWER_LIMIT: Duration = Duration::from_secs(20);

/// The name of inbounds. Services of several zones are one MeshMultiZoneService when their ports have one name.
pub const INBOUND: &str = "main";

/// A destination that a proxy's workload calls.
#[derive(Clone, Debug)]
pub struct Upstream {
    /// Kind of the destination, as `MeshService`.
    pub kind: &'static str,
    /// Its name.
    pub name: String,
    /// Its port.
    pub port: u16,
}

/// What a dataplane is.
#[derive(Clone, Debug)]
pub struct ProxySettings {
    /// Its mesh.
    pub mesh: String,
    /// Its name.
    pub name: String,
    /// Its workload, which names its service and its identity.
    pub workload: String,
    /// Its address, one of loopback.
    pub address: &'static str,
    /// Its labels beside that of the workload.
    pub labels: Vec<(&'static str, &'static str)>,
    /// Port of its inbound; `None` for a free one.
    pub inbound_port: Option<u16>,
    /// Protocol of its inbound.
    pub protocol: &'static str,
    /// Port of the workload behind its inbound; `None` for a client without inbound.
    pub workload_port: Option<u16>,
    /// What it calls.
    pub outbounds: Vec<Upstream>,
}

impl ProxySettings {
    /// A service in front of a workload.
    pub fn service(mesh: &str, name: &str, workload: &str, workload_port: u16) -> Self {
        Self {
            mesh: mesh.to_owned(),
            name: name.to_owned(),
            workload: workload.to_owned(),
            address: "127.0.0.1",
            labels: Vec::new(),
            inbound_port: None,
            protocol: "http",
            workload_port: Some(workload_port),
            outbounds: Vec::new(),
        }
    }

    /// A client without a service.
    pub fn client(mesh: &str, name: &str, workload: &str, outbounds: Vec<Upstream>) -> Self {
        Self { workload_port: None, outbounds, ..Self::service(mesh, name, workload, 0) }
    }
}

/// Counts of the TLS handshakes of a proxy with the services that it calls.
#[derive(Clone, Copy, Debug)]
pub struct HandshakeCounts {
    /// All that succeeded.
    pub total: u32,
    /// Those that resumed a session.
    pub resumed: u32,
}

/// What an agent is started with.
struct Agent {
    name: String,
    resource: Value,
    token: String,
    inbound_port: u16,
    outbound_ports: Vec<u16>,
    variables: Vec<(&'static str, String)>,
}

/// The ports on which a proxy listens.
#[derive(Clone, Debug)]
struct Ports {
    inbound: u16,
    outbounds: Vec<u16>,
    readiness: u16,
}

/// A running dataplane.
#[derive(Debug)]
pub struct Proxy {
    process: Process,
    name: String,
    ports: Ports,
    admin_socket: PathBuf,
    http: reqwest::Client,
}

impl Proxy {
    /// Starts an agent with its Envoy and waits until Envoy has its configuration.
    ///
    /// # Errors
    /// When it does not become ready; with the end of its log.
    pub async fn start(
        sandbox: &Sandbox,
        control_plane: &ControlPlaneProcess,
        settings: &ProxySettings,
    ) -> Result<Self> {
        let mut proxy = Self::launch(sandbox, control_plane, settings).await?;
        proxy.ready().await?;
        Ok(proxy)
    }

    /// Starts an agent without waiting.
    ///
    /// # Errors
    /// When it cannot be started.
    pub async fn launch(
        sandbox: &Sandbox,
        control_plane: &ControlPlaneProcess,
        settings: &ProxySettings,
    ) -> Result<Self> {
        let [inbound_port, readiness_port] = free_ports()?;
        let inbound_port = settings.inbound_port.unwrap_or(inbound_port);
        let outbound_ports = settings.outbounds.iter().map(|_| free_port()).collect::<Result<Vec<_>>>()?;
        let resource = dataplane(settings, inbound_port, &outbound_ports);
        let token = control_plane.dataplane_token(&settings.mesh, &settings.name, &settings.workload).await?;
        let agent =
            Agent { name: settings.name.clone(), resource, token, inbound_port, outbound_ports, variables: Vec::new() };
        Self::run(sandbox, control_plane, agent, readiness_port)
    }

    /// Starts an agent for the document of a Dataplane, without waiting.
    ///
    /// # Errors
    /// When it cannot be started.
    pub async fn launch_dataplane(
        sandbox: &Sandbox,
        control_plane: &ControlPlaneProcess,
        resource: serde_json::Value,
    ) -> Result<Self> {
        let [mesh, name, workload] = [&resource["mesh"], &resource["name"], &resource["labels"]["kuma.io/workload"]]
            .map(|text| text.as_str().unwrap_or_default().to_owned());
        let [inbound_ports, outbound_ports] = ["inbound", "outbound"].map(|list| {
            let items = resource["networking"][list].as_array().into_iter().flatten();
            items.filter_map(|item| u16::try_from(item["port"].as_u64()?).ok()).collect::<Vec<_>>()
        });
        let token = control_plane.dataplane_token(&mesh, &name, &workload).await?;
        let inbound_port = inbound_ports.first().copied().unwrap_or_default();
        let agent = Agent { name, resource, token, inbound_port, outbound_ports, variables: Vec::new() };
        Self::run(sandbox, control_plane, agent, free_port()?)
    }

    /// Starts an agent that is configured like an injected sidecar, without waiting: a transparent proxy, 512 MiB of memory
    /// and the default drain time. No traffic is redirected to it, so it loads all services at its start.
    ///
    /// # Errors
    /// When it cannot be started.
    pub async fn launch_sidecar(sandbox: &Sandbox, control_plane: &ControlPlaneProcess, name: &str) -> Result<Self> {
        let [inbound_port, outbound_port, readiness_port] = free_ports()?;
        let mut resource = dataplane(&ProxySettings::client("default", name, name, Vec::new()), inbound_port, &[]);
        resource["networking"]["transparentProxying"] =
            json!({"redirectPortInbound": inbound_port, "redirectPortOutbound": outbound_port});
        let token = control_plane.dataplane_token("default", name, name).await?;
        let variables = vec![
            ("KUMA_DATAPLANE_RESOURCES_MAX_MEMORY_BYTES", (512 << 20).to_string()),
            ("KUMA_DATAPLANE_DRAIN_TIME", "30s".to_owned()),
            ("KUMA_DATAPLANE_RUNTIME_LOAD_ON_DEMAND", "false".to_owned()),
            // The default for this memory on a machine with four cores or more.
            ("KUMA_DATAPLANE_RUNTIME_CONCURRENCY", "4".to_owned()),
        ];
        let agent =
            Agent { name: name.to_owned(), resource, token, inbound_port, outbound_ports: Vec::new(), variables };
        Self::run(sandbox, control_plane, agent, readiness_port)
    }

    /// Starts the agent of a zone ingress without waiting. Its inbound port is that of the listener.
    ///
    /// # Errors
    /// When it cannot be started.
    pub async fn launch_ingress(
        sandbox: &Sandbox,
        control_plane: &ControlPlaneProcess,
        mesh: &str,
        name: &str,
        variables: Vec<(&'static str, String)>,
    ) -> Result<Self> {
        let [inbound_port, readiness_port] = free_ports()?;
        let resource = json!({
            "type": "Dataplane",
            "mesh": mesh,
            "name": name,
            "labels": {"kuma.io/workload": name},
            "networking": {
                "address": "127.0.0.1",
                "listeners": [{"type": "ZoneIngress", "address": "127.0.0.1", "port": inbound_port}],
            },
        });
        let tags = json!({"kuma.io/listener-zoneingress": ["enabled"]});
        let wanted = json!({"mesh": mesh, "name": name, "workload": name, "tags": tags, "validFor": "24h"});
        let token = control_plane.token("dataplane", &wanted).await?;
        let agent =
            Agent { name: name.to_owned(), resource, token, inbound_port, outbound_ports: Vec::new(), variables };
        Self::run(sandbox, control_plane, agent, readiness_port)
    }

    fn run(sandbox: &Sandbox, control_plane: &ControlPlaneProcess, agent: Agent, readiness_port: u16) -> Result<Self> {
        let Agent { name, resource, token, inbound_port, outbound_ports, variables } = agent;
        let work_dir = sandbox.dir().join(&name);
        std::fs::create_dir_all(&work_dir).context("could not make a work directory")?;
        let resource_file = work_dir.join("dataplane.json");
        std::fs::write(&resource_file, resource.to_string()).context("could not write a dataplane")?;
        let token_file = work_dir.join("token");
        std::fs::write(&token_file, token).context("could not write a token")?;
        let arguments = [
            "run".to_owned(),
            format!("--cp-address={}", control_plane.dp_server()),
            format!("--ca-cert-file={}", control_plane.ca_file().display()),
            format!("--dataplane-token-file={}", token_file.display()),
            format!("--dataplane-file={}", resource_file.display()),
            format!("--work-dir={}", work_dir.display()),
            "--dns-enabled=false".to_owned(),
        ];
        let ports = Ports { inbound: inbound_port, outbounds: outbound_ports, readiness: readiness_port };
        Self::spawn(sandbox, &name, &arguments, variables, ports, &work_dir)
    }

    fn spawn(
        sandbox: &Sandbox,
        name: &str,
        arguments: &[String],
        mut variables: Vec<(&'static str, String)>,
        ports: Ports,
        work_dir: &Path,
    ) -> Result<Self> {
        variables.insert(0, ("KUMA_DATAPLANE_RUNTIME_CONCURRENCY", "1".to_owned()));
        variables.insert(0, ("KUMA_DATAPLANE_DRAIN_TIME", "1s".to_owned()));
        variables.extend([
            ("KUMA_READINESS_PORT", ports.readiness.to_string()),
            ("KUMA_DATAPLANE_RUNTIME_BINARY_PATH", sandbox.envoy().display().to_string()),
            ("KUMA_CONTROL_PLANE_RETRY_BACKOFF", "200ms".to_owned()),
        ]);
        let log = sandbox.dir().join(format!("{name}.log"));
        let process = Process::start(name, &sandbox.bin("kuma-dp"), arguments, &variables, log)?;
        // Envoy closes the idle connections of a replaced listener after the short drain time, which a request could coincide with.
        let http = http_client().timeout(ANSWER_LIMIT).pool_max_idle_per_host(0).build();
        let http = http.context("could not make an HTTP client")?;
        let admin_socket = work_dir.join("kuma-envoy-admin.sock");
        Ok(Self { process, name: name.to_owned(), ports, admin_socket, http })
    }

    /// Waits until Envoy says that it is ready.
    ///
    /// # Errors
    /// When it does not; with the end of its log.
    pub async fn ready(&mut self) -> Result<()> {
        let url = format!("http://127.0.0.1:{}/ready", self.ports.readiness);
        let http = self.http.clone();
        let is_ready = async || http.get(&url).send().await.is_ok_and(|answer| answer.status().is_success());
        self.process.wait_until("being ready", READY_LIMIT, is_ready).await
    }

    /// The status and the text of its readiness.
    ///
    /// # Errors
    /// When the agent does not answer.
    pub async fn ask_readiness(&self) -> Result<(u16, String)> {
        call(self.ports.readiness, "/ready").await
    }

    /// Its name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The process of the agent.
    pub fn process(&mut self) -> &mut Process {
        &mut self.process
    }

    /// The port of its inbound, which is the port of its service.
    pub fn inbound_port(&self) -> u16 {
        self.ports.inbound
    }

    /// The port of an outbound, by its place in the settings.
    pub fn outbound_port(&self, at: usize) -> Option<u16> {
        self.ports.outbounds.get(at).copied()
    }

    /// Calls its first outbound: status and body.
    ///
    /// # Errors
    /// When Envoy does not answer.
    pub async fn call(&self, path: &str) -> Result<(u16, String)> {
        let port = self.outbound_port(0).context("the proxy has no outbound")?;
        let answer = self.http.get(format!("http://127.0.0.1:{port}{path}")).send().await?;
        let status = answer.status().as_u16();
        Ok((status, answer.text().await?))
    }

    /// The text of a path of Envoy's admin interface.
    ///
    /// # Errors
    /// When Envoy does not answer.
    pub async fn admin(&self, path: &str) -> Result<String> {
        let http = http_client()
            .timeout(ANSWER_LIMIT)
            .unix_socket(self.admin_socket.as_path())
            .build()
            .context("could not make an HTTP client")?;
        Ok(http.get(format!("http://localhost{path}")).send().await?.text().await?)
    }

    /// The process id of its Envoy.
    ///
    /// # Errors
    /// When Envoy does not run.
    pub async fn envoy_pid(&self) -> Result<i32> {
        let admin = tokio::net::UnixStream::connect(&self.admin_socket).await.context("could not reach Envoy")?;
        admin.peer_cred()?.pid().context("the system names no process")
    }

    /// Its TLS handshakes as a client so far.
    ///
    /// # Errors
    /// When Envoy does not answer.
    pub async fn handshakes(&self) -> Result<HandshakeCounts> {
        let counters = self.admin("/stats?filter=^cluster.kri_.*ssl").await?;
        let sum = |name: &str| counters.lines().filter_map(|line| line.split_once(name)?.1.parse::<u32>().ok()).sum();
        Ok(HandshakeCounts { total: sum(".ssl.handshake: "), resumed: sum(".ssl.session_reused: ") })
    }

    /// The serial number of its certificate.
    ///
    /// # Errors
    /// When Envoy does not answer, or has none.
    pub async fn certificate(&self) -> Result<String> {
        let told: Value = serde_json::from_str(&self.admin("/certs").await?).context("Envoy did not send JSON")?;
        let all = told["certificates"].as_array().into_iter().flatten();
        let mut serials = all.filter_map(|one| one.pointer("/cert_chain/0/serial_number")?.as_str());
        serials.next().map(str::to_owned).with_context(|| format!("{} has no certificate", self.name))
    }

    /// Calls the first outbound until the answer is as expected.
    ///
    /// # Errors
    /// When it is not within `limit`; with the last answer.
    pub async fn call_until(&self, limit: Duration, expected: impl Fn(u16, &str) -> bool) -> Result<(u16, String)> {
        let what = format!("{} gets the expected answer", self.name);
        let is_expected =
            |answer: &Result<(u16, String)>| answer.as_ref().is_ok_and(|(status, body)| expected(*status, body));
        poll(&what, limit, async || Ok(self.call("/").await), is_expected).await?
    }
}

fn dataplane(settings: &ProxySettings, inbound_port: u16, outbound_ports: &[u16]) -> Value {
    let inbound: Vec<_> = settings
        .workload_port
        .map(|port| {
            let protocol = settings.protocol;
            let mut inbound = json!({"name": INBOUND, "port": inbound_port, "servicePort": port, "protocol": protocol});
            inbound["serviceAddress"] = json!("127.0.0.1");
            inbound
        })
        .into_iter()
        .collect();
    let outbound: Vec<_> = settings
        .outbounds
        .iter()
        .zip(outbound_ports)
        .map(|(to, port)| json!({"port": port, "backendRef": {"kind": to.kind, "name": to.name, "port": to.port}}))
        .collect();
    let labels: Value = settings.labels.iter().copied().chain([("kuma.io/workload", &*settings.workload)]).collect();
    json!({
        "type": "Dataplane",
        "mesh": settings.mesh,
        "name": settings.name,
        "labels": labels,
        "networking": {"address": settings.address, "inbound": inbound, "outbound": outbound},
    })
}

/// Calls a path on a port of loopback with a connection of its own: status and body.
///
/// # Errors
/// When nobody answers.
pub async fn call(port: u16, path: &str) -> Result<(u16, String)> {
    let http = http_client().timeout(ANSWER_LIMIT).build()?;
    let answer = http.get(format!("http://127.0.0.1:{port}{path}")).send().await?;
    let status = answer.status().as_u16();
    Ok((status, answer.text().await?))
}
