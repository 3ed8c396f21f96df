//! The part of `/check` about callers without mTLS at permissive ports.

use std::collections::BTreeSet;
use std::time::Duration;

use analysis::observed::describe_plaintext_callers;
use api_types::checks::Finding;
use model::FaultReason;
use model::labels::Site;
use model::registry::{MESH_IDENTITY, MESH_TLS};
use rbac::MeshFilter;
use serde::{Deserialize, Serialize};
use status::{Question, read_traffic_clock};
use store::State;

use super::callers::CallerReviewer;

/// Asks a zone for the callers that strict mTLS would refuse in these meshes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PlaintextCallersQuestion {
    meshes: BTreeSet<String>,
}

/// A port with callers without mTLS.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PlaintextPort {
    mesh: String,
    message: String,
}

impl Question for PlaintextCallersQuestion {
    type Answer = Vec<PlaintextPort>;
    const NAME: &'static str = "plaintextCallers";
    const TIMEOUT: Duration = Duration::from_secs(5);
}

impl CallerReviewer {
    /// A finding for each permissive port with recent callers without mTLS, in this zone or in all. Zones and replicas that do not
    /// answer are left to the other checks.
    pub(crate) async fn check_plaintext_callers(&self, state: &State, meshes: &MeshFilter) -> Vec<Finding> {
        // Only a MeshTLS makes a port permissive, and a global control plane has copies of those of its zones.
        let with_policy = state.list_kind(MESH_TLS).map(|policy| &*policy.key.mesh);
        let meshes = BTreeSet::from_iter(with_policy.filter(|mesh| meshes.contains(mesh)).map(str::to_owned));
        if meshes.is_empty() {
            return Vec::new();
        }
        let question = PlaintextCallersQuestion { meshes };
        let mut answers = self.peers.ask_zones(self.peers.zone_names(state), &question).await.answers;
        answers.insert(String::new(), self.list_plaintext_ports(question).await);
        let findings = answers.into_iter().flat_map(|(zone, ports)| {
            ports.into_iter().map(move |PlaintextPort { mesh, message }| {
                // Findings about the same resource would be merged into one, so these name none.
                let message = format!("in mesh {mesh}, {message}");
                Finding::new(FaultReason::PlaintextCallers.into(), message).in_zone(&zone).in_mesh(&mesh)
            })
        });
        findings.collect()
    }

    /// Empty except in Universal zones. On Kubernetes, ports are permissive for good, for probes, load balancers and webhooks.
    pub(crate) async fn list_plaintext_ports(&self, question: PlaintextCallersQuestion) -> Vec<PlaintextPort> {
        let mut ports = Vec::new();
        if !matches!(self.site, Site::Zone { kubernetes: false, .. }) {
            return ports;
        }
        let state = self.store.snapshot();
        for mesh in question.meshes.iter().filter(|mesh| state.in_mesh(MESH_IDENTITY, mesh).next().is_some()) {
            let examined = self.examine_callers(mesh.clone(), |_, view, history| {
                describe_plaintext_callers(view, history, read_traffic_clock())
            });
            let (messages, _) = examined.await;
            ports.extend(messages.into_iter().map(|message| PlaintextPort { mesh: mesh.clone(), message }));
        }
        ports
    }
}
