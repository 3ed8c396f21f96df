//! The settings as checked types.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use identity::token::PublicKeyEntry;
use model::labels::{Namespace, Site};
use model::{Kind, crd};
use server::http::ClientTimeouts;
use server::tls_files::TlsFiles;
use settings::SettingsTree;

use super::ClientLimits;

/// All settings, checked.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The whole configuration, for output.
    pub(crate) tree: SettingsTree,
    pub(crate) mode: Mode,
    /// Whether proxies run in pods.
    pub(crate) kubernetes: bool,
    /// Directory of generated certificates and of the store.
    pub(crate) work_dir: PathBuf,
    pub(crate) store: StoreSettings,
    /// The certificate of all servers that have none of their own.
    pub(crate) general_tls: Option<TlsFiles>,
    pub(crate) api: ApiSettings,
    pub(crate) dp_server: DpServerSettings,
    pub(crate) diagnostics: DiagnosticsSettings,
    /// `None` if monitoring assignments are disabled.
    pub(crate) mads: Option<MadsSettings>,
    pub(crate) client_limits: ClientLimits,
    /// The server for zones; only on a global control plane.
    pub(crate) zone_server: Option<ZoneServerSettings>,
    /// Public keys of zone tokens.
    pub(crate) zone_token_keys: Vec<PublicKeyEntry>,
    /// The mode of a Mesh that is created without one: `defaults.plaintextMeshes`.
    pub(crate) new_mesh_mode: model::kinds::mesh::MeshMode,
    /// `defaults.skipMeshCreation`.
    pub(crate) skip_mesh_creation: bool,
    /// `defaults.skipTenantResources`.
    pub(crate) skip_tenant_resources: bool,
    /// `defaults.skipHostnameGenerators`.
    pub(crate) skip_hostname_generators: bool,
}

/// The role of the control plane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Manages zones.
    Global,
    /// Manages the proxies of one zone.
    Zone {
        name: String,
        /// The global control plane, if there is one.
        global_address: Option<String>,
    },
}

/// The type of the store.
#[allow(clippy::large_enum_variant, reason = "there is one in a process")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StoreSettings {
    /// In memory: lost when the process ends.
    Memory,
    /// On disk, and replicated by Raft.
    Raft {
        /// Directory of the log and snapshots.
        data_dir: PathBuf,
        /// File with the keys that encrypt secrets; by default in the data directory.
        key_file: Option<PathBuf>,
        /// The address for other replicas. Without one the replica stays alone.
        listen: Option<SocketAddr>,
        /// `host:port` that the others use, if it differs from `listen`.
        advertise: Option<String>,
        /// Replicas of the group that a new replica joins.
        join: Vec<String>,
        /// File with the join token of that group.
        join_token_file: Option<PathBuf>,
        /// Replicas that found a group together. All must have the same list.
        peers: Vec<String>,
        /// File with the shared secret of the peers.
        secret_file: Option<PathBuf>,
        /// Interval of the leader's heartbeats.
        heartbeat: Duration,
        /// Minimum time without heartbeats before a follower starts an election.
        election_timeout: Duration,
        /// Timeout of a write that waits for a majority.
        commit_timeout: Duration,
        /// Number of log entries between two snapshots.
        snapshot_after_entries: u64,
        /// Number of older entries that are kept for replicas that are slightly behind.
        entries_kept: u64,
    },
    /// In a PostgreSQL database, which all replicas share.
    Postgres(postgres_store::PostgresSettings),
    /// As objects of the cluster that the control plane runs in.
    Kubernetes {
        /// The namespace of the control plane.
        system_namespace: String,
        /// How long other replicas wait for a leader that is gone.
        lease_duration: Duration,
        /// When a leader without connection stops to lead.
        renew_deadline: Duration,
    },
}

/// The address of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Listener {
    pub(crate) interface: IpAddr,
    pub(crate) port: u16,
    /// The setting of the port, for messages.
    pub(crate) port_key: &'static str,
}

#[derive(Clone, Debug)]
pub(crate) struct ApiSettings {
    /// The listener without TLS.
    pub(crate) http: Option<Listener>,
    /// The listener with TLS.
    pub(crate) https: Option<Listener>,
    /// Its own certificate, if it has one.
    pub(crate) tls: Option<TlsFiles>,
    /// Public keys of user tokens.
    pub(crate) user_token_keys: Vec<PublicKeyEntry>,
    /// The trusted OpenID Connect providers.
    pub(crate) oidc: Arc<oidc::OidcAuthenticator>,
    /// The CAs of clients, if clients are asked for a certificate.
    pub(crate) client_ca_file: Option<PathBuf>,
    /// `apiServer.authn.tokens.bootstrapAdminToken`.
    pub(crate) bootstrap_admin_token: bool,
    /// Timeouts for clients.
    pub(crate) client_timeouts: ClientTimeouts,
}

/// The server for proxies.
#[derive(Clone, Debug)]
pub(crate) struct DpServerSettings {
    /// It always uses TLS.
    pub(crate) listener: Listener,
    /// Its own certificate, if it has one.
    pub(crate) tls: Option<TlsFiles>,
    /// `serviceAccountToken`, `dpToken` or `none`.
    pub(crate) authentication: String,
    /// Whether inline Dataplanes may have any labels.
    pub(crate) trust_inline_dataplanes: bool,
    /// Public keys of dataplane tokens.
    pub(crate) dataplane_token_keys: Vec<PublicKeyEntry>,
    /// Timeout for the headers of a request.
    pub(crate) read_header_timeout: Duration,
    /// How long open requests may take during shutdown.
    pub(crate) graceful_shutdown_timeout: Duration,
}

/// Health and metrics.
#[derive(Clone, Debug)]
pub(crate) struct DiagnosticsSettings {
    pub(crate) listener: Listener,
    pub(crate) tls_enabled: bool,
    /// Its own certificate, if it has one.
    pub(crate) tls: Option<TlsFiles>,
}

/// Monitoring assignments for Prometheus.
#[derive(Clone, Debug)]
pub(crate) struct MadsSettings {
    pub(crate) listener: Listener,
    pub(crate) tls_enabled: bool,
    /// Its own certificate, if it has one.
    pub(crate) tls: Option<TlsFiles>,
    /// How long a request waits for changes if the client sets no timeout.
    pub(crate) fetch_timeout: Duration,
    /// The shortest time between two checks for a client that waits.
    pub(crate) refresh_interval: Duration,
}

/// The server for zones.
#[derive(Clone, Debug)]
pub(crate) struct ZoneServerSettings {
    pub(crate) listener: Listener,
    pub(crate) tls_enabled: bool,
    /// Its own certificate, if it has one.
    pub(crate) tls: Option<TlsFiles>,
}

impl Settings {
    /// The role of this control plane in labels of resources.
    pub(crate) fn site(&self) -> Site {
        self.tree.site()
    }

    /// The name under which the store keeps a resource of the control plane itself.
    pub(crate) fn stored_name(&self, kind: Kind, name: &str) -> String {
        match &self.store {
            StoreSettings::Kubernetes { system_namespace, .. } if crd::is_namespaced(kind) => {
                format!("{name}.{system_namespace}")
            }
            _ => name.to_owned(),
        }
    }

    /// The namespace of such resources; `None` when the store has none.
    pub(crate) fn own_namespace(&self) -> Option<Namespace<'_>> {
        match &self.store {
            StoreSettings::Kubernetes { system_namespace, .. } => {
                Some(Namespace { name: system_namespace, is_system: true })
            }
            StoreSettings::Memory | StoreSettings::Raft { .. } | StoreSettings::Postgres(_) => None,
        }
    }

    /// Name of the zone; empty on a global control plane.
    pub(crate) fn site_name(&self) -> &str {
        self.tree.zone_name()
    }

    /// The value of the label `zone` in all metrics.
    pub(crate) fn zone_of_metrics(&self) -> &str {
        match &self.mode {
            Mode::Global => "Global",
            Mode::Zone { name, .. } => name,
        }
    }
}
