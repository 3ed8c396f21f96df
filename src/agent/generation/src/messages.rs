//! What the supervisor and a generation tell each other, as lines of JSON.
//!
//! The supervisor runs the release with which the proxy was started. So these keep their form, and new fields have defaults.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// What a generation starts with. It is the first line to a new process.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Inheritance {
    /// 0 for the first generation.
    pub(crate) number: u32,
    /// The socket at which the serving generation hands out its listening sockets.
    pub(crate) predecessor: Option<PathBuf>,
    pub(crate) work_dir: Option<PathBuf>,
    /// The random id with which all generations register the Dataplane.
    pub(crate) agent_id: String,
    /// Admits a generation to the control plane while another one serves.
    pub(crate) standby_key: String,
    /// The value of `--dataplane-token`.
    pub(crate) token: Option<String>,
    /// What the first generation has read from standard input.
    pub(crate) input: Option<String>,
}

/// From the supervisor.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Order {
    /// Take over. It is repeated after a failed reload.
    Serve,
    /// Accept no more connections, and exit when the open ones have ended.
    Retire,
    /// SIGTERM or SIGINT has arrived.
    Stop,
    /// SIGUSR2 has arrived.
    DrainInbounds,
}

/// To the supervisor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum GenerationReport {
    /// For `systemctl status`, and for the error of a reload that times out.
    Status { is_ready: bool, text: String },
    /// It runs, but cannot be replaced, for this reason.
    NotReloadable(String),
    /// Whether it has a stream to the control plane.
    Connected(bool),
    /// It could take over. `outage` says why it has no such stream.
    Ready { outage: Option<String> },
    /// It must not take over, or is about to exit, for this reason.
    Failed(String),
    /// It has taken over, and can be replaced in turn.
    Serving { description: String, broker: PathBuf },
    /// It accepts no more connections.
    Draining { description: String },
}
