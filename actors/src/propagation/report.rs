//! Reports which proxies run a revision.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::{Fault, Timestamp};
use store::Revision;

use super::RejectedResource;
use crate::proxy_id::ProxyId;

/// A proxy that is connected to this process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectedProxy {
    pub id: ProxyId,
    /// The newest revision for which the proxy has answered every xDS response with an ACK or NACK. Only revisions that affect
    /// the proxy count. `None` until the proxy has answered its initial configuration.
    pub answered: Option<Revision>,
    /// Resources that the proxy rejected, with its error messages and the causes.
    pub rejections: Arc<[RejectedResource]>,
    /// When the proxy first rejected each resource on this connection, by resource name.
    pub rejected_at: BTreeMap<Arc<str>, Timestamp>,
    /// Policies and other resources that could not be applied to the proxy. The rest of the proxy's configuration is in effect.
    pub unapplied: Arc<[Fault]>,
}

/// The propagation of a revision to the proxies connected to this process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Propagation {
    /// Whether every mesh has processed the revision. Until then the counts are not final.
    pub folded: bool,
    /// Number of connected proxies that the revision affects.
    pub concerned: usize,
    /// Number of affected proxies that run the revision.
    pub acked: usize,
    /// The names of the proxies that run the revision. Empty if the report is about the newest configuration instead of one
    /// specific revision.
    pub acked_by: Vec<AcknowledgedProxies>,
    /// The affected proxies that have not answered yet.
    pub pending: Vec<PendingProxy>,
    /// The affected proxies that rejected something in the revision.
    pub rejected: Vec<RejectingProxy>,
}

/// The proxies of one mesh that run a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcknowledgedProxies {
    pub mesh: Arc<str>,
    /// The proxies whose configuration was changed by the revision.
    pub altered: Vec<Arc<str>>,
    /// The proxies for which it is unknown whether the revision changed their configuration. Either the proxy connected after
    /// the revision, or the revision is too old to tell.
    pub undetermined: Vec<Arc<str>>,
}

/// A proxy that has not answered yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingProxy {
    pub mesh: Arc<str>,
    pub name: Arc<str>,
    /// How long the answer has been pending.
    pub age: Duration,
}

/// A proxy that rejected resources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectingProxy {
    pub mesh: Arc<str>,
    pub name: Arc<str>,
    pub rejections: Vec<RejectedResource>,
}

/// Which revisions to report on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RevisionQuery<'a> {
    /// These revisions, in ascending order.
    Exactly(&'a [Revision]),
    /// All revisions up to this one.
    UpTo(Revision),
}

impl RevisionQuery<'_> {
    /// The revision that every mesh must have processed before the report is final.
    pub(crate) fn revision(self) -> Revision {
        match self {
            Self::Exactly(revisions) => revisions.last().copied().unwrap_or(Revision(0)),
            Self::UpTo(revision) => revision,
        }
    }
}
