//! The errors of join tokens and revocations as responses.

use join_server::issued::RevokedUserError;
use join_server::{JoinTokenError, RevokeError};

use crate::response::errors::Problem;

pub(crate) const JOIN_TOKEN_TITLE: &str = "Could not issue a join token";
pub(crate) const REVOKE_TITLE: &str = "Nothing was revoked";

impl From<JoinTokenError> for Problem {
    fn from(error: JoinTokenError) -> Self {
        match error {
            JoinTokenError::Invalid(violations) => Self::invalid(JOIN_TOKEN_TITLE, violations),
            JoinTokenError::Unusable(refusal) => Self::invalid_because(JOIN_TOKEN_TITLE, refusal.to_string()),
            JoinTokenError::Address(error) => Self::invalid_field("Invalid request", "addresses", error.to_string()),
        }
    }
}

impl From<RevokeError> for Problem {
    fn from(error: RevokeError) -> Self {
        match error {
            RevokeError::NoMesh => Self::invalid_field(REVOKE_TITLE, "mesh", error.to_string()),
            RevokeError::UnknownMachine { .. }
            | RevokeError::UnknownMesh(_)
            | RevokeError::UnknownZone(_)
            | RevokeError::UnknownJoinToken
            | RevokeError::UnknownTokenId => Self::not_found_because(REVOKE_TITLE, error.to_string()),
            RevokeError::NoZone
            | RevokeError::OtherZone(_)
            | RevokeError::NotAToken
            | RevokeError::UnknownMemberToken
            | RevokeError::NoTokenId
            | RevokeError::ForeignToken
            | RevokeError::ForeignList(_) => Self::invalid_because(REVOKE_TITLE, error.to_string()),
            RevokeError::Internal(cause) => Self::internal(REVOKE_TITLE, cause),
        }
    }
}

impl From<RevokedUserError> for Problem {
    fn from(error: RevokedUserError) -> Self {
        Self { detail: model::shortened(error.to_string()), ..Self::unauthenticated() }
    }
}
