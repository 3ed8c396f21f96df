//! Converts the tree of all settings to checked types.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use identity::token::PublicKeyEntry;
use identity::{AccessRules, Allowed, RsaPublicKey};
use server::http::ClientTimeouts;
use server::tls_files::TlsFiles;
use settings::{SettingsError, SettingsTree};

use super::ClientLimits;
use super::typed::{
    ApiSettings, DiagnosticsSettings, DpServerSettings, Listener, MadsSettings, Mode, Settings, StoreSettings,
    ZoneServerSettings,
};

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
            kubernetes: tree.text("environment") == "kubernetes",
            store: store(&tree, &work_dir)?,
            general_tls: tls(&tree, "general"),
            api: api(&tree)?,
            dp_server: dp_server(&tree)?,
            diagnostics: DiagnosticsSettings {
                listener: listener(&tree, ANY, "diagnostics.serverPort"),
                tls_enabled: tree.flag("diagnostics.tlsEnabled"),
                tls: tls(&tree, "diagnostics"),
            },
            mads: mads(&tree),
            client_limits: ClientLimits::of(&tree),
            zone_server: zone_server(&tree),
            zone_token_keys: public_keys(&tree, "multizone.global.kds.auth.zoneToken.validator.publicKeys")?,
            access: access(&tree),
            skip_mesh_creation: tree.flag("defaults.skipMeshCreation"),
            skip_tenant_resources: tree.flag("defaults.skipTenantResources"),
            skip_hostname_generators: tree.flag("defaults.skipHostnameGenerators"),
            work_dir,
            tree,
        })
    }
}

fn mode(tree: &SettingsTree) -> Mode {
    if tree.text("mode") == "global" {
        return Mode::Global;
    }
    let global_address = Some(tree.text("multizone.zone.globalAddress").to_owned()).filter(|a| !a.is_empty());
    Mode::Zone { name: tree.text("multizone.zone.name").to_owned(), global_address }
}

fn zone_server(tree: &SettingsTree) -> Option<ZoneServerSettings> {
    (mode(tree) == Mode::Global).then(|| ZoneServerSettings {
        listener: listener(tree, ANY, "multizone.global.kds.grpcPort"),
        tls_enabled: tree.flag("multizone.global.kds.tlsEnabled"),
        tls: tls(tree, "multizone.global.kds"),
    })
}

fn work_dir(tree: &SettingsTree) -> Result<PathBuf, SettingsError> {
    let given = tree.text("general.workDir");
    if !given.is_empty() {
        return Ok(PathBuf::from(given));
    }
    std::env::home_dir().map(|home| home.join(".kuma")).ok_or_else(|| {
        SettingsError::Invalid("general.workDir: expected a directory, because there is no home directory".to_owned())
    })
}

fn store(tree: &SettingsTree, work_dir: &std::path::Path) -> Result<StoreSettings, SettingsError> {
    match tree.text("store.type") {
        "memory" => Ok(StoreSettings::Memory),
        "raft" => {
            let given = |key: &str| Some(tree.text(key)).filter(|path| !path.is_empty()).map(PathBuf::from);
            Ok(StoreSettings::Raft {
                data_dir: given("store.raft.dataDir").unwrap_or_else(|| work_dir.join("store")),
                key_file: given("store.raft.keyFile"),
                listen: socket_address(tree, "store.raft.listen")?,
                advertise: Some(tree.text("store.raft.advertise").to_owned()).filter(|text| !text.is_empty()),
                join: tree.list("store.raft.join"),
                join_token_file: given("store.raft.joinTokenFile"),
                peers: tree.list("store.raft.peers"),
                secret_file: given("store.raft.secretFile"),
                spread_proxies: tree.flag("store.raft.spreadProxies"),
                heartbeat: tree.time("store.raft.heartbeat").to_std(),
                election_timeout: tree.time("store.raft.electionTimeout").to_std(),
                commit_timeout: tree.time("store.raft.commitTimeout").to_std(),
                snapshot_after_entries: count(tree, "store.raft.snapshotAfterEntries"),
                entries_kept: count(tree, "store.raft.entriesKept"),
            })
        }
        "kubernetes" => {
            let time = |key: &str| tree.time(&format!("runtime.kubernetes.leaderElection.{key}")).to_std();
            Ok(StoreSettings::Kubernetes {
                system_namespace: tree.text("store.kubernetes.systemNamespace").to_owned(),
                lease_duration: time("leaseDuration"),
                renew_deadline: time("renewDeadline"),
            })
        }
        "postgres" => super::postgres(tree).map(StoreSettings::Postgres),
        other => Err(SettingsError::Invalid(format!("store.type: unknown type {other:?}"))),
    }
}

fn socket_address(tree: &SettingsTree, key: &str) -> Result<Option<SocketAddr>, SettingsError> {
    let text = tree.text(key);
    if text.is_empty() {
        return Ok(None);
    }
    let parsed = text.parse().map_err(|_| {
        SettingsError::Invalid(format!("{key}: expected an IP address and a port as 0.0.0.0:5684, got {text:?}"))
    });
    parsed.map(Some)
}

fn tls(tree: &SettingsTree, section: &str) -> Option<TlsFiles> {
    let file = |key: &str| tree.text(&format!("{section}.{key}")).to_owned();
    let (certificate, key) = (file("tlsCertFile"), file("tlsKeyFile"));
    (!certificate.is_empty() && !key.is_empty()).then(|| TlsFiles { certificate: certificate.into(), key: key.into() })
}

fn count(tree: &SettingsTree, key: &str) -> u64 {
    u64::try_from(tree.number(key)).unwrap_or_default()
}

fn listener(tree: &SettingsTree, interface: IpAddr, port_key: &'static str) -> Listener {
    Listener { interface, port: u16::try_from(tree.number(port_key)).unwrap_or_default(), port_key }
}

fn interface(tree: &SettingsTree, key: &str) -> Result<IpAddr, SettingsError> {
    let text = tree.text(key);
    if text == "localhost" {
        return Ok(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST));
    }
    text.parse().map_err(|_| SettingsError::Invalid(format!("{key}: expected an IP address, got {text:?}")))
}

fn api(tree: &SettingsTree) -> Result<ApiSettings, SettingsError> {
    let http = tree.flag("apiServer.http.enabled");
    let https = tree.flag("apiServer.https.enabled");
    let http_interface = interface(tree, "apiServer.http.interface")?;
    let https_interface = interface(tree, "apiServer.https.interface")?;
    Ok(ApiSettings {
        http: http.then(|| listener(tree, http_interface, "apiServer.http.port")),
        https: https.then(|| listener(tree, https_interface, "apiServer.https.port")),
        tls: tls(tree, "apiServer.https"),
        user_token_keys: public_keys(tree, "apiServer.authn.tokens.validator.publicKeys")?,
        bootstrap_admin_token: tree.flag("apiServer.authn.tokens.bootstrapAdminToken"),
        client_ca_file: client_ca_file(tree)?,
        client_timeouts: ClientTimeouts {
            headers: limit(tree, "apiServer.readHeaderTimeout"),
            idle: limit(tree, "apiServer.idleTimeout"),
            write: limit(tree, "apiServer.writeTimeout"),
        },
    })
}

fn mads(tree: &SettingsTree) -> Option<MadsSettings> {
    const SECTION: &str = "monitoringAssignmentServer";
    tree.flag("monitoringAssignmentServer.enabled").then(|| MadsSettings {
        listener: listener(tree, ANY, "monitoringAssignmentServer.port"),
        tls_enabled: tree.flag("monitoringAssignmentServer.tlsEnabled"),
        tls: tls(tree, SECTION),
        fetch_timeout: tree.time("monitoringAssignmentServer.defaultFetchTimeout").to_std(),
        refresh_interval: tree.time("monitoringAssignmentServer.assignmentRefreshInterval").to_std(),
    })
}

/// A timeout; zero means none.
fn limit(tree: &SettingsTree, key: &str) -> Option<Duration> {
    Some(tree.time(key).to_std()).filter(|limit| !limit.is_zero())
}

fn client_ca_file(tree: &SettingsTree) -> Result<Option<PathBuf>, SettingsError> {
    let needed_by = [("https", "requireClientCert"), ("authn", "clientCertificates")];
    let Some((_, flag)) = needed_by.iter().find(|(section, flag)| tree.flag(&format!("apiServer.{section}.{flag}")))
    else {
        return Ok(None);
    };
    match tree.text("apiServer.https.tlsCaFile") {
        "" => {
            let why = format!("apiServer.https.tlsCaFile: expected the CAs of clients, as {flag} is set");
            Err(SettingsError::Invalid(why))
        }
        file => Ok(Some(file.into())),
    }
}

fn dp_server(tree: &SettingsTree) -> Result<DpServerSettings, SettingsError> {
    Ok(DpServerSettings {
        listener: listener(tree, ANY, "dpServer.port"),
        tls: tls(tree, "dpServer"),
        authentication: tree.text("dpServer.authn.dpProxy.type").to_owned(),
        trust_inline_dataplanes: tree.flag("dpServer.authn.dpProxy.dpToken.trustInlineDataplanes"),
        dataplane_token_keys: public_keys(tree, "dpServer.authn.dpProxy.dpToken.validator.publicKeys")?,
        read_header_timeout: tree.time("dpServer.readHeaderTimeout").to_std(),
        graceful_shutdown_timeout: tree.time("dpServer.gracefulShutdownTimeout").to_std(),
    })
}

fn public_keys(tree: &SettingsTree, path: &str) -> Result<Vec<PublicKeyEntry>, SettingsError> {
    let entries = tree.structs(path).iter().enumerate().map(|(at, entry)| {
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

fn access(tree: &SettingsTree) -> AccessRules {
    let allowed = |rule: &str| Allowed {
        users: tree.list(&format!("access.static.{rule}.users")),
        groups: tree.list(&format!("access.static.{rule}.groups")),
    };
    AccessRules {
        admin_resources: allowed("adminResources"),
        write_resources: allowed("writeResources"),
        reference_secrets: allowed("referenceSecrets"),
        generate_dp_token: allowed("generateDpToken"),
        generate_user_token: allowed("generateUserToken"),
        generate_zone_token: allowed("generateZoneToken"),
        view_config_dump: allowed("viewConfigDump"),
        view_stats: allowed("viewStats"),
        view_clusters: allowed("viewClusters"),
        control_plane_metadata: allowed("controlPlaneMetadata"),
    }
}
