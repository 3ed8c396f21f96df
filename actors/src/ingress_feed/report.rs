//! The report in which an ingress replica passes its Envoy's ACKs and NACKs to the control plane. Reports are the only messages
//! that a replica can send.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use xds::session::{Rejection, RevisionRange};
use xds::{ContentHash, MeshView, ResourceType};

use super::entry::ReplicatedKey;
use crate::insights::ExchangeLog;
use crate::propagation::RejectedResource;
use crate::transport::WireNode;

/// Maximum number of rejected resources in a report, to keep the report small. Further rejections appear only in the replica's
/// log output.
const REJECTIONS_MAX: usize = 256;

/// The xDS stream between an ingress replica and its local Envoy. `progress` is closed when the stream ends.
#[derive(Clone)]
pub(crate) struct EnvoyStream {
    pub(crate) node: Option<WireNode>,
    pub(crate) progress: watch::Receiver<ProgressReport>,
}

/// Announces the newest stream of the local Envoy.
pub(crate) type EnvoyStreams = watch::Sender<Option<EnvoyStream>>;

/// The state of the replica's Envoy. Progress is expressed as indexes of log entries; index 0 stands for any entry from before
/// the current replication stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ProgressReport {
    /// The index of the last entry for which Envoy has answered every xDS response with an ACK or NACK.
    pub(crate) answered: u64,
    pub(crate) log: ExchangeLog,
    /// Whether Envoy has accepted its listeners and secrets.
    pub(crate) is_listening: bool,
    /// Whether the fingerprint of the configuration differs from the one that the control plane expects.
    pub(crate) differs: bool,
    /// Whether the last entry could not be written to disk.
    pub(crate) is_unsaved: bool,
    rejections: Vec<ReportedRejection>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ReportedRejection {
    type_url: String,
    name: String,
    version: u64,
    message: String,
    /// See [`Rejection::spans`].
    spans: Vec<[u64; 2]>,
    causes: Vec<ReplicatedKey>,
}

impl ProgressReport {
    pub(crate) fn set_rejections(&mut self, rejected: &[RejectedResource]) {
        let reported = |RejectedResource { rejection, causes }: &RejectedResource| ReportedRejection {
            type_url: rejection.ty.type_url().to_owned(),
            name: rejection.name.to_string(),
            version: rejection.version.0,
            message: rejection.message.to_string(),
            spans: rejection.spans.iter().map(|span| [span.after, span.upto]).collect(),
            causes: causes.iter().map(ReplicatedKey::from_key).collect(),
        };
        self.rejections = rejected.iter().take(REJECTIONS_MAX).map(reported).collect();
    }

    /// Converts the positions in this report into entry indexes. A position counts all entries that the replica process has
    /// applied, whereas an index counts only within the current replication stream. `start` is the position at which that
    /// stream began.
    pub(crate) fn since(mut self, start: u64) -> Self {
        let spans = self.rejections.iter_mut().flat_map(|rejection| &mut rejection.spans).flatten();
        spans.chain([&mut self.answered]).for_each(|position| *position = position.saturating_sub(start));
        self
    }

    /// The reported rejections, with entry indexes converted into the control plane's revisions. A reported cause is dropped
    /// unless it is a resource that is replicated to this ingress.
    pub(super) fn rejected(
        &self,
        view: &MeshView,
        ingress: &str,
        revision: impl Fn(u64) -> u64,
    ) -> Arc<[RejectedResource]> {
        let sent = std::cell::LazyCell::new(|| view.replicated_to(ingress));
        let span = |[after, upto]: &[u64; 2]| RevisionRange { after: revision(*after), upto: revision((*upto).max(1)) };
        let rejected = |reported: &ReportedRejection| {
            let rejection = Rejection {
                ty: ResourceType::from_type_url(&reported.type_url)?,
                name: model::shortened(reported.name.clone()).into(),
                version: ContentHash(reported.version),
                message: model::shortened(reported.message.clone()).into(),
                spans: reported.spans.iter().map(span).collect(),
            };
            let causes = reported.causes.iter().filter_map(|cause| cause.key(view.mesh()).ok());
            Some(RejectedResource { rejection, causes: causes.filter(|key| sent.contains_key(key)).collect() })
        };
        self.rejections.iter().take(REJECTIONS_MAX).filter_map(rejected).collect()
    }
}
