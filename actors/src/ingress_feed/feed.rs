//! The control plane's side of the replication: sends log entries to one ingress replica, and reads the replica's reports.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use model::FaultReason;
use store::Atomicity;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;
use xds::view::as_replicated;
use xds::{MeshView, ProxyConfig, ProxyInputs};

use super::entry::{IdentityRecord, LogEntry, ReplicatedKey, ReplicatedResource, WireEntry, fingerprint};
use super::report::ProgressReport;
use crate::context::SharedContext;
use crate::propagation::RejectedResource;
use crate::transport::{Outgoing, OutgoingSender, encode_message};

/// Number of recent entries whose revisions are remembered. An older entry is assumed to have the revision of the stream's
/// first entry.
const REVISIONS_KEPT: usize = 1024;

/// A view to send, and its log entry. The entry's changed resources are filled in when the entry is sent.
type Offer = Option<(Arc<MeshView>, LogEntry)>;

/// Feeds one ingress replica. A slow replica gets fewer and larger entries, and never blocks the actor.
pub(crate) struct ReplicaFeed {
    ingress: Arc<str>,
    offers: watch::Sender<Offer>,
    /// Index of the last entry.
    index: u64,
    first_revision: u64,
    /// Revisions of the last entries, and when they were offered; newest first.
    revisions: VecDeque<(u64, Instant)>,
    report: ProgressReport,
    /// The rejections in the last report. `None` once the dataplane actor has taken them.
    pub(crate) rejections: Option<Arc<[RejectedResource]>>,
}

impl ReplicaFeed {
    /// The gRPC error to return to ingress replicas if this control plane does not support them.
    pub(crate) fn refusal(shared: &SharedContext) -> Option<Status> {
        let why = "this zone stores its resources in Kubernetes, and has no Raft group to replicate";
        (shared.store.atomicity() == Atomicity::Resource).then(|| Status::unimplemented(why))
    }

    pub(crate) fn start(shared: &SharedContext, ingress: Arc<str>, out: OutgoingSender) -> Self {
        let (offers, offered) = watch::channel(None);
        shared.spawn(send_entries(Arc::clone(&ingress), offered, out));
        let (revisions, report) = Default::default();
        Self { ingress, offers, index: 0, first_revision: 0, revisions, report, rejections: None }
    }

    /// Queues a view for sending to the replica. `config` is the configuration that the replica must generate from the view.
    pub(crate) fn offer(
        &mut self,
        view: &Arc<MeshView>,
        revision: u64,
        inputs: &ProxyInputs,
        config: Option<&ProxyConfig>,
    ) {
        if self.index == 0 {
            // The first view may be older than the proxy's registration, and then lacks the proxy's Dataplane. Such a view must
            // not replace the replica's existing state.
            if config.is_none() {
                return;
            }
            self.first_revision = revision;
        }
        self.index += 1;
        self.revisions.push_front((revision, Instant::now()));
        self.revisions.truncate(REVISIONS_KEPT);
        let entry = LogEntry {
            index: self.index,
            revision,
            mesh: Arc::clone(view.mesh()),
            settings: Arc::clone(view.settings()),
            identity: inputs.identity.as_ref().map(|identity| IdentityRecord {
                mesh_identity: identity.mesh_identity.to_string(),
                spiffe_id: identity.spiffe_id.clone(),
                source: identity.source.clone(),
            }),
            admin: inputs.admin.clone(),
            fingerprint: config.map(fingerprint),
            put: Vec::new(),
            deleted: Vec::new(),
        };
        self.offers.send_replace(Some((Arc::clone(view), entry)));
    }

    pub(crate) fn offered_revision(&self) -> Option<u64> {
        self.revisions.front().map(|(revision, _)| *revision)
    }

    /// Reads a report.
    ///
    /// # Errors
    /// The report is malformed, or answers an entry that was not sent.
    pub(crate) fn receive(&mut self, json: &[u8]) -> Result<&ProgressReport, Status> {
        let report = serde_json::from_slice::<ProgressReport>(json).ok().filter(|report| report.answered <= self.index);
        self.report = report.ok_or_else(|| Status::invalid_argument("the report of the replica is not valid"))?;
        let view = self.offers.borrow().as_ref().map(|(view, _)| Arc::clone(view));
        self.rejections = view.map(|view| self.report.rejected(&view, &self.ingress, |index| self.revision_of(index)));
        Ok(&self.report)
    }

    /// The newest revision for which Envoy has answered every xDS response with an ACK or NACK.
    pub(crate) fn answered(&self) -> Option<u64> {
        Some(self.revision_of(self.report.answered)).filter(|revision| *revision > 0)
    }

    /// Whether Envoy has accepted its listeners.
    pub(crate) fn is_listening(&self) -> bool {
        self.report.is_listening
    }

    /// When the oldest entry was offered that Envoy has not answered; `None` if the replica is up to date.
    pub(crate) fn behind_since(&self) -> Option<Instant> {
        let unanswered = usize::try_from(self.index - self.report.answered).unwrap_or(usize::MAX);
        self.revisions.iter().take(unanswered).next_back().map(|(_, offered_at)| *offered_at)
    }

    /// A problem of the replica that the operator must know about. Another release is expected to generate another
    /// configuration, so that an upgrade causes only a warning.
    pub(crate) fn problem(&self, has_same_release: bool) -> Option<(FaultReason, &'static str)> {
        const UNSAVED: &str = "its replica cannot write to the work directory of kuma-dp, and would restart with an outdated \
                               configuration: see the log of kuma-dp";
        const DIFFERS: &str = "its replica generates another configuration than the control plane: install the same release of \
                               kuma-cp and kuma-dp on the ingress, or join it with --no-replica";
        const OTHER_RELEASE: &str = "its replica has another release than the control plane, and generates the configuration of \
                                     that release: install the release of the zone on the ingress";
        match self.report {
            ProgressReport { is_unsaved: true, .. } => Some((FaultReason::ReplicaDegraded, UNSAVED)),
            ProgressReport { differs: true, .. } if has_same_release => Some((FaultReason::ReplicaDegraded, DIFFERS)),
            ProgressReport { differs: true, .. } => Some((FaultReason::IngressReleaseDiffers, OTHER_RELEASE)),
            ProgressReport { .. } => None,
        }
    }

    fn revision_of(&self, index: u64) -> u64 {
        let age = usize::try_from(self.index.saturating_sub(index)).unwrap_or(usize::MAX);
        if index == 0 { 0 } else { self.revisions.get(age).map_or(self.first_revision, |(revision, _)| *revision) }
    }
}

async fn send_entries(ingress: Arc<str>, mut offers: watch::Receiver<Offer>, out: OutgoingSender) {
    let mut previous: Option<Arc<MeshView>> = None;
    while offers.changed().await.is_ok() {
        let Ok(permit) = out.reserve().await else { return };
        let Some((view, entry)) = offers.borrow_and_update().clone() else { continue };
        let message = encode(entry, &ingress, previous.as_deref(), &view);
        permit.send(Box::new(message.map_or_else(Outgoing::End, |bytes| Outgoing::Encoded(bytes.into()))));
        previous = Some(view);
    }
}

/// Encodes `entry` as a gRPC message, with the resources that differ between `previous` and `view`.
fn encode(mut entry: LogEntry, ingress: &str, previous: Option<&MeshView>, view: &MeshView) -> Result<Vec<u8>, Status> {
    if view.dataplane(ingress).is_some_and(|own| !own.may_have_replica()) {
        return Err(Status::unimplemented(
            "only a zone ingress can have a replica: its Dataplane must have listeners of type ZoneIngress, and no others, \
             no inbound, no outbound and no transparentProxying",
        ));
    }
    let [mut sent, current] = match previous {
        Some(previous) => view.replicated_since(previous, ingress),
        None => [BTreeMap::new(), view.replicated_to(ingress)],
    };
    for (key, resource) in current {
        if !sent.remove(key).is_some_and(|sent| Arc::ptr_eq(sent, resource)) {
            match as_replicated(resource) {
                Some(resource) => entry.put.push(ReplicatedResource::from_resource(&resource)),
                None => entry.deleted.push(ReplicatedKey::from_key(key)),
            }
        }
    }
    entry.deleted.extend(sent.into_keys().map(ReplicatedKey::from_key));
    let failed = |error| Status::internal(format!("could not encode an entry: {error}"));
    Ok(encode_message(&WireEntry { json: serde_json::to_vec(&entry).map_err(failed)? }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_configuration_is_only_a_warning_if_the_release_differs() {
        let (offers, _) = watch::channel(None);
        let (revisions, report) = Default::default();
        let mut feed = ReplicaFeed {
            ingress: "in".into(),
            offers,
            index: 0,
            first_revision: 0,
            revisions,
            report,
            rejections: None,
        };
        for (report, has_same_release, expected) in [
            ("{}", false, None),
            (r#"{"differs": true}"#, true, Some(FaultReason::ReplicaDegraded)),
            (r#"{"differs": true}"#, false, Some(FaultReason::IngressReleaseDiffers)),
            (r#"{"differs": true, "is_unsaved": true}"#, false, Some(FaultReason::ReplicaDegraded)),
        ] {
            feed.receive(report.as_bytes()).unwrap();
            assert_eq!(feed.problem(has_same_release).map(|(reason, _)| reason), expected, "{report}");
        }
    }
}
