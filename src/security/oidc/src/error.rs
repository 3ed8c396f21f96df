//! Why a provider, a token or a sign-in fails. The texts are shown to clients, and contain no secret.

use jiff::Timestamp;

/// A provider cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProviderError {
    /// It may work later without a change.
    #[error("the OpenID Connect provider is unreachable at {url}: {cause}")]
    Unreachable { url: String, cause: String },
    /// An operator must change the settings or the provider.
    #[error("the OpenID Connect provider at {url} cannot be used: {cause}")]
    Misconfigured { url: String, cause: String },
}

impl ProviderError {
    pub(crate) fn unreachable(url: &str, cause: impl ToString) -> Self {
        Self::Unreachable { url: url.to_owned(), cause: cause.to_string() }
    }

    pub(crate) fn misconfigured(url: &str, cause: impl ToString) -> Self {
        Self::Misconfigured { url: url.to_owned(), cause: cause.to_string() }
    }
}

/// A token is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OidcTokenError {
    #[error("the token is not a signed JSON Web Token with an issuer")]
    Malformed,
    #[error("the issuer {0:?} of the token is not trusted; it must equal an issuer in apiServer.authn.oidc")]
    Issuer(String),
    #[error("the token has the audience {found:?}, but needs one of {expected:?}")]
    Audience { found: Vec<String>, expected: Vec<String> },
    #[error("the algorithm {0:?} of the token is not accepted; have the provider sign with RS256 or ES256")]
    Algorithm(String),
    #[error("the provider does not publish the key of the token; sign in again, or request a new token")]
    UnknownKey,
    #[error("the signature of the token is invalid")]
    Signature,
    #[error("the token expired at {0}; sign in again, or request a new token")]
    Expired(Timestamp),
    #[error("the token is not valid before {0}; check the clocks of the provider and the control plane")]
    NotYetValid(Timestamp),
    #[error("the claim {0:?} of the token is missing or invalid; check the scopes and claims in apiServer.authn.oidc")]
    Claim(String),
    #[error("the claim {0:?} of the token does not have the value in requiredClaims")]
    RequiredClaim(String),
    #[error("the email address in the token is not verified; verify it at the provider")]
    UnverifiedEmail,
    #[error(
        "the provider has left the groups out of the token, as Entra ID does above 200 groups; have it list only the groups \
         that are assigned to the application, or use application roles with groupsClaim: roles"
    )]
    GroupOverage,
    /// The token may be valid.
    #[error("the key of the token is not known yet, and {0}")]
    Provider(#[from] ProviderError),
}

/// A step of a sign-in has failed.
#[derive(Debug, thiserror::Error)]
pub enum SignInError {
    #[error(transparent)]
    Provider(#[from] ProviderError),
    #[error(transparent)]
    Token(#[from] OidcTokenError),
    /// It has the provider's error code and description.
    #[error("the provider has refused the request: {0}")]
    Refused(String),
    #[error("the provider has sent no ID token; allow the scope openid for the client")]
    NoIdToken,
    #[error("the nonce of the ID token belongs to another sign-in; sign in again")]
    Nonce,
    #[error("codeVerifier is empty; send the one from the start of this sign-in")]
    NoVerifier,
}
