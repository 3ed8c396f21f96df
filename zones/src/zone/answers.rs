//! The interface for answering requests from the global control plane. The rest of the zone's control plane implements it.

use futures::future::BoxFuture;
pub use wire::zone_link::request::Question as LinkQuestion;

/// The replica and proxy counts that a zone reports to the global control plane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ZoneFacts {
    /// The number of replicas of the zone's control plane.
    pub replicas: u32,
    /// The number of proxies that are connected to these replicas.
    pub proxies: u32,
}

/// The error of the handler of a question. The global control plane receives only the error message.
pub type ZoneAnswerError = Box<dyn std::error::Error + Send + Sync>;

/// Why a received question is not answered. The texts are shown to the user who asked.
#[derive(Debug, thiserror::Error)]
pub enum DispatchError {
    /// No handler takes the question, because the sender has a newer release.
    #[error("this zone does not know the question: upgrade it")]
    UnknownQuestion,
    /// The handler has failed.
    #[error("{0}")]
    Failed(ZoneAnswerError),
}

/// Provides information about the zone's proxies and resources to the global control plane.
pub trait ZoneAnswers: Send + Sync + 'static {
    /// Answers a request from the global control plane, as described in `zone_link.proto`. A `Propagation` request asks which
    /// proxies run a given revision. The caller has already translated that revision from the global store to the zone's store.
    fn answer(&self, question: LinkQuestion) -> BoxFuture<'static, Result<Vec<u8>, DispatchError>>;

    /// Completes when all proxies of the zone have the configuration for the current state of the zone's store, or when a proxy
    /// has rejected its configuration.
    fn settled(&self) -> BoxFuture<'static, ()>;

    /// Counts the replicas and the proxies of the zone.
    fn facts(&self) -> ZoneFacts;
}
