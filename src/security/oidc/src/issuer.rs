//! One trusted issuer with one audience.

use jiff::Timestamp;

use crate::claims::{ClaimRules, OidcUser};
use crate::error::OidcTokenError;
use crate::jwt::Jwt;
use crate::key_cache::KeyCache;
use crate::key_set;

#[derive(Debug)]
pub(crate) struct Issuer {
    pub(crate) audience: String,
    pub(crate) rules: ClaimRules,
    pub(crate) cache: KeyCache,
}

impl Issuer {
    pub(crate) fn url(&self) -> &str {
        &self.cache.provider.issuer
    }

    /// The first issuer that has the `iss` and an `aud` of the token.
    pub(crate) fn select<'a>(
        issuers: impl Iterator<Item = &'a Self>,
        token: &Jwt<'_>,
    ) -> Result<&'a Self, OidcTokenError> {
        let named: Vec<_> = issuers.filter(|issuer| issuer.url() == token.issuer).collect();
        if named.is_empty() {
            return Err(OidcTokenError::Issuer(token.issuer.clone()));
        }
        let audiences = token.strings("aud").unwrap_or_default();
        named.iter().copied().find(|issuer| audiences.contains(&&*issuer.audience)).ok_or_else(|| {
            OidcTokenError::Audience {
                found: audiences.into_iter().map(str::to_owned).collect(),
                expected: named.iter().map(|issuer| issuer.audience.clone()).collect(),
            }
        })
    }

    pub(crate) fn lacks_key_for(&self, token: &Jwt<'_>) -> bool {
        !self.cache.published().is_ok_and(|published| key_set::has_key_for(&published.keys, token))
    }

    /// Checks the signature and the claims of a token for which [`Self::select`] has returned this issuer.
    pub(crate) fn verify(&self, token: &Jwt<'_>, now: Timestamp) -> Result<OidcUser, OidcTokenError> {
        match (key_set::verify(&self.cache.published()?.keys, token), self.cache.error()) {
            (Ok(()), _) => self.rules.identify(token, now),
            (Err(OidcTokenError::UnknownKey), Some(outage)) => Err(outage.into()),
            (Err(error), _) => Err(error),
        }
    }
}
