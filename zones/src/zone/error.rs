//! The errors of a zone's connection to the global control plane, for both protocols.

use failover::ConnectFailure;
use tonic::{Code, Status};

use super::dial::DialError;
use crate::link::{InboxError, PositionError};

/// Why a connection to the global control plane failed or ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum LinkError {
    /// The global control plane was not reached.
    #[error(transparent)]
    Dial(#[from] DialError),
    /// The zone token cannot be read.
    #[error("multizone.zone.kds.auth: {0}")]
    Token(String),
    /// The global control plane rejected the call, or does not speak this protocol.
    #[error("the global control plane refused the connection: {}", .0.message())]
    Refused(Status),
    /// The server speaks neither the link nor KDS.
    #[error(
        "there is no service for zones: multizone.zone.globalAddress must have the port for zones \
         (multizone.global.kds.grpcPort) of a global control plane from Kuma 2.6 on"
    )]
    NotForZones,
    /// An established connection has ended.
    #[error("{0}")]
    Ended(String),
    /// The received changes could not be stored.
    #[error(transparent)]
    Inbox(InboxError),
    /// The identifier of the zone's store could not be created.
    #[error("could not write the identifier of the store: {0}")]
    StoreId(#[from] PositionError),
}

impl From<InboxError> for LinkError {
    fn from(error: InboxError) -> Self {
        if matches!(error, InboxError::SenderAccepted) { Self::Ended(error.to_string()) } else { Self::Inbox(error) }
    }
}

impl LinkError {
    /// Describes the error for anonymous API clients, without revealing addresses, paths or resource names.
    pub(super) fn public_cause(&self) -> String {
        match self {
            Self::Dial(DialError::Connect(all)) => match all.cause() {
                ConnectFailure::WrongName(_) => "its certificate is for other names".to_owned(),
                cause => cause.to_string(),
            },
            Self::Refused(_) | Self::NotForZones | Self::Dial(DialError::ExpectsTls) => self.to_string(),
            Self::Ended(_) | Self::Dial(DialError::Http2(_)) => "the connection was lost".to_owned(),
            Self::Dial(_) => "its address or CA file is unusable".to_owned(),
            Self::Token(_) => "the zone token is unusable".to_owned(),
            Self::Inbox(_) | Self::StoreId(_) => "the zone cannot store what it receives".to_owned(),
        }
    }

    /// Whether the server does not implement the protocol. Kuma's control planes do not implement the link.
    pub(super) fn is_unknown_protocol(&self) -> bool {
        matches!(self, Self::Refused(status) if status.code() == Code::Unimplemented)
    }
}
