//! Whether the control plane is ready, for `/ready` and for systemd.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use logging::SystemdState;
use raft::{RaftStore, ReplicaProblem};
use store::Store;

use crate::server::quorum::is_available;

/// Parts register themselves and report when they serve. The control plane is ready when all parts serve, and its
/// replica is healthy.
#[derive(Debug, Default)]
pub(crate) struct Readiness {
    parts: Vec<(&'static str, Arc<AtomicBool>)>,
    replica: Option<RaftStore>,
}

/// Reports the state of one part.
#[derive(Clone, Debug)]
pub(crate) struct Part(Arc<AtomicBool>);

impl Part {
    pub(crate) fn set(&self, serves: bool) {
        self.0.store(serves, Ordering::Relaxed);
    }
}

impl Readiness {
    pub(crate) fn new(replica: Option<RaftStore>) -> Self {
        Self { parts: Vec::new(), replica }
    }

    /// Why clients should use another replica. A full disk is no reason: the state is current for as long as the replica runs.
    pub(crate) fn replica_problem(&self) -> Option<ReplicaProblem> {
        self.replica.as_ref()?.problem().filter(|problem| *problem != ReplicaProblem::DiskFull)
    }

    /// Registers a part that does not serve yet.
    pub(crate) fn register(&mut self, name: &'static str) -> Part {
        let flag = Arc::new(AtomicBool::new(false));
        self.parts.push((name, Arc::clone(&flag)));
        Part(flag)
    }

    /// The parts that do not serve yet.
    pub(crate) fn missing(&self) -> Vec<&'static str> {
        self.parts.iter().filter(|(_, flag)| !flag.load(Ordering::Relaxed)).map(|(name, _)| *name).collect()
    }

    /// Keeps the status in systemd current, forever. For systemd, a replica is ready once it has started.
    pub(crate) async fn report_to_systemd(self: Arc<Self>, store: Arc<dyn Store>) {
        loop {
            let missing = self.missing();
            let (state, text) = if !missing.is_empty() {
                (SystemdState::Waiting, format!("Waiting for: {}", missing.join(", ")))
            } else if let Some(problem) = self.replica_problem() {
                (SystemdState::Ready, format!("Unhealthy: {problem}"))
            } else if is_available(&*store).await {
                (SystemdState::Ready, "Ready".to_owned())
            } else {
                (SystemdState::Ready, "Degraded: no quorum or no database, so writes fail".to_owned())
            };
            state.report(&text);
            tokio::time::sleep(state.check_interval()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ready_is_when_every_part_is() {
        let mut readiness = Readiness::default();
        let api = readiness.register("api");
        let proxies = readiness.register("proxies");
        api.set(true);
        assert_eq!(readiness.missing(), ["proxies"]);
        proxies.set(true);
        assert!(readiness.missing().is_empty());
        api.set(false);
        assert_eq!(readiness.missing(), ["api"]);
    }
}
