//! The sizes and scenarios of a run.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum, value_parser};
use nix::sys::resource::{Resource, getrlimit, setrlimit};

use crate::proxies::Role;

/// How long a step may take without progress.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(300);

/// File descriptors that a process needs in addition to one for each proxy.
pub(crate) const OTHER_FILES: u64 = 512;

/// What to run.
#[derive(Clone, Debug, Args)]
pub(crate) struct Plan {
    /// The kuma-cp to measure [default: the one beside this program]
    #[arg(long)]
    pub(crate) program: Option<PathBuf>,
    /// Number of proxies. All connect at once before the first scenario
    #[arg(long, default_value_t = 1000)]
    pub(crate) proxies: usize,
    /// Number of replicas in the Raft group. The proxies are spread evenly, and change replicas as kuma-dp does
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u8).range(1..))]
    pub(crate) replicas: u8,
    /// Only this many proxies wait for their first response at a time [default: all, as in a real mesh]
    #[arg(long)]
    pub(crate) handshakes: Option<NonZeroUsize>,
    /// Proxies send traffic reports and pings in all scenarios, as kuma-dp does. All CPU times then include these
    #[arg(long)]
    pub(crate) reports: bool,
    /// Number of services. The proxies are spread over them
    #[arg(long, default_value_t = 100)]
    pub(crate) services: usize,
    /// Each service may call this many others, and a MeshScope gives it only those [default: it gets all]
    #[arg(long)]
    pub(crate) permitted: Option<usize>,
    /// Store the Dataplanes before the proxies connect, as on Kubernetes [default: each proxy registers its own]
    #[arg(long)]
    pub(crate) stored: bool,
    /// Also measure the preview of each change
    #[arg(long)]
    pub(crate) preview: bool,
    /// After the scenarios, print the address of the web interface, and keep the mesh running until Ctrl-C
    #[arg(long)]
    pub(crate) keep: bool,
    /// Repetitions of each change, and three times as many of `endpoint` and `permission`. Figures are medians
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u8).range(1..))]
    pub(crate) rounds: u8,
    /// Duration of `rolling`, `idle` and `calls`
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u16).range(1..))]
    pub(crate) seconds: u16,
    /// A scenario ends when nothing has been written for this long. Replicas delay some writes by ten seconds
    #[arg(long, default_value_t = 11)]
    pub(crate) quiet_seconds: u16,
    /// Pods that `rolling` replaces each second
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u16).range(1..))]
    pub(crate) rate: u16,
    /// The scenarios. They run in the order of this list
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "endpoint,permission,timeout,overlap,service,permission-one,rolling"
    )]
    pub(crate) only: Vec<Scenario>,
}

/// What is done to a control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Scenario {
    /// Nothing but connecting, which every run begins with
    Connect,
    /// Nothing changes
    Idle,
    /// Each proxy reports calls to all instances of 20 services
    Calls,
    /// An instance of one service gets another address
    Endpoint,
    /// A mesh-wide MeshTrafficPermission allows another client, which changes every inbound
    Permission,
    /// A mesh-wide MeshTimeout changes the connect timeout of every cluster
    Timeout,
    /// `endpoint` and `permission`, as soon as the API has accepted `timeout`
    Overlap,
    /// A MeshService is created
    Service,
    /// One service permits another caller
    PermissionOne,
    /// The certificate authority is replaced
    Rotation,
    /// All replicas restart at once, and all proxies reconnect
    Reconnect,
    /// Everything is killed. The replicas start on their data, and the proxies without a configuration
    ColdStart,
    /// A replica is added, and gets its share of the proxies
    NewReplica,
    /// The leader is killed, and its proxies move. It is started again afterwards
    ReplicaLoss,
    /// The replicas restart one after the other
    RollingRestart,
    /// New Pods start at a fixed rate, and an old one is deleted whenever a new one is configured
    Rolling,
}

impl Plan {
    /// How many Pods `rolling` replaces.
    pub(crate) fn replaced_pods(&self) -> u32 {
        u32::from(self.rate) * u32::from(self.seconds)
    }

    pub(crate) fn role(&self) -> Role {
        if self.stored { Role::Stored } else { Role::Registering }
    }

    /// Checks that there are enough proxies and replicas for the scenarios.
    pub(crate) fn check(&self) -> Result<()> {
        let needed = self.services + self.replaced_pods() as usize;
        ensure!(
            self.proxies >= needed || !self.only.contains(&Scenario::Rolling),
            "--proxies: `rolling` needs {needed}, one for each service and --rate times --seconds to replace"
        );
        let replicas = usize::from(self.replicas) + usize::from(self.only.contains(&Scenario::NewReplica));
        let needs_quorum = self.only.contains(&Scenario::ReplicaLoss) || self.only.contains(&Scenario::RollingRestart);
        ensure!(replicas >= 3 || !needs_quorum, "--replicas: `replica-loss` and `rolling-restart` need 3");
        Ok(())
    }
}

/// Raises the limit of open files. Replicas and workers inherit it.
pub(crate) fn raise_file_limit(proxies_per_replica: usize) -> Result<()> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let needed = u64::try_from(proxies_per_replica)? + OTHER_FILES;
    ensure!(hard >= needed, "the limit of open files is {hard}, and a replica needs {needed}: raise `ulimit -Hn`");
    Ok(setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?)
}
