//! Access to the admin API of the proxies in this zone.

use std::pin::Pin;
use std::sync::Arc;

use futures::future::BoxFuture;
use model::Timestamp;
use status::AdminRequest;

/// Why Envoy's admin API did not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EnvoyAdminError {
    #[error(
        "could not reach the admin API of the proxy: {0}. Check that kuma-dp runs, and that the control plane can connect to it"
    )]
    Unreachable(String),
    /// The zone of the proxy cannot be asked, or refuses. The text is shown to the client.
    #[error("{0}")]
    Zone(String),
}

/// The pending response to an [`AdminRequest`].
pub type AdminAnswer = Pin<Box<dyn Future<Output = Result<Vec<u8>, EnvoyAdminError>> + Send>>;

/// Access to Envoy's admin API in a zone.
pub trait EnvoyAdmin: Send + Sync + 'static {
    /// Sends a request to the proxy of a dataplane.
    fn ask(&self, dataplane: &Arc<model::Resource>, request: AdminRequest) -> AdminAnswer;

    /// The time on the machine of the proxy, in whole seconds; `None` if it does not answer.
    fn read_clock(&self, dataplane: &model::Resource) -> BoxFuture<'static, Option<Timestamp>>;
}
