//! The messages between the supervisor and a generation, as lines of JSON.
//!
//! The supervisor runs the release with which the proxy was started. So these keep their form, and new fields have defaults.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The state that a generation starts with, in the first line to a new process.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Inheritance {
    /// 0 for the first generation.
    pub number: u32,
    /// The socket at which the serving generation hands out its listening sockets.
    pub predecessor: Option<PathBuf>,
    pub work_dir: Option<PathBuf>,
    /// The random id with which all generations register the Dataplane.
    pub agent_id: String,
    /// Admits a generation to the control plane while another one serves.
    pub standby_key: String,
    /// The value of `--dataplane-token`.
    pub token: Option<String>,
    /// The text that the first generation has read from standard input.
    pub input: Option<String>,
}

/// From the supervisor.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Order {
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
pub enum GenerationReport {
    /// For `systemctl status`, and for the error of a reload that times out.
    Status { is_ready: bool, text: String },
    /// The generation runs, but cannot be replaced, for this reason.
    NotReloadable(String),
    /// Whether it has a stream to the control plane.
    Connected(bool),
    /// The generation could take over. `outage` says why it has no such stream.
    Ready { outage: Option<String> },
    /// The generation must not take over, or is about to exit, for this reason.
    Failed(String),
    /// The generation has taken over, and can be replaced in turn.
    Serving { description: String, broker: PathBuf },
    /// The generation accepts no more connections.
    Draining { description: String },
}
