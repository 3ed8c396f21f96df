//! Request bodies: their media types, maximum sizes and timeouts.

use std::time::Duration;

use api_types::{BACKUP_BYTES_MAX, RESOURCE_BYTES_MAX};
use axum::body::{Body, Bytes};
use http::{HeaderMap, header};
use http_body_util::{BodyExt, Limited};
use server::limits::Client;

use crate::response::errors::Refusal;

/// Maximum size of a request without a resource, in bytes.
const FIELDS_BYTES_MAX: usize = 64 << 10;

/// The body that a route accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BodyKind {
    /// Nothing, or a few fields in JSON.
    Fields,
    /// One or more resources in JSON.
    Resource,
    /// A backup file.
    Backup,
}

impl BodyKind {
    /// The media type that a body must have.
    pub(crate) fn media_type(self) -> &'static str {
        match self {
            Self::Fields | Self::Resource => "application/json",
            Self::Backup => "application/octet-stream",
        }
    }

    fn bytes_max(self) -> usize {
        match self {
            Self::Fields => FIELDS_BYTES_MAX,
            Self::Resource => RESOURCE_BYTES_MAX,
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
        read.map_err(|_| Refusal::TooLarge { bytes_max: self.bytes_max() })
    }

    /// Reads a refused body and drops it. A client that still sends when the connection is closed would not see the
    /// response.
    pub(crate) async fn discard(self, headers: &HeaderMap, body: Body, read_timeout: Option<Duration>) {
        // Such a client waits for permission before it sends.
        if headers.contains_key(header::EXPECT) {
            return;
        }
        let mut body = Limited::new(body, self.bytes_max().min(RESOURCE_BYTES_MAX));
        let pass = async { while let Some(Ok(_)) = body.frame().await {} };
        match read_timeout {
            Some(limit) => drop(tokio::time::timeout(limit, pass).await),
            None => pass.await,
        }
    }
}
