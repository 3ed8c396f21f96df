//! Request bodies: who may send one, its maximum size, and its timeout.

use std::time::Duration;

use axum::body::{Body, Bytes};
use http::{HeaderMap, header};
use http_body_util::{BodyExt, Limited};
use identity::{AccessRules, Action, User};
use model::Kind;
use server::limits::Client;

use crate::response::errors::{Problem, Refusal};

/// Maximum size of a request without a resource, in bytes.
const FIELDS_BYTES_MAX: usize = 64 << 10;
/// Maximum size of a resource, in bytes. Kuma's clients never send more.
const RESOURCE_BYTES_MAX: usize = 16 << 20;
/// Maximum size of a backup for an online restore, in bytes.
const BACKUP_BYTES_MAX: usize = 512 << 20;

/// The body that a route accepts, and from whom. Permissions are checked before the body is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Takes {
    /// Nothing or a few fields, from everybody. The handler checks permissions.
    Fields,
    /// A resource of this kind, from users who may write it.
    Resource(Kind),
    /// A backup, from administrators.
    Backup,
}

impl Takes {
    /// The media type that a body must have.
    pub(crate) fn media_type(self) -> &'static str {
        match self {
            Self::Fields | Self::Resource(_) => "application/json",
            Self::Backup => "application/octet-stream",
        }
    }

    /// Checks that the user may send this body.
    pub(crate) fn check(self, rules: &AccessRules, user: &User) -> Result<(), Problem> {
        let action = match self {
            Self::Fields => return Ok(()),
            Self::Resource(kind) => Action::Write(kind),
            Self::Backup => Action::ManageReplicas,
        };
        rules.check(user, action).map_err(|denied| Problem::access_denied(denied.reason))
    }

    fn bytes_max(self) -> usize {
        match self {
            Self::Fields => FIELDS_BYTES_MAX,
            Self::Resource(_) => RESOURCE_BYTES_MAX,
            Self::Backup => BACKUP_BYTES_MAX,
        }
    }

    /// Reads the whole body, with limits on its size and time.
    pub(crate) async fn read(
        self,
        client: &Client,
        body: Body,
        read_timeout: Option<Duration>,
    ) -> Result<Bytes, Refusal> {
        let read = server::http::read_counted_body(client, body, self.bytes_max());
        // A backup may take longer than the timeout for other requests.
        let read = match read_timeout.filter(|_| self != Self::Backup) {
            Some(limit) => tokio::time::timeout(limit, read).await.map_err(|_| Refusal::TooSlow)?,
            None => read.await,
        };
        read.map_err(|_| Refusal::TooLarge)
    }
}

/// Reads a refused body and drops it. A client that still sends when the connection is closed would not see the
/// response.
pub(crate) async fn discard(headers: &HeaderMap, body: Body, read_timeout: Option<Duration>) {
    // Such a client waits for permission before it sends.
    if headers.contains_key(header::EXPECT) {
        return;
    }
    let mut body = Limited::new(body, RESOURCE_BYTES_MAX);
    let pass = async { while let Some(Ok(_)) = body.frame().await {} };
    match read_timeout {
        Some(limit) => drop(tokio::time::timeout(limit, pass).await),
        None => pass.await,
    }
}
