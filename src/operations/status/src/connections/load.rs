//! How many proxies each replica has, and where it takes more.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::ask::PeerClient;
use crate::components::running::RunningControlPlane;
use crate::questions::question::Question;

/// Asks a replica for its load.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LoadQuestion;

impl Question for LoadQuestion {
    type Answer = LoadAnswer;
    const NAME: &'static str = "load";
    const TIMEOUT: Duration = Duration::from_secs(1);
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LoadAnswer {
    proxies: usize,
    /// The socket of its server for proxies; `None` while it must not get more of them.
    listener: Option<SocketAddr>,
}

/// Another replica that takes proxies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MoveTarget {
    /// `host:port` of its server for proxies.
    pub address: String,
    pub proxies: usize,
}

/// Tells the other replicas how many proxies this one has, and asks for theirs.
#[derive(Clone)]
pub struct ReplicaLoad {
    /// `None` if this process serves no proxies.
    pub(crate) running: Option<Arc<dyn RunningControlPlane>>,
    pub(crate) peers: PeerClient,
    /// Where other replicas may send proxies; `None` while this one is unhealthy or stops.
    pub listener: watch::Sender<Option<SocketAddr>>,
}

impl ReplicaLoad {
    /// Answers [`LoadQuestion`].
    pub(crate) fn read_own_load(&self) -> LoadAnswer {
        let proxies = self.running.as_ref().map_or(0, |running| running.proxy_count());
        LoadAnswer { proxies, listener: *self.listener.borrow() }
    }

    /// The other replicas that answer, and are neither unhealthy nor stopping.
    pub async fn collect_move_targets(&self) -> Vec<MoveTarget> {
        let answers = self.peers.ask_replicas(&LoadQuestion).await.answers;
        let targets = answers.into_iter().filter_map(|((_, peer), LoadAnswer { proxies, listener })| {
            Some(MoveTarget { address: find_address(&peer, listener?)?, proxies })
        });
        targets.collect()
    }
}

/// The address of a listener of the replica that other replicas reach at `peer`.
fn find_address(peer: &str, listener: SocketAddr) -> Option<String> {
    let (host, _) = peer.rsplit_once(':')?;
    let is_on_all_interfaces = listener.ip().is_unspecified();
    Some(if is_on_all_interfaces { format!("{host}:{}", listener.port()) } else { listener.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_has_the_host_of_the_replica_unless_it_listens_elsewhere() {
        for (peer, listener, expected) in [
            ("cp2.example:5684", "0.0.0.0:5678", "cp2.example:5678"),
            ("[fd00::2]:5683", "[::]:5678", "[fd00::2]:5678"),
            ("10.0.0.2:5684", "10.1.0.2:5678", "10.1.0.2:5678"),
        ] {
            assert_eq!(find_address(peer, listener.parse().unwrap()).as_deref(), Some(expected));
        }
    }
}
