//! What a zone answers to questions of the global control plane.

use futures::future::BoxFuture;
pub use wire::zone_link::request::Question as LinkQuestion;

/// What a zone tells of itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ZoneFacts {
    /// Replicas of its control plane.
    pub replicas: u32,
    /// Proxies that are connected to them.
    pub proxies: u32,
}

/// An error of the implementation of [`ZoneAnswers`]. The global control plane receives only its message.
pub type ZoneAnswerError = Box<dyn std::error::Error + Send + Sync>;

/// The part of a zone's control plane that knows its proxies.
pub trait ZoneAnswers: Send + Sync + 'static {
    /// Answers a question, as `zone_link.proto` describes. The revision in a question about propagation has been replaced by
    /// that of the zone's own store.
    fn answer(&self, question: LinkQuestion) -> BoxFuture<'static, Result<Vec<u8>, ZoneAnswerError>>;

    /// Ends when all proxies of the zone run everything that its store holds now, or one of them has refused
    /// something.
    fn settled(&self) -> BoxFuture<'static, ()>;

    /// Replicas and proxies of the zone.
    fn facts(&self) -> ZoneFacts;
}
