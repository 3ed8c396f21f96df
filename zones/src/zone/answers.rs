//! The interface through which the rest of a zone's control plane answers questions of the global control plane.

use futures::future::BoxFuture;
pub use wire::zone_link::request::Question as LinkQuestion;

/// The numbers that a zone reports about itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ZoneFacts {
    /// The number of replicas of the zone's control plane.
    pub replicas: u32,
    /// The number of proxies that are connected to these replicas.
    pub proxies: u32,
}

/// An error of the implementation of [`ZoneAnswers`]. The global control plane receives only its message.
pub type ZoneAnswerError = Box<dyn std::error::Error + Send + Sync>;

/// The part of a zone's control plane that knows its proxies.
pub trait ZoneAnswers: Send + Sync + 'static {
    /// Answers a question, as described in `zone_link.proto`. In a question about propagation, the caller has already translated
    /// the revision of the global control plane into the corresponding revision of the zone's store.
    fn answer(&self, question: LinkQuestion) -> BoxFuture<'static, Result<Vec<u8>, ZoneAnswerError>>;

    /// Completes when all proxies of the zone run the current state of the zone's store, or when a proxy has rejected its
    /// configuration.
    fn settled(&self) -> BoxFuture<'static, ()>;

    /// Counts the replicas and the proxies of the zone.
    fn facts(&self) -> ZoneFacts;
}
