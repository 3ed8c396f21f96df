//! A running mesh, and the cost of one case in it.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::ValueEnum;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Postgres, Sandbox};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::Instant;

use super::cases::Case;
use crate::fleet::Fleet;
use crate::idle::until_idle;
use crate::kubernetes::{Cluster, run_all, until_stored};
use crate::mesh::{MESH, Mesh, SYSTEM_NAMESPACE, outbound, pod_name, policies, workload};
use crate::plan::TIMEOUT;
use crate::proxies::{Behavior, Launch, Order, Role};
use crate::usage::GroupUsage;

/// The resources in one request while the mesh is filled.
const BATCH_LEN: usize = 250;
/// How long the proxies report calls before the cases begin.
const REPORTING_TIME: Duration = Duration::from_secs(12);
/// The service whose name and proxy the cases use. The next one is among those that it may call.
const SAMPLE: usize = 1;

/// Where the control plane keeps its resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum StoreKind {
    Raft,
    Postgres,
    /// The API refuses the writes then
    Kubernetes,
}

/// What one run of a case has cost.
#[derive(Clone, Debug)]
pub(super) struct Cost {
    pub(super) cpu: Duration,
    pub(super) elapsed: Duration,
    /// The status or the message if it has not succeeded.
    pub(super) failure: Option<String>,
}

/// A control plane with a proxy for each instance.
pub(super) struct Subject {
    fleet: Fleet,
    pub(super) control_plane: ControlPlaneProcess,
    pid: u32,
    http: reqwest::Client,
    /// The placeholders of the cases, and their values.
    names: Vec<(&'static str, String)>,
    _servers: (Option<Postgres>, Option<Cluster>),
    pub(super) sandbox: Sandbox,
}

impl Subject {
    pub(super) async fn start(program: Option<&Path>, store: StoreKind, mut mesh: Mesh) -> Result<Self> {
        let sandbox = Sandbox::for_control_planes()?;
        mesh.namespaces = if store == StoreKind::Kubernetes { 10 } else { 0 };
        write_files(mesh, sandbox.dir())?;
        let postgres = if store == StoreKind::Postgres { Some(Postgres::start().await?) } else { None };
        let cluster = if store == StoreKind::Kubernetes { Some(Cluster::start(mesh).await?) } else { None };
        let mut variables = postgres.as_ref().map(Postgres::variables).unwrap_or_default();
        variables.extend(cluster.as_ref().map(Cluster::list_variables).transpose()?.into_iter().flatten());
        let program = program.map_or_else(|| sandbox.bin("kuma-cp"), Path::to_owned);
        if let Some(postgres) = &postgres {
            let migrated = Command::new(&program).args(["migrate", "up"]).envs(postgres.variables()).output().await?;
            anyhow::ensure!(migrated.status.success(), "{}", String::from_utf8_lossy(&migrated.stderr));
        }
        let mut control_plane =
            ControlPlaneProcess::launch_kuma(&sandbox, &program, "cp", ControlPlaneSettings { variables })?;
        control_plane.ready(TIMEOUT).await?;
        control_plane.until(&format!("/meshes/{MESH}"), TIMEOUT, |_| true).await?;
        let launches = match &cluster {
            Some(cluster) => run_all((0..mesh.pods).map(|pod| cluster.prepare_launch(pod))).await?,
            None => fill(&control_plane, mesh).await?,
        };
        for (kind, count) in [("dataplanes", mesh.pods), ("meshservices", mesh.services), ("meshtrusts", 1)] {
            until_stored(&control_plane, kind, count).await?;
        }
        let fleet = Fleet::new(mesh, mesh.pods, vec![control_plane.dp_port()], Behavior::default()).await?;
        fleet.start(launches).await?;
        fleet.until(|progress| progress.configured == mesh.pods).await?;
        fleet.tell(&Order::SetBusy(true)).await?;
        tokio::time::sleep(REPORTING_TIME).await;
        fleet.tell(&Order::SetBusy(false)).await?;
        let subject = Self {
            fleet,
            pid: control_plane.process().id().context("the control plane has ended")?,
            http: sandbox::http_client().timeout(TIMEOUT).build()?,
            names: list_names(&control_plane, mesh).await?,
            control_plane,
            _servers: (postgres, cluster),
            sandbox,
        };
        let context = format!("config control-planes add --name growth --address {}", subject.control_plane.api());
        anyhow::ensure!(subject.run_kumactl(&context).await?.is_none(), "could not configure kumactl");
        subject.until_idle().await?;
        Ok(subject)
    }

    /// Replaces the placeholders in a text.
    pub(super) fn fill_in(&self, text: &str) -> String {
        self.names.iter().fold(text.to_owned(), |text, (placeholder, value)| text.replace(placeholder, value))
    }

    /// `None` for a route of a kind of which the mesh has no resource.
    pub(super) async fn measure(&self, case: &Case) -> Result<Option<Cost>> {
        let line = self.fill_in(&case.line);
        let (method, rest) = line.split_once(' ').context("a case has at least two words")?;
        let Some((rest, body)) = self.choose_resource(rest).await else { return Ok(None) };
        let before = (self.read_usage()?, read_children_cpu()?);
        let start = Instant::now();
        let failure = if method == "kumactl" {
            self.run_kumactl(&rest).await?
        } else {
            let request = self.http.request(method.parse()?, self.control_plane.api() + &rest);
            let response = if method == "PUT" { request.json(&body) } else { request }.send().await?;
            let status = response.status();
            response.bytes().await?;
            (!status.is_success()).then(|| status.to_string())
        };
        let elapsed = start.elapsed();
        let usage = if case.is_change { self.until_idle().await? } else { self.read_usage()? };
        Ok(Some(Cost { cpu: usage.cpu_since(&before.0) + read_children_cpu()? - before.1, elapsed, failure }))
    }

    /// Replaces `{name}` by the first resource of its collection, and returns that too.
    async fn choose_resource(&self, path: &str) -> Option<(String, Value)> {
        let Some((collection, _)) = path.split_once("/{name}") else { return Some((path.to_owned(), Value::Null)) };
        let first = self.control_plane.get(&format!("{collection}?size=1")).await.ok()?.pointer_mut("/items/0")?.take();
        Some((path.replace("{name}", first["name"].as_str()?), first))
    }

    /// Returns the error if there is one. Differences and findings are no error, although they have an exit code.
    async fn run_kumactl(&self, arguments: &str) -> Result<Option<String>> {
        let mut command = Command::new(self.sandbox.bin("kumactl"));
        command.args(arguments.split(' ')).env("HOME", self.sandbox.dir()).current_dir(self.sandbox.dir());
        let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await?;
        let errors = String::from_utf8_lossy(&output.stderr);
        Ok(errors.lines().find(|line| line.to_lowercase().starts_with("error:")).map(|line| format!("{line:.100}")))
    }

    fn read_usage(&self) -> Result<GroupUsage> {
        GroupUsage::read([(0, self.pid)])
    }

    async fn until_idle(&self) -> Result<GroupUsage> {
        until_idle(|| self.read_usage(), &self.fleet, Duration::from_secs(20)).await
    }
}

/// The CPU time of the child processes that have ended.
fn read_children_cpu() -> Result<Duration> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    Ok(Duration::from_micros((usage.user_time() + usage.system_time()).num_microseconds().try_into()?))
}

/// Stores the policies and Dataplanes, and returns what their proxies need to start.
async fn fill(control_plane: &ControlPlaneProcess, mesh: Mesh) -> Result<Vec<Launch>> {
    let mut resources = policies::generate(mesh, 5670);
    resources.extend((0..mesh.pods).map(|pod| mesh.dataplane(pod)));
    for batch in resources.chunks(BATCH_LEN) {
        control_plane.post("/apply", &json!({"apply": batch})).await?;
    }
    let mut tokens = Vec::new();
    for service in 0..mesh.services {
        tokens.push(control_plane.dataplane_token(MESH, "", &workload(service)).await?);
    }
    Ok((0..mesh.pods).map(|pod| Launch { pod, role: Role::Stored, token: tokens[mesh.service(pod)].clone() }).collect())
}

async fn list_names(control_plane: &ControlPlaneProcess, mesh: Mesh) -> Result<Vec<(&'static str, String)>> {
    let qualify =
        |name: String, namespace: &str| if mesh.namespaces == 0 { name } else { format!("{name}.{namespace}") };
    let proxy = qualify(pod_name(SAMPLE), &mesh.namespace(SAMPLE));
    let history = control_plane.get("/history?size=1").await.unwrap_or_default();
    Ok(vec![
        ("{mesh}", MESH.to_owned()),
        ("{inbound}", "{kri}main".to_owned()),
        ("dataplanes/{name}/", format!("dataplanes/{proxy}/")),
        ("_proxies/{name}", format!("_proxies/{proxy}")),
        ("_services/{name}", "_services/{service}".to_owned()),
        (
            "{kri}",
            control_plane.get(&format!("/meshes/{MESH}/dataplanes/{proxy}")).await?["kri"]
                .as_str()
                .context("no KRI")?
                .to_owned(),
        ),
        ("{proxy}", proxy),
        ("{service}", qualify(workload(SAMPLE), &mesh.namespace(SAMPLE))),
        ("{other}", qualify(workload(SAMPLE + 1), &mesh.namespace(SAMPLE + 1))),
        ("{permission}", qualify(workload(SAMPLE), SYSTEM_NAMESPACE)),
        ("{revision}", history["items"][0]["revision"].to_string()),
        ("{outbound}", outbound(SAMPLE + 1)),
        ("{route}", format!("kri_mhttpr_{MESH}___{}_", workload(SAMPLE + 1))),
        ("{service_kind}", "meshservices".to_owned()),
    ])
}

/// Writes the files that the cases name.
fn write_files(mesh: Mesh, directory: &Path) -> Result<()> {
    let timeout = |name: &str, service| {
        let target = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": workload(service)}});
        policies::resource(
            "MeshTimeout",
            name,
            json!({"to": [{"targetRef": target, "default": {"connectionTimeout": "9s"}}]}),
        )
    };
    let of_kuma_2 = |pod| {
        let inbound = json!({"port": 8080, "tags": {"kuma.io/service": workload(mesh.service(pod))}});
        json!({"type": "Dataplane", "mesh": MESH, "name": pod_name(pod), "networking": {"address": crate::mesh::address(pod), "inbound": [inbound]}})
    };
    let services = || 0..mesh.services;
    for (name, mut documents) in [
        ("policies", policies::generate(mesh, 5670)),
        (
            "permissions",
            services().map(|service| policies::permission(mesh, service, &["auditor".to_owned()])).collect(),
        ),
        ("timeout", vec![timeout("one", SAMPLE)]),
        ("timeout-for-all", vec![policies::timeout(8)]),
        ("timeouts", services().map(|service| timeout(&format!("to-{service}"), service)).collect()),
        ("kuma2", (0..mesh.pods).map(of_kuma_2).chain([json!({"type": "Mesh", "name": MESH})]).collect()),
    ] {
        for document in documents.iter_mut().filter(|_| mesh.namespaces > 0 && name != "kuma2") {
            document["name"] = format!("{}.{SYSTEM_NAMESPACE}", document["name"].as_str().unwrap_or_default()).into();
        }
        let text = Vec::from_iter(documents.iter().map(Value::to_string)).join("\n---\n");
        std::fs::write(directory.join(format!("{name}.json")), text)?;
    }
    Ok(())
}
