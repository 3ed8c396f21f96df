//! Why a request to Vault failed.

use std::error::Error;

/// A failed request. Everybody may read its message: of a response, it has only the status and Vault's list of errors, without
/// credentials. A `path` is relative to `/v1/`, as in Vault's policies.
#[derive(Debug, thiserror::Error)]
pub enum VaultError {
    /// There was no response.
    #[error("Vault is unreachable ({0})")]
    Unreachable(String),
    /// Vault is sealed, or has no active node.
    #[error("Vault is unavailable ({0})")]
    Unavailable(String),
    #[error("the server answered with a redirect, which is not followed")]
    Redirect,
    /// The response does not have the format of Vault's API.
    #[error("the response to {path} (HTTP {status}) is not from Vault's API")]
    Malformed { path: String, status: u16 },
    #[error("Vault refused {path} (HTTP {status}: {reason})")]
    Refused { path: String, status: u16, reason: String },
}

impl VaultError {
    /// Keeps the innermost cause, such as "Connection refused".
    pub(crate) fn unreachable(error: impl Error + 'static) -> Self {
        let causes = std::iter::successors(Some(&error as &dyn Error), |error| (*error).source());
        Self::Unreachable(causes.last().map(ToString::to_string).unwrap_or_default())
    }
}
