//! Converts the tree of all settings to checked types.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use identity::RsaPublicKey;
use identity::token::PublicKeyEntry;
use model::kinds::mesh::MeshMode;
use server::http::ClientTimeouts;
use settings::{Setting, SettingsError, SettingsTree, Structs, keys};

use super::typed::{
    ApiSettings, DiagnosticsSettings, DpServerSettings, Listener, MadsSettings, Mode, Settings, StoreSettings,
    ZoneServerSettings,
};
use super::{ClientLimits, TlsSection};

/// All interfaces: IPv6, and IPv4 where the machine has both. Envoy tries IPv6 first.
const ANY: IpAddr = IpAddr::V6(std::net::Ipv6Addr::UNSPECIFIED);

impl Settings {
    /// Converts a validated tree.
    ///
    /// # Errors
    /// If a value is not supported, or a key file cannot be read.
    pub(super) fn from_tree(tree: SettingsTree) -> Result<Self, SettingsError> {
        let work_dir = work_dir(&tree)?;
        Ok(Self {
            mode: mode(&tree),
            kubernetes: tree.is_on_kubernetes(),
            store: store(&tree, &work_dir)?,
            general_tls: TlsSection::GENERAL.certificate(&tree),
            api: api(&tree)?,
            dp_server: dp_server(&tree)?,
            diagnostics: DiagnosticsSettings {
                listener: listener(&tree, ANY, keys::DIAGNOSTICS_SERVER_PORT),
                tls_enabled: tree.get(keys::DIAGNOSTICS_TLS_ENABLED),
                tls: TlsSection::DIAGNOSTICS.certificate(&tree),
            },
            mads: mads(&tree),
            client_limits: ClientLimits::from_tree(&tree),
            zone_server: zone_server(&tree),
            zone_token_keys: public_keys(&tree, keys::ZONE_TOKEN_PUBLIC_KEYS)?,
            new_mesh_mode: MeshMode::for_new_mesh(tree.get(keys::DEFAULTS_PLAINTEXT_MESHES)),
            skip_mesh_creation: tree.get(keys::DEFAULTS_SKIP_MESH_CREATION),
            skip_tenant_resources: tree.get(keys::DEFAULTS_SKIP_TENANT_RESOURCES),
            skip_hostname_generators: tree.get(keys::DEFAULTS_SKIP_HOSTNAME_GENERATORS),
            work_dir,
            tree,
        })
    }
}

fn mode(tree: &SettingsTree) -> Mode {
    if tree.is_global() {
        return Mode::Global;
    }
    let global_address = Some(tree.get(keys::ZONE_GLOBAL_ADDRESS).to_owned()).filter(|a| !a.is_empty());
    Mode::Zone { name: tree.get(keys::ZONE_NAME).to_owned(), global_address }
}

fn zone_server(tree: &SettingsTree) -> Option<ZoneServerSettings> {
    tree.is_global().then(|| ZoneServerSettings {
        listener: listener(tree, ANY, keys::GLOBAL_KDS_GRPC_PORT),
        tls_enabled: tree.get(keys::GLOBAL_KDS_TLS_ENABLED),
        tls: TlsSection::ZONES.certificate(tree),
    })
}

fn work_dir(tree: &SettingsTree) -> Result<PathBuf, SettingsError> {
    let given = tree.get(keys::GENERAL_WORK_DIR);
    if !given.is_empty() {
        return Ok(PathBuf::from(given));
    }
    std::env::home_dir().map(|home| home.join(".kuma")).ok_or_else(|| {
        SettingsError::Invalid("general.workDir: must be set, because the user has no home directory".to_owned())
    })
}

fn store(tree: &SettingsTree, work_dir: &std::path::Path) -> Result<StoreSettings, SettingsError> {
    match tree.get(keys::STORE_TYPE) {
        "memory" => Ok(StoreSettings::Memory),
        "raft" => {
            let given = |key: Setting<str>| Some(tree.get(key)).filter(|path| !path.is_empty()).map(PathBuf::from);
            Ok(StoreSettings::Raft {
                data_dir: given(keys::RAFT_DATA_DIR).unwrap_or_else(|| work_dir.join("store")),
                key_file: given(keys::RAFT_KEY_FILE),
                listen: socket_address(tree, keys::RAFT_LISTEN)?,
                advertise: Some(tree.get(keys::RAFT_ADVERTISE).to_owned()).filter(|text| !text.is_empty()),
                join: tree.get(keys::RAFT_JOIN),
                join_token_file: given(keys::RAFT_JOIN_TOKEN_FILE),
                peers: tree.get(keys::RAFT_PEERS),
                secret_file: given(keys::RAFT_SECRET_FILE),
                heartbeat: tree.get(keys::RAFT_HEARTBEAT),
                election_timeout: tree.get(keys::RAFT_ELECTION_TIMEOUT),
                commit_timeout: tree.get(keys::RAFT_COMMIT_TIMEOUT),
                snapshot_after_entries: tree.get(keys::RAFT_SNAPSHOT_AFTER_ENTRIES),
                entries_kept: tree.get(keys::RAFT_ENTRIES_KEPT),
            })
        }
        "kubernetes" => Ok(StoreSettings::Kubernetes {
            system_namespace: tree.get(keys::SYSTEM_NAMESPACE).to_owned(),
            lease_duration: tree.get(keys::KUBERNETES_LEASE_DURATION),
            renew_deadline: tree.get(keys::KUBERNETES_RENEW_DEADLINE),
        }),
        "postgres" => super::postgres(tree).map(StoreSettings::Postgres),
        other => Err(SettingsError::Invalid(format!("store.type: unknown type {other:?}"))),
    }
}

fn socket_address(tree: &SettingsTree, key: Setting<str>) -> Result<Option<SocketAddr>, SettingsError> {
    let text = tree.get(key);
    if text.is_empty() {
        return Ok(None);
    }
    // Brackets are optional, so that `$(POD_IP):5684` also works with IPv6.
    let without_brackets = || text.rsplit_once(':').and_then(|(ip, port)| format!("[{ip}]:{port}").parse().ok());
    let parsed = text.parse().ok().or_else(without_brackets).ok_or_else(|| {
        SettingsError::Invalid(format!(
            "{key}: expected an IP address and a port, such as 0.0.0.0:5684, got {text:?}; a host name \
             belongs in {}",
            keys::RAFT_ADVERTISE
        ))
    });
    parsed.map(Some)
}

fn listener(tree: &SettingsTree, interface: IpAddr, key: Setting<u16>) -> Listener {
    Listener { interface, port: tree.get(key), port_key: key.path() }
}

fn interface(tree: &SettingsTree, key: Setting<str>) -> Result<IpAddr, SettingsError> {
    let text = tree.get(key);
    if text == "localhost" {
        return Ok(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST));
    }
    text.parse().map_err(|_| SettingsError::Invalid(format!("{key}: expected an IP address, got {text:?}")))
}

fn api(tree: &SettingsTree) -> Result<ApiSettings, SettingsError> {
    let http = tree.get(keys::API_HTTP_ENABLED);
    let https = tree.get(keys::API_HTTPS_ENABLED);
    let http_interface = interface(tree, keys::API_HTTP_INTERFACE)?;
    let https_interface = interface(tree, keys::API_HTTPS_INTERFACE)?;
    Ok(ApiSettings {
        http: http.then(|| listener(tree, http_interface, keys::API_HTTP_PORT)),
        https: https.then(|| listener(tree, https_interface, keys::API_HTTPS_PORT)),
        tls: TlsSection::API.certificate(tree),
        oidc: oidc::OidcAuthenticator::from_tree(tree)?.into(),
        user_token_keys: public_keys(tree, keys::USER_TOKEN_PUBLIC_KEYS)?,
        bootstrap_admin_token: tree.get(keys::USER_TOKEN_BOOTSTRAP_ADMIN_TOKEN),
        client_ca_file: client_ca_file(tree)?,
        client_timeouts: ClientTimeouts {
            headers: limit(tree, keys::API_READ_HEADER_TIMEOUT),
            idle: limit(tree, keys::API_IDLE_TIMEOUT),
            write: limit(tree, keys::API_WRITE_TIMEOUT),
        },
    })
}

fn mads(tree: &SettingsTree) -> Option<MadsSettings> {
    tree.get(keys::MADS_ENABLED).then(|| MadsSettings {
        listener: listener(tree, ANY, keys::MADS_PORT),
        tls_enabled: tree.get(keys::MADS_TLS_ENABLED),
        tls: TlsSection::MONITORING.certificate(tree),
        fetch_timeout: tree.get(keys::MADS_DEFAULT_FETCH_TIMEOUT),
        refresh_interval: tree.get(keys::MADS_ASSIGNMENT_REFRESH_INTERVAL),
    })
}

/// A timeout; zero means none.
fn limit(tree: &SettingsTree, key: Setting<Duration>) -> Option<Duration> {
    Some(tree.get(key)).filter(|limit| !limit.is_zero())
}

fn client_ca_file(tree: &SettingsTree) -> Result<Option<PathBuf>, SettingsError> {
    let needed_by = [keys::API_HTTPS_REQUIRE_CLIENT_CERT, keys::API_AUTHN_CLIENT_CERTIFICATES];
    let Some(flag) = needed_by.into_iter().find(|flag| tree.get(*flag)) else { return Ok(None) };
    match tree.get(keys::API_HTTPS_TLS_CA_FILE) {
        "" => {
            let flag = flag.path().rsplit('.').next().unwrap_or_default();
            let why =
                format!("apiServer.https.tlsCaFile: must name a file with the CAs of clients, because {flag} is set");
            Err(SettingsError::Invalid(why))
        }
        file => Ok(Some(file.into())),
    }
}

fn dp_server(tree: &SettingsTree) -> Result<DpServerSettings, SettingsError> {
    Ok(DpServerSettings {
        listener: listener(tree, ANY, keys::DP_SERVER_PORT),
        tls: TlsSection::PROXIES.certificate(tree),
        authentication: tree.get(keys::DP_AUTHN_TYPE).to_owned(),
        trust_inline_dataplanes: tree.get(keys::DP_TOKEN_TRUST_INLINE_DATAPLANES),
        dataplane_token_keys: public_keys(tree, keys::DP_TOKEN_PUBLIC_KEYS)?,
        read_header_timeout: tree.get(keys::DP_SERVER_READ_HEADER_TIMEOUT),
        graceful_shutdown_timeout: tree.get(keys::DP_SERVER_GRACEFUL_SHUTDOWN_TIMEOUT),
    })
}

fn public_keys(tree: &SettingsTree, path: Setting<Structs>) -> Result<Vec<PublicKeyEntry>, SettingsError> {
    let entries = tree.get(path).iter().enumerate().map(|(at, entry)| {
        let text = |name: &str| {
            let fields = entry.as_object().into_iter().flatten();
            let found = fields.filter(|(key, _)| key.eq_ignore_ascii_case(name)).find_map(|(_, value)| value.as_str());
            found.unwrap_or_default().to_owned()
        };
        let invalid = |cause: &dyn std::fmt::Display| SettingsError::Invalid(format!("{path}[{at}]: {cause}"));
        let pem = match text("key") {
            inline if !inline.is_empty() => inline.into_bytes(),
            _ => std::fs::read(text("keyFile")).map_err(|e| invalid(&e))?,
        };
        let key = RsaPublicKey::parse(&pem).map_err(|e| invalid(&e))?;
        Ok(PublicKeyEntry { key_id: text("kid"), mesh: text("mesh"), key })
    });
    entries.collect()
}
