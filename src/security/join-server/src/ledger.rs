//! Counts the members that a store has admitted.
//!
//! A valid token without a record has two possible causes: the member was revoked, or the store has gone back to a time before
//! it joined. Each member has a serial number, and only in the first case has the store counted it. This needs no clock, and no
//! list of revoked members.
//!
//! Each process counts in its own series, so a restored store does not give out the numbers of lost members again.

use std::collections::{BTreeMap, BTreeSet};

use identity::token::{JoinedMember, MemberSerial};
use model::kinds::config::Record;
use serde::{Deserialize, Serialize};
use store::State;
use uuid::Uuid;

/// The content of the Config [`MemberLedger::RECORD`]. It must exist before the first backup.
#[derive(Debug, Serialize, Deserialize)]
pub struct MemberLedger {
    /// Members that another ledger has counted never return.
    id: String,
    series: BTreeMap<String, Series>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Series {
    /// The members up to this number have joined.
    count: u32,
    /// Higher numbers of members that have returned or were revoked since a restore.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    later: BTreeSet<u32>,
}

impl MemberLedger {
    /// The record that stores the ledger.
    pub const RECORD: Record<Self> = Record::fixed("kuma-member-ledger");

    /// An empty ledger with a new id.
    pub fn generate() -> Self {
        Self { id: generate_id(), series: BTreeMap::new() }
    }

    pub(crate) fn find(state: &State) -> Option<Self> {
        state.record(&Self::RECORD)
    }

    /// Counts a new member.
    pub(crate) fn count_new(&mut self, series: &str) -> MemberSerial {
        let count = &mut self.series.entry(series.to_owned()).or_default().count;
        *count += 1;
        MemberSerial { ledger: self.id.clone(), series: series.to_owned(), number: *count }
    }

    /// Whether the stored ledger has counted the member that a token names. The token is not verified.
    pub(crate) fn has_counted(state: &State, token: &str) -> bool {
        let serial = JoinedMember::read_claim(token).and_then(|member| member.serial);
        serial.is_some_and(|serial| {
            Self::find(state).is_some_and(|ledger| ledger.id == serial.ledger)
                && Self::count_lost(state, &serial).is_none()
        })
    }

    /// The stored ledger with a lost member counted; `None` if the member is not lost.
    pub(crate) fn count_lost(state: &State, serial: &MemberSerial) -> Option<Self> {
        let mut ledger = Self::find(state).filter(|ledger| ledger.id == serial.ledger)?;
        let series = ledger.series.entry(serial.series.clone()).or_default();
        (serial.number > series.count && series.later.insert(serial.number)).then_some(ledger)
    }
}

/// A random id for a ledger or a series.
pub(crate) fn generate_id() -> String {
    format!("{:016x}", Uuid::new_v4().as_u64_pair().1)
}
