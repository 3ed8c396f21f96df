//! Joins with the token of a machine's platform. Each such token admits one machine, and a compromised machine gets in with none.

use identity::token::{JoinedMember, PlatformIdentity, PlatformRequirement, short_hash};
use jiff::SignedDuration;
use join_client::JoinRefusal;
use join_client::messages::RedeemRequest;
use model::Timestamp;
use model::kinds::config::Record;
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

/// Adds the use of a token to the transaction in which a machine joins as `name`.
///
/// A machine has only one name, so that its thief cannot keep a second membership for after the revocation of the first.
pub(crate) fn use_token(
    txn: Txn,
    state: &State,
    request: &RedeemRequest,
    token: &VerifiedPlatformToken,
    now: Timestamp,
) -> Result<Txn, JoinRefusal> {
    let refuse = |why: String| Err(JoinRefusal::PlatformToken(why));
    let join_token_id = request.token.id();
    let is_revoked =
        |(claim, id): &(&String, &String)| state.get(&revocation_record(&join_token_id, claim, id).key()).is_some();
    if let Some((_, id)) = token.claims.iter().find(is_revoked) {
        return refuse(format!("the machine {id:?} was revoked: if it can be trusted again, create a new join token"));
    }
    let used: Record<PlatformRecord> = Record::named(format!("{PLATFORM_PREFIX}used-{}", token.fingerprint));
    if state.get(&used.key()).is_some() {
        return refuse("it has already admitted a machine: request a new one".to_owned());
    }
    let is_other =
        |member: &JoinedMember| member.name != request.name || member.grant.mesh() != request.token.grant.mesh();
    for member in records::members(state).filter(|member| member.expires > now && is_other(member)) {
        if let Some(PlatformIdentity { claim, id, .. }) = member.platform.filter(|machine| token.identifies(machine)) {
            return refuse(format!(
                "the machine {:?} has already joined with {claim} {id:?}. If this is the same machine, use that --name. Otherwise \
                 create a join token with a --machine-claim that differs between machines",
                member.name
            ));
        }
    }
    let revocation = revocation_record(&join_token_id, &token.identity.claim, &token.identity.id);
    records::put(txn.require_absent(revocation.key()), state, &used, &outlast(token.expires))
}

/// Adds to the revocation of a member that no existing join token admits its machine again.
pub(crate) fn revoke_identity(mut txn: Txn, state: &State, member: &JoinedMember) -> Result<Txn, JoinRefusal> {
    let Some(PlatformIdentity { issuer, claim, id }) = &member.platform else { return Ok(txn) };
    for (join_token_id, _, record) in JoinTokenRecord::list(state) {
        if record.platform.is_some_and(|requirement| requirement.issuer == *issuer) {
            txn = records::put(txn, state, &revocation_record(join_token_id, claim, id), &outlast(record.expires))?;
        }
    }
    Ok(txn)
}

fn revocation_record(join_token_id: &str, claim: &str, id: &str) -> Record<PlatformRecord> {
    Record::named(format!("{PLATFORM_PREFIX}revoked-{}", short_hash(format!("{join_token_id}/{claim}/{id}"))))
}

fn outlast(expires: Timestamp) -> PlatformRecord {
    PlatformRecord { expires: expires.saturating_add(CLOCK_SKEW_MAX).unwrap_or(expires) }
}
