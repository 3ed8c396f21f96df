//! The errors of single sign-on as responses. A problem of the provider is a 503, so that clients keep their tokens.

use oidc::{OidcTokenError, SignInError};

use super::errors::Problem;

impl From<OidcTokenError> for Problem {
    fn from(error: OidcTokenError) -> Self {
        SignInError::from(error).into()
    }
}

impl From<SignInError> for Problem {
    fn from(error: SignInError) -> Self {
        match error {
            SignInError::Provider(_) | SignInError::Token(OidcTokenError::Provider(_)) => {
                Self::unavailable(error.to_string())
            }
            _ => Self { detail: model::shortened(error.to_string()), ..Self::unauthenticated() },
        }
    }
}
