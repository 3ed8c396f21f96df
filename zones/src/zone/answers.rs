//! What a zone answers to questions of the global control plane.

use futures::future::BoxFuture;
use store::Revision;
pub use wire::zone_link::ConfigQuestion;
use wire::zone_link::admin_question;

/// A page of the admin API of an Envoy.
pub type AdminPage = admin_question::Page;

/// What a zone tells of itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ZoneFacts {
    /// Replicas of its control plane.
    pub replicas: u32,
    /// Proxies that are connected to them.
    pub proxies: u32,
}

/// The part of a zone's control plane that knows its proxies.
pub trait ZoneAnswers: Send + Sync + 'static {
    /// Asks the Envoy of a Dataplane.
    fn admin(&self, mesh: &str, dataplane: &str, page: AdminPage) -> BoxFuture<'static, Result<Vec<u8>, String>>;

    /// The configuration that a proxy should run, as JSON.
    fn config(&self, question: ConfigQuestion) -> BoxFuture<'static, Result<Vec<u8>, String>>;

    /// Answers a question that the REST API has encoded as JSON.
    fn query(&self, query: String) -> BoxFuture<'static, Result<Vec<u8>, String>>;

    /// What could not be applied to the proxies of the zone, and what their Envoys rejected, as JSON.
    fn faults(&self) -> BoxFuture<'static, Result<Vec<u8>, String>>;

    /// Which proxies of the zone run a revision of the zone's own store, as JSON; without a revision, the newest.
    /// The answer comes when all of them do, or after `wait_ms`.
    fn propagation(&self, revision: Option<Revision>, wait_ms: u64) -> BoxFuture<'static, Result<Vec<u8>, String>>;

    /// Ends when all proxies of the zone run everything that its store holds now, or one of them has refused
    /// something.
    fn settled(&self) -> BoxFuture<'static, ()>;

    /// Replicas and proxies of the zone.
    fn facts(&self) -> ZoneFacts;
}
