//! Issues tokens, in the control plane or offline with a key from a file.

use jiff::SignedDuration;
use model::Timestamp;
use serde::Serialize;
use uuid::Uuid;

use super::claims::Claims;
use super::jwt;
use super::keys::SigningKey;
use crate::rsa::KeyError;
use crate::validity::{BACKDATE, long_lived};

/// Default validity of dataplane and zone tokens, in hours: ten years.
pub const DEFAULT_VALIDITY_HOURS: i64 = 24 * 365 * 10;

/// The claim `iat` is this many seconds in the past, as in Kuma. Expiry warnings count the lifetime from it, and not from `nbf`.
const ISSUED_EARLIER_S: i64 = 5;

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
    sign(claims, Uuid::new_v4().to_string(), now - BACKDATE, valid_for, key, now)
}

/// Issues the token of a member, whose tokens all have the same id. It is valid from 1970: nobody could replace it on the machine
/// if the clock of one replica had put its start into the future.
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
    sign(claims, jti, Timestamp::UNIX_EPOCH, valid_for, key, now)
}

/// Issues a token for ten years that is valid even if `now` is wrong.
///
/// # Errors
/// If signing fails.
pub fn issue_long_lived<C: Claims>(claims: &C, key: &SigningKey, now: Timestamp) -> Result<String, KeyError> {
    let validity = long_lived(now);
    sign(claims, Uuid::new_v4().to_string(), validity.start, now.duration_until(validity.end), key, now)
}

fn sign<C: Serialize>(
    claims: &C,
    jti: String,
    not_before: Timestamp,
    valid_for: SignedDuration,
    key: &SigningKey,
    now: Timestamp,
) -> Result<String, KeyError> {
    let iat = now.as_second() - ISSUED_EARLIER_S;
    let exp = now.as_second().saturating_add(valid_for.as_secs());
    jwt::sign(&Registered { claims, exp, nbf: not_before.as_second(), iat, jti }, &key.id, &key.key)
}
