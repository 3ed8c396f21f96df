//! The arguments of `explain`.

use clap::{Args, Subcommand};
use model::registry::DATAPLANE;

use super::values::Format;
use crate::names::{Subject, aliases};

/// `explain`.
#[derive(Debug, Subcommand)]
pub(crate) enum ExplainCommand {
    /// Show which policy or default set each value of a proxy, and which policies lost
    #[command(aliases = aliases("dataplane", &[Subject::Kind(DATAPLANE)]))]
    Dataplane {
        /// a Dataplane or a workload: `name[.namespace][@zone]`
        name: String,
        /// show all values for calls to this service: `name[.namespace][@zone|@any|@external][:port]`, or a hostname
        #[arg(long, value_name = "SERVICE")]
        to: Option<String>,
        #[command(flatten)]
        flags: ExplainFlags,
    },
    /// Show whether a request is allowed, its route, endpoints, timeouts and retries; nothing is sent
    Request {
        /// the URL that a client requests from a gateway, with the scheme https, http, tls or tcp
        #[arg(conflicts_with_all = ["to", "path"])]
        url: Option<String>,
        /// the caller, a Dataplane, a workload or a gateway: `name[.namespace][@zone]`
        #[arg(long, value_name = "CALLER", required_unless_present = "url")]
        from: Option<String>,
        /// a service (`name[.namespace][@zone|@any|@external][:port]`, or its hostname), `IP:port`, or `https://host`
        #[arg(long, value_name = "SERVICE", required_unless_present = "url")]
        to: Option<String>,
        /// the HTTP method
        #[arg(long, default_value = "GET")]
        method: String,
        /// the path, with its query
        #[arg(long, default_value = "/")]
        path: String,
        /// a header, as 'name: value'; can be repeated
        #[arg(short = 'H', long)]
        header: Vec<String>,
        #[command(flatten)]
        flags: ExplainFlags,
    },
}

/// Flags of both commands.
#[derive(Debug, Args)]
pub(crate) struct ExplainFlags {
    /// mesh to use
    #[arg(short = 'm', long, default_value = "default")]
    pub(crate) mesh: String,
    /// output format
    #[arg(short = 'o', long, value_enum, default_value = "table")]
    pub(crate) output: Format,
}
