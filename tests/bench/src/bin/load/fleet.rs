//! The running proxies. They are spread over worker processes, because each process has a limit of open files.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, anyhow, ensure};
use futures::future::try_join_all;
use nix::sys::resource::{Resource, getrlimit};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::mesh::Mesh;
use crate::plan::{OTHER_FILES, TIMEOUT};
use crate::proxies::{Behavior, Goal, Launch, Order, Progress, Reply, Setup, Traffic};
use crate::usage::GroupUsage;

/// The kernel is slow to find a local port once half of them are in use for a destination.
const PROXIES_PER_WORKER: usize = 10_000;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const LOG_INTERVAL: Duration = Duration::from_secs(15);

/// An encoded order, and where its reply goes.
type Call = (serde_json::Result<String>, oneshot::Sender<Reply>);

/// Proxies that run until they are stopped or the fleet is dropped.
#[derive(Default)]
pub(crate) struct Fleet {
    workers: Vec<WorkerProcess>,
}

struct WorkerProcess {
    child: Child,
    calls: mpsc::UnboundedSender<Call>,
}

impl Fleet {
    /// Starts the workers for this many proxies: at least one for each core, as each has one thread.
    pub(crate) async fn new(mesh: Mesh, proxies: usize, ports: Vec<u16>, behavior: Behavior) -> Result<Self> {
        // A proxy tries all replicas at once if they are slow, and one replica may be added.
        let capacity = getrlimit(Resource::RLIMIT_NOFILE)?.0.saturating_sub(OTHER_FILES) as usize / (ports.len() + 1);
        let cores = std::thread::available_parallelism()?.get().min(proxies).min(16);
        let count = proxies.div_ceil(capacity.clamp(1, PROXIES_PER_WORKER)).max(cores);
        let behavior = Behavior { handshakes: behavior.handshakes.map(|all| all.div_ceil(count)), ..behavior };
        let indexes = 0..u8::try_from(count).context("too many workers: raise `ulimit -Hn`")?;
        let workers = try_join_all(indexes.map(|index| WorkerProcess::start(Setup { mesh, behavior, index }))).await?;
        let fleet = Self { workers };
        fleet.tell(&Order::SetPorts(ports)).await?;
        Ok(fleet)
    }

    pub(crate) async fn start(&self, launches: impl IntoIterator<Item = Launch>) -> Result<()> {
        let mut shares = BTreeMap::<_, Vec<_>>::new();
        for launch in launches {
            shares.entry(launch.pod % self.workers.len()).or_default().push(launch);
        }
        let calls = shares.into_iter().map(|(index, share)| self.workers[index].call::<()>(&Order::Start(share)));
        try_join_all(calls).await.map(drop)
    }

    pub(crate) async fn until_configured(&self, pod: usize) -> Result<Instant> {
        self.workers[pod % self.workers.len()].call(&Order::AwaitConfigured(pod)).await.map(to_instant)
    }

    /// Tracks goals from now on. The returned future tells when the last one was reached.
    pub(crate) async fn track(&self, goals: Vec<Goal>) -> Result<impl Future<Output = Result<Instant>> + use<>> {
        let replies: Vec<_> =
            goals.into_iter().map(|goal| self.ask::<Option<SystemTime>>(&Order::Track(goal))).collect();
        // A worker that has answered a later order has the goals.
        self.progress().await?;
        Ok(async {
            let times = try_join_all(replies).await?.into_iter().map(|times| times.into_iter().max().flatten());
            let last = times.collect::<Option<Vec<_>>>().and_then(|times| times.into_iter().max());
            last.map(to_instant).context("a change concerns no running proxy")
        })
    }

    pub(crate) async fn progress(&self) -> Result<Progress> {
        Ok(self.ask(&Order::ReadProgress).await?.into_iter().fold(Progress::default(), Progress::merge))
    }

    /// Waits for as long as the proxies make progress.
    pub(crate) async fn until(&self, is_done: impl Fn(Progress) -> bool) -> Result<()> {
        let mut previous = Progress::default();
        let mut changed_at = Instant::now();
        let mut logged_at = Instant::now();
        loop {
            let progress = self.progress().await?;
            if is_done(progress) {
                return Ok(());
            }
            if std::mem::replace(&mut previous, progress) != progress {
                changed_at = Instant::now();
            }
            ensure!(changed_at.elapsed() < TIMEOUT, "nothing has happened for {TIMEOUT:?}: {progress:?}");
            if logged_at.elapsed() > LOG_INTERVAL {
                eprintln!("{progress:?}");
                logged_at = Instant::now();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns and resets the counters.
    pub(crate) async fn take_traffic(&self) -> Result<Traffic> {
        Ok(self.ask(&Order::TakeTraffic).await?.into_iter().fold(Traffic::default(), Traffic::merge))
    }

    /// Checks the configuration of some proxies, and returns the bytes of each.
    pub(crate) async fn check_samples(&self) -> Result<Vec<usize>> {
        Ok(self.ask::<Vec<usize>>(&Order::CheckSamples).await?.concat())
    }

    pub(crate) fn usage(&self) -> Result<GroupUsage> {
        GroupUsage::read(self.workers.iter().filter_map(|worker| worker.child.id()).enumerate()).context("a worker")
    }

    /// Gives all workers an order that returns nothing.
    pub(crate) async fn tell(&self, order: &Order) -> Result<()> {
        self.ask::<()>(order).await.map(drop)
    }

    fn ask<T: DeserializeOwned>(&self, order: &Order) -> impl Future<Output = Result<Vec<T>>> + use<T> {
        try_join_all(self.workers.iter().map(|worker| worker.call(order)))
    }
}

impl WorkerProcess {
    async fn start(setup: Setup) -> Result<Self> {
        // This path also works after a build has replaced the program.
        let mut command = Command::new("/proc/self/exe");
        command.arg0("load").arg("worker").env("TOKIO_WORKER_THREADS", "1").process_group(0).kill_on_drop(true);
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().context("could not start a worker")?;
        let (mut input, output) = child.stdin.take().zip(child.stdout.take()).context("a worker has no pipes")?;
        input.write_all((serde_json::to_string(&setup)? + "\n").as_bytes()).await?;
        let (calls, mut queue) = mpsc::unbounded_channel::<Call>();
        tokio::spawn(async move {
            let mut lines = BufReader::new(output).lines();
            let mut waiting = BTreeMap::new();
            for id in 0_u64.. {
                tokio::select! {
                    Some((order, reply)) = queue.recv() => {
                        waiting.insert(id, reply);
                        input.write_all(format!("[{id},{}]\n", order?).as_bytes()).await?;
                    }
                    line = lines.next_line() => {
                        let Some(line) = line? else { break };
                        let (id, reply): (u64, Reply) = serde_json::from_str(&line)?;
                        waiting.remove(&id).map(|caller| caller.send(reply));
                    }
                }
            }
            anyhow::Ok(())
        });
        Ok(Self { child, calls })
    }

    /// Sends the order at once. All orders fail after a proxy has rejected a response.
    fn call<T: DeserializeOwned>(&self, order: &Order) -> impl Future<Output = Result<T>> + use<T> {
        let (sender, reply) = oneshot::channel();
        self.calls.send((serde_json::to_string(order), sender)).ok();
        async {
            Ok(serde_json::from_value(reply.await.context("a worker has ended")?.map_err(|error| anyhow!(error))?)?)
        }
    }
}

/// Workers report the system time, because an [`Instant`] cannot leave its process.
pub(crate) fn to_instant(time: SystemTime) -> Instant {
    Instant::now() - SystemTime::from(clock::now()).duration_since(time).unwrap_or_default()
}
