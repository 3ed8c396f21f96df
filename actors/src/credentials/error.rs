//! Why a stream is rejected, with Kuma's error messages.

use store::CommitError;
use tonic::Status;
use xds::bootstrap::MetadataError;

use crate::authentication::ReviewError;
use crate::proxy_id::{ProxyId, ProxyIdError};

/// Why a stream is rejected. Unless a variant says otherwise, the stream ends with gRPC status `Unknown` and the variant's
/// error message, as in Kuma.
#[derive(Debug, thiserror::Error)]
pub enum AdmissionError {
    /// The request has more than one token.
    #[error(
        "could not extract credential from DiscoveryRequest: request must have exactly 1 \"authorization\" header, got {0}"
    )]
    Credentials(usize),
    /// The node id is not a valid proxy id, and there is no inline Dataplane.
    #[error("request must have a valid Proxy ID: {0}")]
    Node(ProxyIdError),
    /// The node id is not a valid proxy id, and the proxy has sent an inline Dataplane.
    #[error("invalid node ID: {0}")]
    InvalidNode(ProxyIdError),
    /// The proxy is not a sidecar, gateway or zone proxy.
    #[error("unsupported proxy type \"{0}\"")]
    ProxyType(String),
    /// The Dataplane does not exist.
    #[error("resource \"{0}\" not found; create a Dataplane in Kuma CP first or pass it as an argument to kuma-dp")]
    NotFound(ProxyId),
    /// The token does not belong to this Dataplane.
    #[error("authentication failed: {0}")]
    Authentication(String),
    /// The Kubernetes API server was unavailable for the TokenReview. The gRPC status is `Unavailable`.
    #[error("{0}")]
    NotReviewed(String),
    /// The Dataplane has changed, and does not belong to the connected proxy any more.
    #[error("the Dataplane {0} has changed, and the credential of this stream is not valid for it: {1}")]
    Changed(ProxyId, String),
    /// Another proxy has written the Dataplane.
    #[error(
        "the Dataplane {0} was registered by another proxy: give each proxy its own name, and start this one with its \
         Dataplane, or store the Dataplane as a user first"
    )]
    OtherProxy(ProxyId),
    /// The inline Dataplane of the proxy was deleted.
    #[error("the Dataplane {0} was deleted: connect again to register it")]
    Deleted(ProxyId),
    /// The token of a health report neither names the reported Dataplane, nor is the token that registered that Dataplane.
    #[error(
        "the Dataplane {0} was not registered with this token: only that token, or one with its name, can report its health"
    )]
    OtherToken(ProxyId),
    /// A stop notice comes from a `kuma-dp` process other than the process that registered the Dataplane.
    #[error("another kuma-dp process has registered the Dataplane {0}, so it stays in service")]
    OtherAgent(ProxyId),
    /// A stop notice is not accepted, because a user wrote the Dataplane or another token registered it.
    #[error(
        "the Dataplane {0} was not registered with this token: only a proxy that has registered it can report that it stops"
    )]
    NotRegistered(ProxyId),
    /// A later request on the stream names a different proxy than the first request did.
    #[error(
        "stream was authenticated for ID {authenticated}. Received request is for node with ID {received}. \
         Node ID cannot be changed after stream is initialized"
    )]
    NodeChanged {
        authenticated: ProxyId,
        /// The node id of the request.
        received: String,
    },
    /// The Dataplane lacks a label that its MeshIdentity needs.
    #[error(
        "missing required label 'kuma.io/workload' - dataplane is selected by MeshIdentity '{identity}' \
         with path template '{template}'"
    )]
    NoWorkloadLabel { identity: String, template: String },
    /// The node has no metadata.
    #[error("metadata in xDS Node cannot be nil")]
    NoMetadata,
    /// The node metadata has an unexpected form. The status is `InvalidArgument`.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    /// The proxy is already connected.
    #[error("there is already an active stream from this node, try again later")]
    Duplicate,
    /// A standby stream does not come from the `kuma-dp run` process that last connected as this proxy.
    #[error("this kuma-dp is not the one that has last connected as {0}, so it cannot reload")]
    ForeignStandby(ProxyId),
    /// A standby stream sends a Dataplane that differs from the one that another process has registered.
    #[error("another process has registered a different Dataplane {0}, so a reload is not possible: restart the proxy")]
    ChangedStandby(ProxyId),
    /// The client closed the stream during admission.
    #[error("the stream was closed while it was waiting for admission")]
    Closed,
    /// The inline Dataplane could not be stored.
    #[error("could not register proxy passed in kuma-dp run: {0}")]
    Registration(#[from] RegistrationError),
}

/// Why an inline Dataplane is not stored.
#[derive(Debug, thiserror::Error)]
pub enum RegistrationError {
    /// The name or mesh of the Dataplane does not match the node id.
    #[error("proxyId {id} does not match proxy resource {resource}")]
    Mismatch {
        /// The node id.
        id: ProxyId,
        /// The id of the inline Dataplane.
        resource: ProxyId,
    },
    /// The token does not belong to the stored Dataplane of this name.
    #[error("you are trying to override existing proxy to which you don't have an access.")]
    Override,
    /// The proxy would change a Dataplane that a user has stored, but the proxy's token names no Dataplane.
    #[error(
        "a user has stored another Dataplane with this name: start the proxy without a Dataplane, use a token with its \
         name, or delete the stored one"
    )]
    OfUser,
    /// Every attempt conflicted with another write of the Dataplane.
    #[error("the Dataplane was changed by another write during each attempt to register it; the proxy will retry")]
    Contended,
    /// The Dataplane is not valid.
    #[error("{0}")]
    Invalid(String),
    /// The mesh of the Dataplane does not exist.
    #[error("the mesh {0:?} does not exist; check the name, or create the Mesh first")]
    NoMesh(String),
    /// The write would exceed the quota of the token.
    #[error(transparent)]
    Quota(store::QuotaExceeded),
    /// The store rejected the write.
    #[error(transparent)]
    Store(CommitError),
}

impl From<ReviewError> for AdmissionError {
    fn from(error: ReviewError) -> Self {
        match error {
            ReviewError::Refused(why) => Self::Authentication(why),
            ReviewError::Unavailable(why) => Self::NotReviewed(why),
        }
    }
}

impl From<AdmissionError> for Status {
    fn from(error: AdmissionError) -> Self {
        match &error {
            AdmissionError::Metadata(_) => Self::invalid_argument(error.to_string()),
            AdmissionError::Authentication(_) => Self::unknown(server::limits::short_reason(&error)),
            AdmissionError::Registration(RegistrationError::Store(cause)) if cause.is_outage() => {
                Self::unavailable(error.to_string())
            }
            AdmissionError::NotReviewed(_) => Self::unavailable(error.to_string()),
            _ => Self::unknown(error.to_string()),
        }
    }
}
