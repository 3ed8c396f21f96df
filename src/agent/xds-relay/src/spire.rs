//! Verifies who listens on the socket of the SPIRE agent. That program chooses the CAs that the proxy trusts, and the default
//! path is below `/tmp`, where every user can create it.
//!
//! Envoy cannot check the other end of a socket, and reconnects at any time. So it gets a socket of kuma-dp instead, which checks
//! each connection. Envoy uses a protected path directly, because the agent can then attest the executable of Envoy.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use envoy_process::confinement::ResolvedPath;
use envoy_types::pb::envoy::config::cluster::v3::Cluster;
use envoy_types::pb::envoy::config::core::v3::address::Address;
use envoy_types::pb::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;
use envoy_types::pb::envoy::service::discovery::v3::Resource;
use logging::RepeatFilter;
use machine::{files, is_pod};
use nix::unistd::{User, geteuid};
use prost::Message;
use tempfile::TempPath;
use tokio::net::{UnixListener, UnixStream};
use tokio_util::task::AbortOnDropHandle;

use crate::messages::{CLUSTERS, DiscoveryResponse, ResourceId};
use crate::socket::choose_path;

/// The name of the agent's cluster, also with Kuma's control plane.
const CLUSTER: &str = "system_identity_sds-spire-agent";
const OTHERS_WRITE: u32 = 0o002;
/// After an error such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// Points the cluster of the SPIRE agent to a socket that verifies the agent.
pub(crate) struct SpireRelay {
    work_dir: PathBuf,
    /// The name or number of the user that may run the agent, besides root and our own.
    agent_user: String,
    /// By the path of the agent.
    sockets: BTreeMap<String, (TempPath, AbortOnDropHandle<()>)>,
}

impl SpireRelay {
    pub(crate) fn new(work_dir: &Path, agent_user: &str) -> Self {
        Self { work_dir: work_dir.to_owned(), agent_user: agent_user.to_owned(), sockets: BTreeMap::new() }
    }

    /// The delta xDS response to send to Envoy in place of `encoded`.
    pub(crate) fn edit_response(&mut self, encoded: Bytes) -> Bytes {
        let mut edit = || {
            let mut response = DiscoveryResponse::decode(encoded.clone()).ok().filter(|it| it.type_url == CLUSTERS)?;
            let resource = response.resources.iter_mut().find(|it| ResourceId::read(it).name == CLUSTER)?;
            *resource = self.edit_cluster(resource)?;
            Some(Bytes::from(response.encode_to_vec()))
        };
        edit().unwrap_or(encoded)
    }

    fn edit_cluster(&mut self, encoded: &[u8]) -> Option<Bytes> {
        let mut resource = Resource::decode(encoded).ok()?;
        let content = resource.resource.as_mut()?;
        let mut cluster = Cluster::decode(content.value.as_slice()).ok()?;
        for endpoint in cluster.load_assignment.as_mut()?.endpoints.iter_mut().flat_map(|it| &mut it.lb_endpoints) {
            if let Some(HostIdentifier::Endpoint(endpoint)) = &mut endpoint.host_identifier
                && let Some(Address::Pipe(pipe)) = endpoint.address.as_mut().and_then(|it| it.address.as_mut())
                // In a Pod, its author decides which containers have the volume.
                && !is_pod()
                && is_shared(Path::new(&pipe.path))
            {
                pipe.path = self.listen_for(&pipe.path).display().to_string();
            }
        }
        content.value = cluster.encode_to_vec();
        Some(resource.encode_to_vec().into())
    }

    /// The socket that leads to `agent`. After an error nothing listens on it, so Envoy gets no certificate.
    fn listen_for(&mut self, agent: &str) -> PathBuf {
        if let Some((path, _)) = self.sockets.get(agent) {
            return path.to_path_buf();
        }
        let path = choose_path(&self.work_dir);
        let mut start = || -> Result<()> {
            let serve = serve(files::listen(&path)?, agent.to_owned(), self.agent_user.clone());
            let task = AbortOnDropHandle::new(tokio::spawn(background::named("spire-relay", serve)));
            self.sockets.insert(agent.to_owned(), (TempPath::try_from_path(&path)?, task));
            Ok(())
        };
        if let Err(error) = start() {
            tracing::error!("Envoy cannot reach the SPIRE agent until the proxy restarts: {error:#}");
        }
        path
    }
}

/// Whether every user could create the socket, or a directory or link that leads to it. That includes abstract sockets.
fn is_shared(path: &Path) -> bool {
    let ResolvedPath { target, links } = ResolvedPath::new(path);
    let mut directories = links.iter().chain([&target]).flat_map(|path| path.ancestors().skip(1));
    path.is_relative()
        || directories.any(|directory| directory.metadata().is_ok_and(|it| it.mode() & OTHERS_WRITE != 0))
}

async fn serve(listener: UnixListener, agent: String, agent_user: String) {
    let mut logged = RepeatFilter::default();
    loop {
        let log = |error: &std::io::Error| tracing::warn!(%error, "could not accept a connection for the SPIRE agent");
        let Ok((mut envoy, _)) = listener.accept().await.inspect_err(log) else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        match connect(&agent, &agent_user).await {
            Ok(mut verified) => {
                let copy = async move { tokio::io::copy_bidirectional(&mut envoy, &mut verified).await };
                tokio::spawn(background::named("spire-connection", copy));
            }
            Err(error) => {
                let why = format!("{error:#}");
                if logged.allows(&why) {
                    tracing::error!(socket = agent, "the proxy gets no certificate from the SPIRE agent: {why}");
                }
            }
        }
    }
}

/// Connects, and asks the kernel for the user who listens.
async fn connect(agent: &str, agent_user: &str) -> Result<UnixStream> {
    let address = agent.strip_prefix('@').map_or_else(|| agent.to_owned(), |name| format!("\0{name}"));
    let stream = UnixStream::connect(address).await.context("could not connect")?;
    let owner = stream.peer_cred().context("could not find the owner of the socket")?.uid();
    let find_user = || agent_user.parse().ok().or_else(|| Some(User::from_name(agent_user).ok()??.uid.as_raw()));
    ensure!(
        owner == 0 || owner == geteuid().as_raw() || find_user() == Some(owner),
        "the socket belongs to user {owner}, and every user could have created it. If the agent runs as that user, set \
         KUMA_DATAPLANE_RUNTIME_SPIRE_AGENT_USER={owner}"
    );
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_shared_if_everybody_can_write_on_its_way() {
        assert!(
            ["/tmp/spire-agent/public/api.sock", "/usr/../tmp/api.sock", "@spire"]
                .map(Path::new)
                .into_iter()
                .all(is_shared)
        );
        assert!(!is_shared(Path::new("/usr/spire/missing/api.sock")));
    }
}
