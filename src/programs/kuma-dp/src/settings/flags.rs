//! The command line, as Kuma's.

use std::time::Duration;

use clap::{ArgAction, Args, Parser, Subcommand};
use command_docs::{DocsCommand, Documented};
use envoy_process::confinement::ConfinementFlags;
use joining::StateFlags;
use model::go::boolean;

use super::Settings;
use super::join_flags::{DrainFlags, JoinCommand, LeaveFlags, RedirectFlags, UndrainFlags};
use crate::go_duration;

/// kuma-dp: runs a data plane proxy beside a workload.
#[derive(Debug, Parser)]
#[command(name = "kuma-dp", about = "Run the proxy (Envoy) that connects a workload to a mesh")]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) log: LogFlags,
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Documented for Cli {
    const EXAMPLES: &'static str = include_str!("../../examples.txt");
}

/// What the log looks like.
#[derive(Clone, Debug, Args)]
pub(crate) struct LogFlags {
    /// log level: one of off|info|debug
    #[arg(long, global = true, default_value = "info")]
    pub(crate) log_level: String,
    /// path to the file that will be filled with logs; standard error when empty
    #[arg(long, global = true, default_value = "")]
    pub(crate) log_output_path: String,
    /// maximum number of the old log files to retain
    #[arg(long, global = true, default_value_t = 1000)]
    pub(crate) log_max_retained_files: usize,
    /// maximum size in megabytes of a log file before it gets rotated
    #[arg(long, global = true, default_value_t = 100)]
    pub(crate) log_max_size: u64,
    /// maximum number of days to retain old log files
    #[arg(long, global = true, default_value_t = 30)]
    pub(crate) log_max_age: u32,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Launch the data plane proxy (Envoy)
    ///
    /// Most flags also have an environment variable, which takes precedence. "Proxy settings" in the manual lists them
    /// with their defaults.
    Run(Box<RunFlags>),
    /// Add this machine to a mesh with a join token, and start its proxy
    ///
    /// A repeated join keeps the flags that it is not given. --label, --role and --outbound add to the previous ones.
    Join(Box<JoinCommand>),
    /// Replace a running proxy by the kuma-dp and Envoy that are installed now, without failed calls
    ///
    /// The proxy also reads its Dataplane file again. Open connections stay in the previous process, for at most
    /// --reload-drain-time of `kuma-dp run`. If the file is invalid, or the new version does not become ready, the previous one
    /// keeps serving and this command fails.
    Reload(ReloadFlags),
    /// Take the instance on this machine out of service for maintenance, and wait for its open connections
    ///
    /// The instance stays out of service until `kuma-dp undrain`, also after a restart.
    Drain(DrainFlags),
    /// Return the instance on this machine to service, and wait until it gets calls
    Undrain(UndrainFlags),
    /// Remove this machine from its mesh, and undo all that join has done
    Leave(LeaveFlags),
    /// Installs and watches the iptables rules of a joined proxy
    #[command(hide = true)]
    Redirect(RedirectFlags),
    /// Print version
    Version {
        /// Print detailed version
        #[arg(short = 'a', long)]
        detailed: bool,
    },
    /// Wait for the data plane proxy (Envoy) to be ready
    Wait(WaitFlags),
    /// Starts Envoy so that it is killed when kuma-dp ends
    #[command(hide = true)]
    ExecEnvoy {
        /// The process that must be the parent
        parent: i32,
        /// Pass on the capability for connections from other addresses
        #[arg(long)]
        net_raw: bool,
        #[command(flatten)]
        confinement: ConfinementFlags,
        /// The program and its arguments
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        command: Vec<std::ffi::OsString>,
    },
    /// Succeeds if Envoy can be confined
    #[command(hide = true)]
    ProbeLandlock,
    #[command(flatten)]
    Docs(DocsCommand),
}

/// `kuma-dp reload`.
#[derive(Debug, Args)]
pub(crate) struct ReloadFlags {
    #[command(flatten)]
    pub(crate) state: StateFlags,
    /// Process ID of `kuma-dp run`, for a proxy that has not joined
    #[arg(long, conflicts_with = "state_dir")]
    pub(crate) pid: Option<i32>,
    /// How long the new version may take to become ready
    #[arg(long, default_value = "2m", value_parser = go_duration::parse)]
    pub(crate) timeout: Duration,
}

/// `kuma-dp wait`.
#[derive(Debug, Args)]
pub(crate) struct WaitFlags {
    /// URL at which Envoy is exposing its readiness; the host must be a loopback address
    #[arg(long, default_value = "http://localhost:9901/ready")]
    pub(crate) url: String,
    /// Unix socket of Envoy's admin interface; the URL is ignored when it is set
    #[arg(long, default_value = "")]
    pub(crate) unix_socket: String,
    /// how long to wait for the proxy
    #[arg(long, default_value = "180s", value_parser = go_duration::parse)]
    pub(crate) timeout: Duration,
    /// how often to ask
    #[arg(long, default_value = "1s", value_parser = go_duration::parse)]
    pub(crate) check_frequency: Duration,
    /// how long one answer may take
    #[arg(long, default_value = "500ms", value_parser = go_duration::parse)]
    pub(crate) request_timeout: Duration,
}

fn switch(text: &str) -> Result<bool, String> {
    boolean::parse(text).ok_or_else(|| format!("expected true or false, got {text:?}"))
}

macro_rules! run_flags {
    ($( $(#[$attribute:meta])* $name:ident : $ty:ty ),* $(,)?) => {
        /// `kuma-dp run`; what is not given keeps its default.
        #[derive(Clone, Debug, Default, Args)]
        pub(crate) struct RunFlags { $( $(#[$attribute])* pub(crate) $name: $ty ),* }
    };
}

run_flags! {
    /// URL of the Control Plane Dataplane Server, as https://localhost:5678; separate those of several replicas by commas
    #[arg(long)] cp_address: Option<String>,
    /// Path to the CA certificate by which the connection to the Control Plane is verified
    #[arg(long)] ca_cert_file: Option<String>,
    /// Do not verify the certificate of the Control Plane (for development only)
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = switch)]
    skip_verify: Option<bool>,
    /// Mesh that the Dataplane belongs to
    #[arg(long)] mesh: Option<String>,
    /// Name of the Dataplane
    #[arg(long)] name: Option<String>,
    /// Type of the Dataplane; only "dataplane"
    #[arg(long)] proxy_type: Option<String>,
    /// How long connections are drained at shutdown
    #[arg(long, value_parser = go_duration::parse)] drain_time: Option<Duration>,
    /// How long open connections may stay in the previous process after a reload
    #[arg(long, value_parser = go_duration::parse)] reload_drain_time: Option<Duration>,
    /// A reload has started this process
    #[arg(long, hide = true)] successor: bool,
    /// Binary path of the Envoy executable
    #[arg(long)] binary_path: Option<String>,
    /// Directory for Envoy's sockets and the configuration cache, which should survive a reboot (default: ~/.kuma/MESH.NAME)
    #[arg(long)] work_dir: Option<String>,
    /// Run the proxy that `kuma-dp join` has set up in this directory
    #[arg(long)] state_dir: Option<std::path::PathBuf>,
    /// Local port of /ready
    #[arg(long)] readiness_port: Option<u32>,
    /// Serve this zone ingress from an ingress replica on this machine; needs kuma-cp
    #[arg(long)] replica: bool,
    /// Number of Envoy worker threads
    #[arg(long)] concurrency: Option<u32>,
    /// Path to a file with the dataplane token
    #[arg(long)] dataplane_token_file: Option<String>,
    /// Dataplane token
    #[arg(long)] dataplane_token: Option<String>,
    /// Open file with the dataplane token
    #[arg(long, hide = true, conflicts_with = "dataplane_token")] dataplane_token_fd: Option<i32>,
    /// Dataplane template to apply (YAML or JSON)
    #[arg(long)] dataplane: Option<String>,
    /// Path to a Dataplane template to apply (YAML or JSON); - for standard input
    #[arg(short = 'd', long)] dataplane_file: Option<String>,
    /// Variables to replace in the Dataplane template, as k=v
    #[arg(short = 'v', long, action = ArgAction::Append)] dataplane_var: Vec<String>,
    /// Envoy's log level
    #[arg(long)] envoy_log_level: Option<String>,
    /// Envoy's log levels by component
    #[arg(long)] envoy_component_log_level: Option<String>,
    /// Path to the certificate of the metrics listener
    #[arg(long)] metrics_cert_path: Option<String>,
    /// Path to the key of the metrics listener
    #[arg(long)] metrics_key_path: Option<String>,
    /// Bind outbound listeners to their addresses instead of relying on redirection
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = switch)]
    bind_outbounds: Option<bool>,
    /// Whether the embedded DNS server runs
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = switch)]
    dns_enabled: Option<bool>,
    /// Port of the embedded DNS server
    #[arg(long)] dns_proxy_port: Option<u32>,
    /// The proxy runs with transparent proxying, with its default settings
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = switch)]
    transparent_proxy: Option<bool>,
    /// Files with transparent proxy settings, later ones over earlier ones; - for standard input
    #[arg(long, action = ArgAction::Append)] transparent_proxy_config: Vec<String>,
    /// Set for a proxy that has joined with this flag.
    #[arg(skip)] preserve_source_address: bool,
}

impl RunFlags {
    /// Lays the flags over the settings.
    ///
    /// # Errors
    /// A `--dataplane-var` that is not `k=v`.
    pub(crate) fn apply(self, settings: &mut Settings) -> anyhow::Result<()> {
        fn set<T>(field: &mut T, flag: Option<T>) {
            if let Some(value) = flag {
                *field = value;
            }
        }
        let cp = &mut settings.control_plane;
        let dp = &mut settings.dataplane;
        let runtime = &mut settings.dataplane_runtime;
        set(&mut cp.url, self.cp_address);
        set(&mut cp.ca_cert_file, self.ca_cert_file);
        set(&mut cp.tls_skip_verify, self.skip_verify);
        set(&mut dp.mesh, self.mesh);
        set(&mut dp.name, self.name);
        set(&mut dp.proxy_type, self.proxy_type);
        set(&mut dp.readiness_port, self.readiness_port);
        set(&mut dp.drain_time, self.drain_time);
        set(&mut dp.reload_drain_time, self.reload_drain_time);
        set(&mut runtime.binary_path, self.binary_path);
        set(&mut runtime.work_dir, self.work_dir);
        set(&mut runtime.concurrency, self.concurrency);
        set(&mut runtime.dataplane_token_path, self.dataplane_token_file);
        set(&mut runtime.dataplane_token, self.dataplane_token);
        set(&mut runtime.resource, self.dataplane);
        set(&mut runtime.resource_path, self.dataplane_file);
        set(&mut runtime.envoy_log_level, self.envoy_log_level);
        set(&mut runtime.envoy_component_log_level, self.envoy_component_log_level);
        set(&mut runtime.metrics_cert_path, self.metrics_cert_path);
        set(&mut runtime.metrics_key_path, self.metrics_key_path);
        set(&mut runtime.bind_outbounds, self.bind_outbounds);
        set(&mut settings.dns.enabled, self.dns_enabled);
        set(&mut settings.dns.proxy_port, self.dns_proxy_port);
        for pair in self.dataplane_var.iter().flat_map(|text| split_pairs(text)) {
            let (key, value) = pair
                .split_once('=')
                .ok_or_else(|| anyhow::anyhow!("--dataplane-var: expected key=value, got {pair:?}"))?;
            runtime.resource_vars.insert(key.to_owned(), value.to_owned());
        }
        Ok(())
    }
}

/// Splits `a=1,b=2` at commas; a value with commas is quoted as in CSV: `"a=1,2",b=3`.
fn split_pairs(text: &str) -> Vec<String> {
    let mut pairs = vec![String::new()];
    let mut quoted = false;
    for c in text.chars() {
        match (c, pairs.last_mut()) {
            ('"', _) => quoted = !quoted,
            (',', _) if !quoted => pairs.push(String::new()),
            (c, Some(pair)) => pair.push(c),
            (_, None) => {}
        }
    }
    pairs.retain(|pair| !pair.is_empty());
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings_of(arguments: &[&str]) -> Settings {
        let cli = Cli::try_parse_from(["kuma-dp", "run"].iter().chain(arguments)).unwrap();
        let Command::Run(flags) = cli.command else { panic!("not run") };
        let mut settings = Settings::default();
        flags.apply(&mut settings).unwrap();
        settings
    }

    #[test]
    fn flags_of_kuma_are_understood() {
        let settings = settings_of(&[
            "--cp-address=https://cp:5678",
            "-d",
            "dp.yaml",
            "-v",
            "name=web,address=10.0.0.1",
            "-v",
            "\"tags=a,b\"",
            "--dns-enabled=false",
            "--drain-time",
            "5s",
            "--log-level",
            "debug",
        ]);
        assert_eq!(settings.control_plane.url, "https://cp:5678");
        assert_eq!(settings.dataplane_runtime.resource_path, "dp.yaml");
        assert_eq!(settings.dataplane_runtime.resource_vars["address"], "10.0.0.1");
        assert_eq!(settings.dataplane_runtime.resource_vars["tags"], "a,b");
        assert!(!settings.dns.enabled);
        assert_eq!(settings.dataplane.drain_time, Duration::from_secs(5));
    }

    #[test]
    fn cli_reference_is_current() {
        let page = expect_test::expect_file!["../../../../../docs/reference/cli/kuma-dp.md"];
        page.assert_eq(&command_docs::reference_page::<Cli>());
    }

    #[test]
    fn every_command_has_valid_examples() {
        assert_eq!(command_docs::problems::<Cli>(), [""; 0]);
    }
}
