//! The messages of a session, independent of protobuf.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::names::listener_of;
use crate::proxy_config::{ContentHash, ProxyValues, ResourceType, VersionedResource};

/// Number of a response within its stream. On the wire it is decimal text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Nonce(pub u64);

impl Nonce {
    /// The nonce with this text; `None` if it is not one of this control plane.
    pub fn parse(text: &str) -> Option<Self> {
        text.parse().ok().map(Self)
    }
}

impl fmt::Display for Nonce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A request of the proxy for one type (`DeltaDiscoveryRequest`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeltaRequest {
    /// The requested type.
    pub ty: ResourceType,
    /// Names that the proxy subscribes to; `*` means all.
    pub subscribe: Vec<Arc<str>>,
    /// Names that it unsubscribes from.
    pub unsubscribe: Vec<Arc<str>>,
    /// The versions that it has from an earlier stream; `None` for a version that this control plane did not make.
    /// Only used in the first request for a type.
    pub initial_versions: BTreeMap<Arc<str>, Option<ContentHash>>,
    /// The response that this request answers, if any.
    pub nonce: Option<Nonce>,
    /// The error message if the proxy rejects that response.
    pub error: Option<String>,
}

impl DeltaRequest {
    /// A request without names: the first one for all resources of a type.
    pub fn for_type(ty: ResourceType) -> Self {
        Self {
            ty,
            subscribe: Vec::new(),
            unsubscribe: Vec::new(),
            initial_versions: BTreeMap::new(),
            nonce: None,
            error: None,
        }
    }
}

/// A response for one type (`DeltaDiscoveryResponse`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeltaResponse {
    /// The type of the resources.
    pub ty: ResourceType,
    /// Its number. The proxy repeats it in its answer.
    pub nonce: Nonce,
    /// The revision of the configuration.
    pub revision: u64,
    /// New and changed resources, ordered by name. Listeners that take over the address of a removed one come first, then
    /// those with permissions.
    pub upserts: Vec<VersionedResource>,
    /// The values for their placeholders.
    pub values: Arc<ProxyValues>,
    /// Names of removed resources, ordered.
    pub removals: Vec<Arc<str>>,
}

/// The meaning of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// It only changes the subscription.
    Subscription,
    /// It accepts the unanswered response.
    Ack,
    /// It rejects the unanswered response.
    Nack,
    /// It answers a response that was already answered.
    Stale,
}

/// A range of revisions: later than `after`, up to `upto`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevisionRange {
    /// The revision before the first one.
    pub after: u64,
    /// The last revision.
    pub upto: u64,
}

impl RevisionRange {
    /// Whether the range contains the revision.
    pub fn contains(self, revision: u64) -> bool {
        self.after < revision && revision <= self.upto
    }
}

/// A version of a resource that the proxy rejected. It is sent again only after a change that could make the proxy
/// accept it. The entry stays until the proxy runs another wanted version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// Type of the resource.
    pub ty: ResourceType,
    /// Its name.
    pub name: Arc<str>,
    /// The refused version.
    pub version: ContentHash,
    /// The proxy's error message, cut to [`MESSAGE_LEN_MAX`] bytes.
    pub message: Arc<str>,
    /// The revisions that may have caused the rejection, oldest first: for each rejected version of the resource,
    /// those that were new to the proxy.
    pub spans: Arc<[RevisionRange]>,
}

impl Rejection {
    /// The name by which users know the resource: for a part of a listener, that of the listener.
    pub fn display_name(&self) -> &str {
        if matches!(self.ty, ResourceType::Cluster | ResourceType::Listener) {
            &self.name
        } else {
            listener_of(&self.name)
        }
    }

    /// Whether it is a listener whose address the machine of the proxy refuses. Envoy says so only in its message.
    pub fn is_about_address(&self) -> bool {
        let reason = self.message.split_once(&*self.name).map(|(_, reason)| reason);
        self.ty == ResourceType::Listener && reason.is_some_and(|reason| reason.starts_with(": cannot bind"))
    }

    /// Whether the revision may have caused the rejection.
    pub fn covers(&self, revision: u64) -> bool {
        self.spans.iter().any(|span| span.contains(revision))
    }
}

/// Maximum number of separate ranges. Above it the oldest are merged.
const SPANS_LEN_MAX: usize = 8;

/// Adds the range of one more rejection.
pub(super) fn and_then(former: &[RevisionRange], latest: RevisionRange) -> Arc<[RevisionRange]> {
    let mut spans: Vec<RevisionRange> = former.iter().copied().filter(|span| *span != latest).collect();
    if spans.len() == SPANS_LEN_MAX {
        let oldest = spans.remove(0);
        spans[0].after = oldest.after;
    }
    spans.push(latest);
    spans.into()
}

/// Maximum length of a stored error message, in bytes: Envoy appends the rejected resource as text.
pub const MESSAGE_LEN_MAX: usize = 1024;

/// Why the stream must be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CloseReason {
    /// The proxy subscribes to more names of a type than any mesh has.
    #[error("too many resource names are subscribed")]
    TooManyNames,
}

/// The reason in `message`, at most [`MESSAGE_LEN_MAX`] bytes.
pub(super) fn shorten(message: &str) -> Arc<str> {
    // For a field outside its range, Envoy prints the whole resource first.
    let message = message.rfind("Proto constraint validation failed (").map_or(message, |reason| &message[reason..]);
    let mut end = message.len().min(MESSAGE_LEN_MAX);
    while !message.is_char_boundary(end) {
        end -= 1;
    }
    message[..end].into()
}
