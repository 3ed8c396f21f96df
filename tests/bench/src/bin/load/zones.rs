//! Simulated zones at a global control plane: real connections of zones, with stores in memory instead of replicas,
//! and Dataplanes and services that nobody runs.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use futures::FutureExt;
use futures::future::BoxFuture;
use model::labels::{DISPLAY_NAME, MESH as MESH_LABEL, ORIGIN, ZONE};
use model::registry::{DATAPLANE, MESH_SERVICE, MESH_TIMEOUT};
use model::{Key, Kind, Labels, Spec};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Sandbox};
use serde_json::{Value, json};
use store::{KindFilter, MemoryStore, Store, Txn};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use zones::zone::{
    CredentialFile, DispatchError, GlobalStatus, GlobalTrust, LinkQuestion, ZoneAnswers, ZoneFacts, ZoneSettings,
};

use crate::figures::percentiles;
use crate::mesh::{MESH, address, bare_dataplane, workload};
use crate::usage::Usage;

/// How long anything may take.
const LIMIT: Duration = Duration::from_secs(300);

/// What to run.
#[derive(Clone, Debug, Args)]
pub(crate) struct Flags {
    /// How many zones connect.
    #[arg(long, default_value_t = 30)]
    zones: usize,
    /// Dataplanes of each zone.
    #[arg(long, default_value_t = 1000)]
    dataplanes: usize,
    /// MeshServices of each zone, which all other zones get.
    #[arg(long, default_value_t = 10)]
    services: usize,
    /// How often a policy is written.
    #[arg(long, default_value_t = 20)]
    rounds: usize,
    /// How long nothing happens, in seconds.
    #[arg(long, default_value_t = 20)]
    seconds: u64,
}

/// A zone whose proxies do nothing.
struct SimulatedZone {
    store: Arc<dyn Store>,
}

/// Answers of a zone without proxies.
struct NoProxies;

impl ZoneAnswers for NoProxies {
    fn answer(&self, _: LinkQuestion) -> BoxFuture<'static, Result<Vec<u8>, DispatchError>> {
        async { Err(DispatchError::Failed("this zone is simulated".into())) }.boxed()
    }

    fn settled(&self) -> BoxFuture<'static, ()> {
        async {}.boxed()
    }

    fn facts(&self) -> ZoneFacts {
        ZoneFacts { replicas: 1, proxies: 0 }
    }
}

/// Connects the zones and prints what was measured.
pub(crate) async fn run(flags: Flags) -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let port = sandbox::free_port()?;
    let variables = vec![
        ("KUMA_MODE", "global".to_owned()),
        ("KUMA_MULTIZONE_GLOBAL_KDS_GRPC_PORT", port.to_string()),
        ("KUMA_MULTIZONE_GLOBAL_KDS_AUTH_TYPE", "none".to_owned()),
    ];
    let mut global = ControlPlaneProcess::start(&sandbox, "global", ControlPlaneSettings { variables }).await?;
    let pid = global.process().id().context("the global control plane has ended")?;
    let before = Usage::read(pid)?;
    let stop = CancellationToken::new();
    let began = Instant::now();
    let mut zones = Vec::new();
    for number in 0..flags.zones {
        zones.push(SimulatedZone::start(&flags, number, port, &global, &stop).await?);
    }
    let services = flags.zones * flags.services;
    for zone in &zones {
        zone.until(MESH_SERVICE, |found| found == services).await?;
    }
    let all = flags.zones * flags.dataplanes;
    global.until(&format!("/meshes/{MESH}/dataplanes?size=1"), LIMIT, |answer| answer["total"] == json!(all)).await?;
    let sync = began.elapsed();
    let after = Usage::read(pid)?;
    eprintln!("{} zones with {all} Dataplanes are synchronised after {sync:.1?}", flags.zones);
    let mut waits = Vec::new();
    for round in 0..flags.rounds {
        waits.extend(round_trip(&global, &zones, round).await.with_context(|| format!("round {round}"))?);
    }
    let policy = percentiles(&waits);
    eprintln!("a policy is in all zones after {policy}");
    let quiet = Usage::read(pid)?;
    tokio::time::sleep(Duration::from_secs(flags.seconds)).await;
    let idle = Usage::read(pid)?.cpu_since(&quiet).as_secs_f64() / flags.seconds as f64 * 100.0;
    stop.cancel();
    let results = json!({
        "zones": flags.zones, "dataplanes": all, "services": services,
        "sync_ms": sync.as_millis() as u64, "policy_ms": policy, "idle_cpu_percent": idle,
        "sync": {"cpu_s": after.cpu_since(&before).as_secs_f64(), "rss_mib": after.rss_mib.round()},
    });
    println!("{results:#}");
    Ok(())
}

/// Writes a policy, and tells how long after the call each zone had it.
async fn round_trip(global: &ControlPlaneProcess, zones: &[SimulatedZone], round: usize) -> Result<Vec<Duration>> {
    let timeout = format!("{}s", round + 1);
    let policy = json!({
        "type": "MeshTimeout", "mesh": MESH, "name": "load",
        "spec": {"to": [{"targetRef": {"kind": "Mesh"}, "default": {"connectionTimeout": timeout}}]},
    });
    let began = Instant::now();
    let arrivals = zones.iter().map(|zone| async {
        zone.until_spec(MESH_TIMEOUT, &format!("\"connectionTimeout\":\"{timeout}\"")).await?;
        Ok::<_, anyhow::Error>(began.elapsed())
    });
    let (written, arrived) = tokio::join!(global.apply(&policy), futures::future::try_join_all(arrivals));
    written?;
    arrived
}

impl SimulatedZone {
    async fn start(
        flags: &Flags,
        number: usize,
        port: u16,
        global: &ControlPlaneProcess,
        stop: &CancellationToken,
    ) -> Result<Self> {
        let name = format!("zone-{number}");
        let store: Arc<dyn Store> = Arc::new(MemoryStore::new());
        let labels = |display_name: &str| -> Labels {
            let labels = [(DISPLAY_NAME, display_name), (ORIGIN, "zone"), (ZONE, &*name), (MESH_LABEL, MESH)];
            labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
        };
        let mut txn = Txn::new();
        for at in 0..flags.dataplanes {
            let own = format!("dataplane-{at}");
            let resource = bare_dataplane(&own, at % flags.services, &address(number * flags.dataplanes + at));
            txn = txn.put(Key::new(DATAPLANE, MESH, &own), labels(&own), decode(DATAPLANE, resource)?);
        }
        for at in 0..flags.services {
            let spec = json!({
                "selector": {"dataplaneLabels": {"matchLabels": {"kuma.io/workload": workload(at)}}},
                "ports": [{"port": 80, "name": "http", "targetPort": 8080, "appProtocol": "http"}],
            });
            let own = format!("{}-of-{name}", workload(at));
            txn = txn.put(Key::new(MESH_SERVICE, MESH, &own), labels(&own), decode(MESH_SERVICE, spec)?);
        }
        store.commit(txn).await?;
        let settings = ZoneSettings {
            name: name.as_str().into(),
            global_address: format!("grpcs://localhost:{port}"),
            trust: GlobalTrust::File(CredentialFile::authorities(global.ca_file())),
            token: None,
            instance_id: format!("{name}-0"),
            version: model::version::VERSION.to_owned(),
            config: "{}".to_owned(),
            skipped_labels: Arc::new([]),
            message_len_max: 10 << 20,
            backoff_max: Duration::from_secs(5),
        };
        let status = watch::Sender::new(GlobalStatus::default());
        let answers = Arc::new(NoProxies);
        let connection = zones::zone::run(Arc::clone(&store), Arc::new(settings), answers, status);
        tokio::spawn(stop.clone().run_until_cancelled_owned(Box::pin(connection)));
        Ok(Self { store })
    }

    /// Waits until the store holds so many resources of a kind.
    async fn until(&self, kind: Kind, is_enough: impl Fn(usize) -> bool) -> Result<()> {
        self.until_state(kind, |state| is_enough(state.count(kind))).await
    }

    /// Waits until the spec of some resource contains a text.
    async fn until_spec(&self, kind: Kind, text: &str) -> Result<()> {
        self.until_state(kind, |state| state.list_kind(kind).any(|resource| resource.spec.json().contains(text))).await
    }

    async fn until_state(&self, kind: Kind, holds: impl Fn(&store::State) -> bool) -> Result<()> {
        let mut feed = self.store.watch(None, KindFilter::Only(vec![kind]));
        let waits = async {
            while feed.next().await.is_some() {
                if holds(&self.store.snapshot()) {
                    return true;
                }
            }
            false
        };
        ensure!(tokio::time::timeout(LIMIT, waits).await == Ok(true), "{kind} did not arrive in {LIMIT:?}");
        Ok(())
    }
}

fn decode(kind: Kind, spec: Value) -> Result<Spec> {
    (kind.codec.decode)(spec).with_context(|| format!("a {kind} of the load tool is invalid"))
}
