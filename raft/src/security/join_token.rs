//! The join token, with which a new replica joins the group. The token consists of the group's CA certificate and a
//! secret.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;

use crate::security::ca::CaCertificate;
use crate::security::tls::ClientTls;

const TOKEN_PREFIX: &str = "kuma-join";

/// The parts of a join token that the new replica needs.
#[derive(Clone)]
pub(crate) struct JoinToken {
    pub(super) authority: CaCertificate,
    pub(crate) secret: Vec<u8>,
}

/// Formats a join token as `kuma-join.<CA certificate>.<secret>`. Anyone who has the token can become a replica.
pub(super) fn join_token(authority: &CaCertificate, secret: &[u8]) -> String {
    format!("{TOKEN_PREFIX}.{}.{}", authority.to_token(), BASE64.encode(secret))
}

impl JoinToken {
    /// Parses a join token.
    pub(crate) fn parse(token: &str) -> Option<Self> {
        let mut parts = token.trim().split('.');
        let prefix = parts.next()?;
        let authority = parts.next()?;
        let secret = parts.next()?;
        if prefix != TOKEN_PREFIX || parts.next().is_some() {
            return None;
        }
        Some(Self { authority: CaCertificate::from_token(authority)?, secret: BASE64.decode(secret).ok()? })
    }

    /// Returns the TLS configuration for a new replica's join request. Only the CA in the token is trusted.
    pub(crate) fn client_tls(&self) -> ClientTls {
        ClientTls::trusting(&[&self.authority])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_tokens_are_rejected() {
        for text in
            ["", "kuma-join", "kuma-join.x", "other.YQ.YQ", "kuma-join.YQ.YQ.YQ", "kuma-join.YQ.YQ", "kuma-join.*.YQ"]
        {
            assert!(JoinToken::parse(text).is_none(), "{text:?}");
        }
    }
}
