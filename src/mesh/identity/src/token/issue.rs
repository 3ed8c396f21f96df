//! Issues tokens, in the control plane or offline with a key from a file.

use jiff::SignedDuration;
use model::Timestamp;
use serde::Serialize;
use uuid::Uuid;

use super::claims::Claims;
use super::jwt;
use super::keys::SigningKey;
use crate::rsa::KeyError;

/// Default validity of dataplane and zone tokens, in hours: ten years.
pub const DEFAULT_VALIDITY_HOURS: i64 = 24 * 365 * 10;

/// Tokens are backdated by this many seconds, for clocks that run behind.
const CLOCK_SKEW_S: i64 = 5;

#[derive(Serialize)]
struct Registered<'a, C> {
    #[serde(flatten)]
    claims: &'a C,
    exp: i64,
    nbf: i64,
    iat: i64,
    jti: String,
}

/// Issues a token that expires at `now + valid_for`. If that is in the past, the token is already expired.
///
/// # Errors
/// If signing fails.
pub fn issue<C: Claims>(
    claims: &C,
    valid_for: SignedDuration,
    key: &SigningKey,
    now: Timestamp,
) -> Result<String, KeyError> {
    issue_with_id(claims, Uuid::new_v4().to_string(), valid_for, key, now)
}

/// The same with a given id, for the successor of another token.
///
/// # Errors
/// If signing fails.
pub fn issue_with_id<C: Serialize>(
    claims: &C,
    jti: String,
    valid_for: SignedDuration,
    key: &SigningKey,
    now: Timestamp,
) -> Result<String, KeyError> {
    let issued = now.as_second().saturating_sub(CLOCK_SKEW_S);
    let expiry = now.as_second().saturating_add(valid_for.as_secs());
    let registered = Registered { claims, exp: expiry, nbf: issued, iat: issued, jti };
    jwt::sign(&registered, &key.id, &key.key)
}
