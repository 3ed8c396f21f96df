//! One real `kuma-dp` with its Envoy in the production mesh. No traffic is redirected to it.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::Args;
use envoy_model::Type;
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use sandbox::{Process, free_ports};
use serde_json::{Value, json};
use tokio::net::UdpSocket;
use tokio::time::timeout;

use crate::compare::in_turn;
use crate::figures::{Figures, ms};
use crate::fleet::Fleet;
use crate::mesh::check::Sample;
use crate::mesh::{MESH, Mesh, Profile, workload};
use crate::plan::TIMEOUT;
use crate::proxies::MEMORY_BYTES;
use crate::target::Target;
use crate::usage::Usage;

const NAME: &str = "sidecar";
const ADDRESS: &str = "127.0.0.2";

/// What to run.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// The kuma-cp to use, with the kuma-dp beside it [default: those beside this program]. Envoy is $ENVOY, or is downloaded
    #[arg(long)]
    program: Option<PathBuf>,
    /// The kuma-cp of an earlier version to compare with
    #[arg(long)]
    before: Option<PathBuf>,
    /// Runs of each version
    #[arg(long, default_value_t = 1)]
    runs: usize,
    /// Number of services
    #[arg(long, default_value_t = 100)]
    services: usize,
    /// Number of endpoints of all services together
    #[arg(long, default_value_t = 1000)]
    endpoints: usize,
    /// The sidecar may call this many services, and a MeshScope gives it only those [default: it gets all]
    #[arg(long)]
    permitted: Option<usize>,
    /// The workload looks up this many services before the memory is measured
    #[arg(long, default_value_t = 20)]
    called: usize,
    /// Worker threads of Envoy
    #[arg(long, default_value_t = 2)]
    workers: usize,
}

/// Measures the sidecar and prints a table.
pub(crate) async fn run(flags: Flags) -> Result<()> {
    let mesh = Mesh::new(Profile::Production, flags.services, flags.endpoints, flags.permitted)?;
    let mut variants = Vec::from_iter(flags.before.clone().map(|program| ("before".to_owned(), Some(program))));
    variants.push(("now".to_owned(), flags.program.clone()));
    in_turn(&variants, flags.runs, async |program| measure(program.as_deref(), mesh, &flags).await).await
}

async fn measure(program: Option<&Path>, mesh: Mesh, flags: &Flags) -> Result<Figures> {
    let target = Target::start(program, mesh, 1).await?;
    target.store_dataplanes().await?;
    target.until_idle(&Fleet::default()).await?;
    let [dns_port] = free_ports()?;
    let mut agent = start_agent(&target, flags.workers, dns_port).await?;
    let agent_id = agent.id().context("kuma-dp has ended")?;
    let envoy_id = child_of(agent_id)?;
    let until_ready = Usage::read(envoy_id)?.cpu_since(&Usage::default());
    let agent_until_ready = Usage::read(agent_id)?.cpu_since(&Usage::default());
    let mut reachable = (0..mesh.services).filter(|service| mesh.reaches(0, *service));
    for service in reachable.by_ref().take(flags.called) {
        look_up(service, dns_port).await?;
    }
    let socket = target.sandbox.dir().join(NAME).join("kuma-envoy-admin.sock");
    let admin = sandbox::http_client().timeout(TIMEOUT).unix_socket(socket).build()?;
    let get = async |path: &str| admin.get(format!("http://localhost/{path}")).send().await?.json::<Value>().await;
    let heap_bytes: f64 = get("memory").await?["allocated"].as_str().context("Envoy reports no heap")?.parse()?;
    ensure!(heap_bytes > 0.0, "Envoy reports no heap: use a build with tcmalloc");
    let heap_mib = heap_bytes / f64::from(1 << 20);
    let agent_mib = Usage::read(agent_id)?.private_mib;

    let mut figures = Figures::default();
    figures.add("Envoy's heap, MiB", heap_mib);
    figures.add("kuma-dp, MiB", agent_mib);
    figures.add("both, MiB", heap_mib + agent_mib);
    figures.add("Envoy's RSS, MiB", Usage::read(envoy_id)?.rss_mib);
    figures.add("Envoy's CPU until ready, ms", ms(until_ready));
    figures.add("kuma-dp's CPU until ready, ms", ms(agent_until_ready));
    let listeners = get("listeners?format=json").await?;
    figures.add("listeners", listeners["listener_statuses"].as_array().map_or(0, Vec::len) as f64);
    figures.log();

    // The check comes last, because it costs Envoy much memory and time.
    for service in reachable {
        look_up(service, dns_port).await?;
    }
    let sample = sample(&get("config_dump?include_eds").await?);
    sample.check(mesh, 0, ADDRESS).with_context(|| format!("the log of the sidecar:\n{}", agent.log_tail()))?;
    agent.kill().await?;
    Ok(figures)
}

/// Asks `kuma-dp` for the address of a service, which makes it load the service.
async fn look_up(service: usize, dns_port: u16) -> Result<()> {
    let name = Name::from_ascii(format!("{}.svc.mesh.local.", workload(service)))?;
    let mut query = Message::query();
    query.add_query(Query::query(name, RecordType::A));
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    socket.send_to(&query.to_vec()?, (Ipv4Addr::LOCALHOST, dns_port)).await?;
    timeout(TIMEOUT, socket.recv(&mut [0; 512])).await.context("kuma-dp does not answer a DNS query")??;
    Ok(())
}

/// Starts another instance of the first service, and waits until it is ready.
async fn start_agent(target: &Target, workers: usize, dns_port: u16) -> Result<Process> {
    let control_plane = target.api()?;
    let sandbox = &target.sandbox;
    let [inbound, outbound, admin, readiness] = free_ports()?;
    let mut dataplane = target.mesh.dataplane(0);
    dataplane["name"] = json!(NAME);
    let networking = &mut dataplane["networking"];
    networking["address"] = json!(ADDRESS);
    networking["admin"] = json!({"port": admin});
    networking["transparentProxying"] = json!({"redirectPortInbound": inbound, "redirectPortOutbound": outbound});
    let [dataplane_file, token_file, log] =
        ["dataplane.json", "token", "kuma-dp.log"].map(|name| sandbox.dir().join(name));
    std::fs::write(&dataplane_file, dataplane.to_string())?;
    std::fs::write(&token_file, control_plane.dataplane_token(MESH, NAME, &workload(0)).await?)?;
    let arguments = [
        "run".to_owned(),
        format!("--cp-address={}", control_plane.dp_server()),
        format!("--ca-cert-file={}", control_plane.ca_file().display()),
        format!("--dataplane-token-file={}", token_file.display()),
        format!("--dataplane-file={}", dataplane_file.display()),
        format!("--work-dir={}", sandbox.dir().join(NAME).display()),
        format!("--binary-path={}", sandbox::envoy::find_or_fetch(&sandbox.bin("")).await?.display()),
    ];
    let variables = [
        ("KUMA_DNS_ENABLED", "true".to_owned()),
        ("KUMA_DNS_PROXY_PORT", dns_port.to_string()),
        ("KUMA_READINESS_PORT", readiness.to_string()),
        ("KUMA_DATAPLANE_RUNTIME_CONCURRENCY", workers.to_string()),
        ("KUMA_DATAPLANE_RESOURCES_MAX_MEMORY_BYTES", MEMORY_BYTES.to_string()),
    ];
    let mut agent = Process::start("kuma-dp", &target.program.with_file_name("kuma-dp"), &arguments, &variables, log)?;
    let http = sandbox::http_client().timeout(TIMEOUT).build()?;
    let url = format!("http://127.0.0.1:{readiness}/ready");
    let is_ready = async || http.get(&url).send().await.is_ok_and(|response| response.status().is_success());
    agent.wait_until("being ready", TIMEOUT, is_ready).await?;
    Ok(agent)
}

fn child_of(parent: u32) -> Result<u32> {
    let line = format!("\nPPid:\t{parent}\n");
    let child = std::fs::read_dir("/proc")?.flatten().find_map(|process| {
        std::fs::read_to_string(process.path().join("status")).ok().filter(|status| status.contains(&line))?;
        process.file_name().to_str()?.parse().ok()
    });
    child.context("kuma-dp runs no Envoy")
}

/// The active resources in a configuration dump.
fn sample(dump: &Value) -> Sample {
    let mut sample = Sample::default();
    for (ty, list, pointer, name) in [
        (Type::Cluster, "dynamic_active_clusters", "/cluster", "name"),
        (Type::Endpoint, "dynamic_endpoint_configs", "/endpoint_config", "cluster_name"),
        (Type::Listener, "dynamic_listeners", "/active_state/listener", "name"),
        (Type::Filter, "ecds_filters", "/ecds_filter", "name"),
        (Type::Route, "dynamic_route_configs", "/route_config", "name"),
    ] {
        let entries = dump["configs"].as_array().into_iter().flatten().filter_map(|config| config[list].as_array());
        sample.0.extend(entries.flatten().filter_map(|entry| {
            let resource = entry.pointer(pointer)?;
            Some(((ty, resource[name].as_str()?.to_owned()), resource.to_string().into_bytes()))
        }));
    }
    sample
}
