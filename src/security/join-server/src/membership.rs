//! The requests of machines and zones: they join, renew their tokens and leave.

use std::net::IpAddr;
use std::time::Duration;

use identity::token::{JoinedMember, TokenError, expiry, key_id, token_id};
use join_client::JoinRefusal;
use join_client::messages::{MemberCredential, MemberProof, RedeemRequest, ServerIntroduction};
use logging::AUDIT_LOG;
use oidc::VerifiedPlatformToken;
use store::{ConflictRetries, ReadMode, State, Txn, UpdateError};

use crate::ledger::MemberLedger;
use crate::readmit::LostMember;
use crate::records::{self, unavailable};
use crate::redeem::{JoinAttempt, redeem};
use crate::service::{JoinCluster, JoinService};
use crate::signing::{find_issuer_key, key_ring, sign, validate_with_secrets};
use crate::{addresses, platform};

/// How long a request is repeated while others write the same record. Then the client is told to try again.
const CONFLICT_TIMEOUT: Duration = Duration::from_secs(5);
/// A token is replaced after this fraction of its lifetime, so a member can be off for nearly all of it.
const RENEWALS_PER_LIFETIME: u32 = 30;
/// Members ask at least this often, in seconds, so that they learn of new keys, CAs and replicas.
const ASK_INTERVAL_MAX_S: u32 = 3600;
/// Zones are few, so they poll for new replicas and CAs, at this interval in seconds. Proxies are told when to ask.
const ZONE_ASK_INTERVAL_S: u32 = 20;
/// A member with a new token asks again after this many seconds, which shows that it has stored it.
const CONFIRM_AFTER_S: u32 = 10;

impl JoinService {
    /// The CAs and the time, for a client that cannot verify the server yet.
    ///
    /// # Errors
    /// If the server has no TLS.
    pub fn introduce(&self) -> Result<ServerIntroduction, JoinRefusal> {
        let pod_address = self.server()?.cluster().and_then(JoinCluster::pod_address);
        Ok(ServerIntroduction { ca_pem: self.ca_pem()?, now: clock::now(), pod_address })
    }

    /// Makes the holder of a join token a member. A repeated request gets the same membership. `address` is its source.
    ///
    /// # Errors
    /// If the token cannot be used, the name is taken, or the store is unavailable.
    pub async fn admit(
        &self,
        request: RedeemRequest,
        address: IpAddr,
        replica_hosts: impl FnOnce() -> Vec<String>,
    ) -> Result<MemberCredential, JoinRefusal> {
        let mut attempt = JoinAttempt {
            address,
            now: clock::now(),
            anchors: &self.trust_anchors()?,
            series: &self.series,
            is_in_cluster: self.server()?.cluster().is_some(),
            platform_token: None,
        };
        let platform_token = self.verify_platform_token(&request, &attempt).await?;
        attempt.platform_token = platform_token.as_ref();
        // The machines of an autoscaling group all write the record of their token. Anonymous clients never take a turn.
        let is_valid = redeem(&self.store.snapshot(), &request, &attempt).is_ok();
        let turn = if is_valid { self.turn.acquire().await.ok() } else { None };
        let (member, key) = self
            .commit(|state| {
                let (member, txn) = redeem(state, &request, &attempt)
                    .inspect_err(|cause| self.refusals.record(state, &request, &attempt, cause))?;
                let key = find_issuer_key(self.server()?, state, &member.grant)?;
                Ok(((member, key), txn))
            })
            .await?;
        drop(turn);
        let platform_id = member.platform.as_ref().map(|identity| identity.id.as_str());
        tracing::info!(target: AUDIT_LOG, name = member.name, grant = %member.grant, join_token = member.join_token_id, platform_id, %address, "joined");
        self.build_credential(&member, sign(&member, &key)?, CONFIRM_AFTER_S, replica_hosts)
    }

    async fn verify_platform_token(
        &self,
        request: &RedeemRequest,
        attempt: &JoinAttempt<'_>,
    ) -> Result<Option<VerifiedPlatformToken>, JoinRefusal> {
        if request.platform_token.is_none() {
            return Ok(None);
        }
        let state = self.store.caught_up().await.map_err(unavailable)?;
        let verified = platform::verify(&self.platforms, &state, request).await;
        verified.inspect_err(|cause| self.refusals.record(&state, request, attempt, cause))
    }

    /// Makes a token valid again if its member has joined after the backup or snapshot from which the store was restored. For
    /// any other text it does nothing. Call it before a token is checked.
    ///
    /// # Errors
    /// If its name is taken by now, or the store is unavailable.
    pub async fn readmit(&self, token: &str) -> Result<(), JoinRefusal> {
        if LostMember::find(&self.store.snapshot(), token).is_none() {
            return Ok(());
        }
        let _turn = self.turn.acquire().await;
        let returned = self.commit(|state| match LostMember::find(state, token) {
            Some(lost) => lost.readmit(state, clock::now()).map(|txn| (Some(lost.member), txn)),
            None => Ok((None, Txn::new())),
        });
        if let Some(member) = returned.await? {
            tracing::info!(target: AUDIT_LOG, name = member.name, grant = %member.grant, "returned after a restore");
        }
        Ok(())
    }

    /// Returns the current CAs and addresses, and a new token if one is due.
    ///
    /// # Errors
    /// If the member was revoked, its token has expired, or the store is unavailable.
    pub async fn renew(
        &self,
        proof: MemberProof,
        replica_hosts: impl FnOnce() -> Vec<String>,
    ) -> Result<MemberCredential, JoinRefusal> {
        self.readmit(&proof.token).await?;
        let expires = expiry(&proof.token).unwrap_or_default();
        let (member, key) = self
            .commit(|state| {
                let mut member = authenticate(state, &proof).map_err(|refusal| match refusal {
                    // A machine stops its proxy when it is revoked. A store that has lost its records must not cause that.
                    JoinRefusal::Revoked if !MemberLedger::has_counted(state, &proof.token) => {
                        JoinRefusal::NotRenewable("it was revoked, or the control plane has lost its record".to_owned())
                    }
                    other => other,
                })?;
                validate_with_secrets(state, key_ring(&member.grant), &proof.token).map_err(|error| match error {
                    TokenError::Revoked => JoinRefusal::Revoked,
                    TokenError::NotYetValid(_) | TokenError::Key(_) => unavailable(error),
                    TokenError::Unacceptable { cause, .. } => JoinRefusal::NotRenewable(cause.to_string()),
                    TokenError::KeyNotFound(_) => JoinRefusal::NotRenewable("its signing key was deleted".to_owned()),
                })?;
                let key = find_issuer_key(self.server()?, state, &member.grant)?;
                let mut txn = Txn::new();
                if expires > member.expires {
                    member.expires = expires;
                    txn = records::put(txn, state, &JoinedMember::record(member.grant.mesh(), &member.name), &member)?;
                }
                Ok(((member, key), txn))
            })
            .await?;
        let age_s = i64::from(member.lifetime_s) - expires.duration_since(clock::now()).as_secs();
        if age_s > i64::from(member.lifetime_s / RENEWALS_PER_LIFETIME) || key_id(&proof.token) != key.id {
            tracing::info!(target: AUDIT_LOG, name = member.name, grant = %member.grant, "renewed");
            return self.build_credential(&member, sign(&member, &key)?, CONFIRM_AFTER_S, replica_hosts);
        }
        let polls = member.grant.zone().is_some();
        let ask_within_s = if polls { ZONE_ASK_INTERVAL_S } else { ASK_INTERVAL_MAX_S };
        self.build_credential(&member, proof.token, ask_within_s, replica_hosts)
    }

    /// Ends a membership. The secret is enough, so a member with an expired token can leave too. Returns whether a machine has left.
    ///
    /// # Errors
    /// If the secret is not that of the member, or the store is unavailable.
    pub async fn leave(&self, proof: MemberProof) -> Result<bool, JoinRefusal> {
        let left = self.commit(|state| match authenticate(state, &proof) {
            Ok(member) => {
                let record = JoinedMember::key(member.grant.mesh(), &member.name);
                let txn = records::removal(state, &member).require_as_in(state, record);
                Ok((Some(member), txn))
            }
            Err(JoinRefusal::Revoked) => match LostMember::find(state, &proof.token) {
                Some(lost) if lost.member.secret_hash == proof.secret.hash() => {
                    lost.count(state).map(|txn| (Some(lost.member), txn))
                }
                _ => Ok((None, Txn::new())),
            },
            Err(other) => Err(other),
        });
        let Some(member) = left.await? else { return Ok(false) };
        tracing::info!(target: AUDIT_LOG, name = member.name, grant = %member.grant, "left");
        Ok(member.grant.zone().is_none())
    }

    /// Decides with all acknowledged writes, and commits the transaction. Decides again after a conflict.
    async fn commit<T>(&self, decide: impl Fn(&State) -> Result<(T, Txn), JoinRefusal>) -> Result<T, JoinRefusal> {
        let retries = ConflictRetries::within(CONFLICT_TIMEOUT).including_unknown();
        match store::update(&*self.store, ReadMode::CaughtUp, retries, decide).await {
            Ok(updated) => Ok(updated.value),
            Err(UpdateError::Plan(refusal)) => Err(refusal),
            Err(error) => Err(unavailable(error)),
        }
    }

    fn build_credential(
        &self,
        member: &JoinedMember,
        token: String,
        ask_within_s: u32,
        replica_hosts: impl FnOnce() -> Vec<String>,
    ) -> Result<MemberCredential, JoinRefusal> {
        let hosts = if member.follows_replicas { replica_hosts() } else { Vec::new() };
        Ok(MemberCredential {
            token,
            zone: self.zone.as_ref().unwrap_or(&member.name).clone(),
            ca_pem: self.ca_pem()?,
            addresses: addresses::list_replicas(self.server()?, hosts),
            renew_after_s: ask_within_s.min(member.lifetime_s / RENEWALS_PER_LIFETIME),
        })
    }

    fn ca_pem(&self) -> Result<String, JoinRefusal> {
        Ok(self.trust_anchors()?.to_pem())
    }
}

/// The member that has this secret. Its token is not verified here.
fn authenticate(state: &State, proof: &MemberProof) -> Result<JoinedMember, JoinRefusal> {
    let id = token_id(&proof.token);
    if JoinedMember::key_of_token(&id).is_none() {
        return Err(JoinRefusal::NotRenewable("it was not issued by joining".to_owned()));
    }
    let member = JoinedMember::find_by_token(&id, |key| state.get(key)).ok_or(JoinRefusal::Revoked)?;
    if member.secret_hash != proof.secret.hash() {
        return Err(JoinRefusal::NotRenewable("it was issued to another machine".to_owned()));
    }
    Ok(member)
}
