//! Tokens: JWTs for users, dataplanes and zones, and the keys that sign them.
//!
//! Everything here is a function of its inputs: keys, secrets and the time are passed in.

mod claims;
mod dataplane;
mod issue;
mod jwt;
mod keys;
mod member;
mod platform;
mod standby;
mod validate;

pub use claims::{ClaimError, Claims, DataplaneClaims, TokenId, UserClaims, ZoneClaims};
pub use dataplane::{DataplaneRefusal, DataplaneSubject};
pub use issue::{DEFAULT_VALIDITY_HOURS, issue, issue_long_lived, issue_with_id};
pub use jwt::JwtError;
pub use keys::{KeyNotFound, KeyRing, SigningKey, SigningKeyError, latest_signing_key, secret_data, secret_spec};
pub use member::{JoinGrant, JoinedMember, MemberClaims, MemberSerial, short_hash};
pub use platform::{PlatformIdentity, PlatformRequirement};
pub use standby::{STANDBY_HEADER, STANDBY_KEY_HASH, STANDBY_KEY_VARIABLE, token_header};
pub use validate::{
    PublicKeyEntry, TokenError, Validator, claimed_mesh, claimed_name, claimed_ring, expiry, key_id, revoked_ids,
    token_id, validity,
};

#[cfg(test)]
mod tests;
