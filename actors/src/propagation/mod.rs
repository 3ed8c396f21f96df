//! Tracks how each store revision reaches the proxies: which proxies the revision affects, which of them have accepted it, and
//! which have rejected it.
//!
//! [`Subscribers`] tracks this state for one mesh. Each affected proxy is in one of three states: it has not answered yet, it
//! runs the revision, or it rejects a resource from the revision. A revision also affects proxies that connect later, because
//! their initial configuration includes the revision. A revision does not affect a proxy whose configuration turns out to be
//! unchanged.

pub(crate) mod commit_latency;
mod rejected_resource;
mod report;
mod revision_history;
mod subscribers;
#[cfg(test)]
mod tests;
mod unaltered;

pub use rejected_resource::RejectedResource;
pub(crate) use report::RevisionQuery;
pub use report::{AcknowledgedProxies, ConnectedProxy, PendingProxy, Propagation, RejectingProxy};
pub(crate) use revision_history::RevisionEffect;
pub(crate) use subscribers::{ADDITION_INTERVAL, Subscribers, ViewChanges};
