//! The error of all reports.

use store::Revision;

/// Why there is no report.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StatusError {
    /// The process has neither proxies nor zones, as in tests that serve the API from a store.
    #[error("this control plane serves no proxies")]
    NoProxies,
    /// Zones were asked for, but this is not a global control plane.
    #[error("only a global control plane has zones")]
    NoZones,
    /// The awaited revision did not arrive in time.
    #[error("revision {revision} is not known here, the newest is {newest}")]
    UnknownRevision { revision: Revision, newest: Revision },
    /// Nothing shows that the awaited revision is in the history of this store.
    #[error(
        "revision {0} was lost in a restore, or is too old: check that the resource has your change, \
         and wait for it with 'kumactl wait TYPE NAME'"
    )]
    LostRevision(Revision),
}
