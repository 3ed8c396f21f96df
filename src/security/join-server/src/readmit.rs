//! Stores the record of a member again, after the store has gone back to a time before it joined. Its token has a signed copy.

use identity::token::{JoinedMember, expiry};
use join_client::JoinRefusal;
use model::Timestamp;
use store::{State, Txn};

use crate::ledger::MemberLedger;
use crate::records;
use crate::signing::is_valid_with_record;

/// A member that this store has never counted, with the ledger that counts it.
pub(crate) struct LostMember {
    pub(crate) member: JoinedMember,
    ledger: MemberLedger,
}

impl LostMember {
    /// The owner of a token, if the missing record is all that keeps the token from being valid.
    pub(crate) fn find(state: &State, token: &str) -> Option<Self> {
        let member = JoinedMember::read_claim(token)?;
        if JoinedMember::find_by_token(&member.token_id, |key| state.get(key)).is_some() {
            return None;
        }
        let ledger = MemberLedger::count_lost(state, member.serial.as_ref()?)?;
        let member = JoinedMember { expires: expiry(token)?, ..member };
        is_valid_with_record(state, &member, token).then_some(Self { member, ledger })
    }

    /// Counts it without a record, which revokes it.
    pub(crate) fn count(&self, state: &State) -> Result<Txn, JoinRefusal> {
        records::put(Txn::new(), state, &MemberLedger::RECORD, &self.ledger)
    }

    /// Counts it, and stores its record in place of that of an earlier member with its name.
    pub(crate) fn readmit(&self, state: &State, now: Timestamp) -> Result<Txn, JoinRefusal> {
        let mesh = self.member.grant.mesh();
        let name = &self.member.name;
        let previous = records::member(state, mesh, name);
        if previous.as_ref().is_some_and(|previous| previous.joined > self.member.joined) {
            return Err(JoinRefusal::Revoked);
        }
        let mut txn = self.count(state)?;
        if self.member.grant.zone().is_none() {
            txn = records::free_dataplane(txn, state, mesh, name, previous.as_ref())?;
        }
        // A thief with the signing key could have chosen the time in the token, to escape a revocation of recent joins.
        let member = JoinedMember { joined: Some(now), ..self.member.clone() };
        records::put(txn, state, &JoinedMember::record(mesh, name), &member)
    }
}
