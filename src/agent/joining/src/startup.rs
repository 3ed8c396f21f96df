//! Prepares the start of a joined proxy from its state directory.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use caps::Capability::{CAP_NET_BIND_SERVICE, CAP_NET_RAW};
use control_plane_client::StreamStatus;
use envoy_process::confinement::ProtectedFiles;
use machine::{capabilities, is_own_address};
use model::kinds::dataplane::RedirectState;
use redirection::{DeclaredPort, RulesMonitor, VirtualRangesFile};
use tokio::sync::{Notify, watch};

use crate::proxy::JoinedProxy;
use crate::renewal::MembershipRenewal;
use crate::rules::watcher;
use crate::service::{DataplaneFile, LocalDataplane};
use crate::state::{INCOMPLETE, StateDir};
use crate::{account, network};

/// The state directory of a proxy that this process runs.
pub struct JoinedMachine {
    state: StateDir,
    proxy: JoinedProxy,
    is_reload: bool,
    /// Keeps a second proxy out. The first generation holds it for all.
    _lock: Option<File>,
}

/// The settings of `kuma-dp run` that follow from a join.
pub struct JoinedSettings {
    /// The URLs of the control plane, separated by commas.
    pub url: String,
    pub ca_file: PathBuf,
    pub token_file: PathBuf,
    pub work_dir: PathBuf,
    pub envoy: PathBuf,
    /// The Dataplane to register, as JSON.
    pub dataplane: String,
    pub readiness_port: u16,
    pub has_transparent_proxy: bool,
    pub preserves_source_address: bool,
    pub has_replica: bool,
}

/// Connects a joined proxy to the renewal of its membership, and to the watcher of its iptables rules. The default is for other
/// proxies.
#[derive(Default)]
pub struct JoinLink {
    /// The addresses of the membership, as for `--cp-address`.
    pub url: Option<watch::Receiver<String>>,
    /// The name in the certificate of the control plane, unless that has its addresses.
    pub server_name: Option<String>,
    /// Notified when the control plane announces other replicas.
    pub replicas_changed: Arc<Notify>,
    /// Receives the virtual IP ranges, if only they are redirected.
    pub virtual_ranges: Option<VirtualRangesFile>,
    pub rules: Option<Arc<RulesMonitor>>,
    /// The file for the [`redirection::RedirectRequest`], and the ports to ask for.
    pub redirect_request: Option<(PathBuf, BTreeSet<DeclaredPort>)>,
    /// Whether containers send their DNS queries to the proxy.
    pub serves_containers: bool,
    /// Receives the state of the stream to the control plane.
    pub stream: StreamStatus,
    /// The files of the join that Envoy must not use.
    pub protected: ProtectedFiles,
}

impl JoinedMachine {
    /// Opens a state directory. Root also installs the iptables rules, and becomes the user of the proxy.
    ///
    /// # Errors
    /// If the join is incomplete, its proxy already runs, or the rules cannot be installed.
    pub async fn enter(directory: &Path, is_reload: bool, log_level: &str) -> Result<Self> {
        let state = StateDir::open(Some(directory))?;
        let lock = (!is_reload).then(|| state.lock_proxy()).transpose()?;
        let proxy = state.proxy()?.context(INCOMPLETE)?;
        if let Some(user) = state.user()? {
            if proxy.flags.transparent_proxy {
                watcher::start(&state, &proxy, &user, log_level).await?;
            }
            let switch_user = || account::switch_to(&user);
            if proxy.flags.preserve_source_address {
                capabilities::keep_during(CAP_NET_RAW, switch_user)?;
            } else if proxy.grant.gateway().is_some() {
                capabilities::keep_during(CAP_NET_BIND_SERVICE, switch_user)?;
                capabilities::pass_on(CAP_NET_BIND_SERVICE)?;
            } else {
                switch_user()?;
            }
        }
        Ok(Self { state, proxy, is_reload, _lock: lock })
    }

    /// Reads what the generation of this process needs. The renewal must run for as long as the proxy.
    ///
    /// # Errors
    /// If the machine has lost its address, or its Dataplane file is invalid.
    pub async fn prepare(&self) -> Result<(JoinedSettings, JoinLink, MembershipRenewal)> {
        let state = &self.state;
        let mut proxy = self.proxy.clone();
        let membership = state.membership()?.context(INCOMPLETE)?;
        if !is_own_address(proxy.address) {
            let former = proxy.address;
            let remedy = "repeat `kuma-dp join` with another --address, or with `--unset address`";
            ensure!(proxy.flags.address.is_none(), "this machine does not have the address {former}: {remedy}");
            proxy.address = network::own_address(&membership.addresses).await?;
            tracing::info!(%former, address = %proxy.address, "the address of this machine has changed");
        }
        let (mut dataplane, file) = describe(state, &proxy, self.is_reload)?;
        if state.is_join_unfinished() {
            dataplane.spec.set_redirect_state(RedirectState::Pending);
        }
        let settings = JoinedSettings {
            url: membership.urls("https"),
            ca_file: state.ca_file(),
            token_file: state.token_file(),
            work_dir: state.work_dir(),
            envoy: proxy.envoy.clone(),
            dataplane: dataplane.to_json(&proxy),
            readiness_port: proxy.readiness_port,
            has_transparent_proxy: proxy.flags.transparent_proxy,
            preserves_source_address: proxy.flags.preserve_source_address,
            has_replica: proxy.has_replica(),
        };
        let url = watch::Sender::new(membership.urls("https"));
        let ports = DeclaredPort::list(&dataplane.spec);
        let link = JoinLink {
            url: Some(url.subscribe()),
            server_name: membership.server_name.clone(),
            replicas_changed: Arc::default(),
            virtual_ranges: proxy.redirects_mesh_only().then(|| state.virtual_ranges()),
            rules: proxy.flags.transparent_proxy.then(|| Arc::new(RulesMonitor::new(state.rules_status_file()))),
            redirect_request: proxy.secures_instance_addresses().then(|| (state.redirect_request_file(), ports)),
            serves_containers: proxy.has_docker,
            stream: StreamStatus::default(),
            protected: ProtectedFiles {
                secret: vec![state.credentials_dir()],
                trusted: [state.path().to_owned()].into_iter().chain(proxy.flags.dataplane_file.clone()).collect(),
            },
        };
        let closed = link.stream.closed.subscribe();
        let outdated = Arc::clone(&link.replicas_changed);
        Ok((settings, link, MembershipRenewal { state: state.clone(), file, url, closed, outdated }))
    }
}

/// The Dataplane, and the file that describes it. A reload fails if the file is invalid. A start uses the previous version
/// instead, so that a typo does not take the instance down at its next reboot.
fn describe(state: &StateDir, proxy: &JoinedProxy, is_reload: bool) -> Result<(LocalDataplane, Option<DataplaneFile>)> {
    let build = |file: Option<DataplaneFile>| Ok((LocalDataplane::build(proxy, file.as_ref())?, file));
    DataplaneFile::read(proxy).and_then(build).or_else(|error| {
        let Some(accepted) = state.accepted_dataplane(proxy).filter(|_| !is_reload) else { return Err(error) };
        tracing::error!("the proxy starts with the previous version of its Dataplane file: {error:#}");
        build(Some(accepted))
    })
}
