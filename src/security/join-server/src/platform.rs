//! Joins with the token of a machine's platform. Each such token admits one machine, and a compromised machine gets in with none.

use identity::token::{JoinedMember, PlatformIdentity, PlatformRequirement, short_hash};
use jiff::SignedDuration;
use join_client::JoinRefusal;
use join_client::messages::RedeemRequest;
use model::registry::CONFIG;
use model::{Key, Timestamp};
use oidc::{OidcTokenError, PlatformVerifier, VerifiedPlatformToken};
use store::{State, Txn};

use crate::records::{self, JoinTokenRecord, PLATFORM_PREFIX, PlatformRecord};

/// A record outlasts its token by this time, because the clock of another replica can be behind.
const CLOCK_SKEW_MAX: SignedDuration = SignedDuration::from_hours(1);

/// Verifies the platform's token in a request; `None` if its join token requires none, or is unknown.
pub(crate) async fn verify(
    verifier: &PlatformVerifier,
    state: &State,
    request: &RedeemRequest,
) -> Result<Option<VerifiedPlatformToken>, JoinRefusal> {
    let requirement = JoinTokenRecord::find(state, &request.token.id()).and_then(|record| record.platform);
    let Some((requirement, token)) = requirement.zip(request.platform_token.as_ref()) else { return Ok(None) };
    verifier.verify(&requirement, &token.0).await.map(Some).map_err(|error| explain(&requirement, error))
}

/// The refusal repeats no text of the token, because anybody can send one and `kumactl check` shows the refusal.
fn explain(requirement: &PlatformRequirement, error: OidcTokenError) -> JoinRefusal {
    let PlatformRequirement { issuer, audience, .. } = requirement;
    JoinRefusal::PlatformToken(match error {
        OidcTokenError::Provider(error) => return records::unavailable(error),
        OidcTokenError::Issuer(_) => format!("its issuer is not {issuer}"),
        OidcTokenError::Audience { .. } => format!("request one for the audience {audience}"),
        OidcTokenError::Algorithm(_) => "have the platform sign it with RS256 or ES256".to_owned(),
        OidcTokenError::RequiredClaim(name) => {
            format!(
                "its claim {name:?} lacks the value that the join token requires: see `kumactl get join-tokens -o yaml`"
            )
        }
        OidcTokenError::Claim(name) => format!("its claim {name:?} is missing or invalid"),
        OidcTokenError::Expired(time) => format!("it expired at {time:.0}: request a new one"),
        OidcTokenError::UnknownKey => format!("{issuer} does not publish its key: request a new one"),
        OidcTokenError::Malformed
        | OidcTokenError::Signature
        | OidcTokenError::NotYetValid(_)
        | OidcTokenError::UnverifiedEmail
        | OidcTokenError::GroupOverage => error.to_string(),
    })
}

/// Adds the use of a token to the transaction of a join.
pub(crate) fn use_token(
    txn: Txn,
    state: &State,
    join_token_id: &str,
    token: &VerifiedPlatformToken,
) -> Result<Txn, JoinRefusal> {
    let revoked = name_revocation(join_token_id, &token.identity);
    if state.get(&revoked).is_some() {
        let id = &token.identity.id;
        let remedy = "if it can be trusted again, create a new join token";
        return Err(JoinRefusal::PlatformToken(format!("the machine {id:?} was revoked: {remedy}")));
    }
    let used = Key::global(CONFIG, &format!("{PLATFORM_PREFIX}used-{}", token.fingerprint));
    if state.get(&used).is_some() {
        return Err(JoinRefusal::PlatformToken("it has already admitted a machine: request a new one".to_owned()));
    }
    records::put(txn.require_absent(revoked), state, used, &outlast(token.expires))
}

/// Adds to the revocation of a member that no existing join token admits its machine again. Also returns a warning if the platform
/// gives other members the same identity.
pub(crate) fn revoke_identity(
    mut txn: Txn,
    state: &State,
    member: &JoinedMember,
) -> Result<(Txn, Option<String>), JoinRefusal> {
    let Some(identity) = &member.platform else { return Ok((txn, None)) };
    for (id, _, record) in JoinTokenRecord::list(state) {
        if record.platform.is_some_and(|requirement| requirement.issuer == identity.issuer) {
            txn = records::put(txn, state, name_revocation(id, identity), &outlast(record.expires))?;
        }
    }
    let others = records::members(state).filter(|it| it.platform == member.platform && it.token_id != member.token_id);
    let names = Vec::from_iter(others.map(|other| other.name));
    let warning = (!names.is_empty()).then(|| {
        format!(
            "these machines have the same identity {:?} at their platform: {}. They stay, so revoke those that are not yours. No \
             further one can join until you create a new join token; give it a --machine-claim that differs between machines",
            identity.id,
            names.join(", ")
        )
    });
    Ok((txn, warning))
}

fn name_revocation(join_token_id: &str, identity: &PlatformIdentity) -> Key {
    Key::global(CONFIG, &format!("{PLATFORM_PREFIX}revoked-{}", short_hash(format!("{join_token_id}/{}", identity.id))))
}

fn outlast(expires: Timestamp) -> PlatformRecord {
    PlatformRecord { expires: expires.saturating_add(CLOCK_SKEW_MAX).unwrap_or(expires) }
}
