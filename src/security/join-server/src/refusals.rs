//! The joins that this replica has refused. Nobody reads the log of a machine that an autoscaling group has started.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use join_client::JoinRefusal;
use join_client::messages::RedeemRequest;
use model::registry::{DATAPLANE, MESH, ZONE};
use model::{Fault, FaultReason, Key, Timestamp};
use store::State;
use tokio::time::Instant;

use crate::records::{self, JoinTokenRecord};
use crate::redeem::{JoinAttempt, check_machine_name};

/// A machine tries only once, so its refusal is reported for this long.
const REPORTED_FOR: Duration = Duration::from_hours(1);
/// Machines choose their names. Beyond this number, a refusal replaces the oldest one, and the report says so.
const ENTRIES_MAX: usize = 100;

/// The last refusal for each Dataplane or Zone. Clients with an unknown token share one entry for each Mesh, and one for zones.
#[derive(Debug, Default)]
pub struct RefusedJoins(Mutex<Refusals>);

#[derive(Debug, Default)]
struct Refusals {
    entries: BTreeMap<Key, Refusal>,
    /// The last one that was removed to make room.
    evicted: Option<(Key, Refusal)>,
}

#[derive(Debug)]
struct Refusal {
    address: IpAddr,
    time: Timestamp,
    recorded: Instant,
    cause: JoinRefusal,
}

impl RefusedJoins {
    /// Records a refusal. It keeps no text from a client whose token is unknown, because that could be anybody.
    pub(crate) fn record(
        &self,
        state: &State,
        request: &RedeemRequest,
        attempt: &JoinAttempt<'_>,
        cause: &JoinRefusal,
    ) {
        let grant = &request.token.grant;
        // A join token that needs the token of a platform is no secret.
        let record = JoinTokenRecord::find(state, &request.token.id());
        let is_known = record.is_some_and(|record| record.platform.is_none() || attempt.platform_token.is_some());
        let mesh = Key::global(MESH, grant.mesh());
        let key = match grant.zone() {
            Some(zone) => Key::global(ZONE, if is_known { zone } else { "(unknown)" }),
            None if is_known && check_machine_name(&request.name).is_ok() => {
                Key::new(DATAPLANE, grant.mesh(), &request.name)
            }
            None if is_known || state.get(&mesh).is_some() => mesh,
            None => return,
        };
        let Refusals { entries, evicted } = &mut *self.lock();
        let address = attempt.address;
        let time = attempt.now;
        entries.insert(key, Refusal { address, time, recorded: Instant::now(), cause: cause.clone() });
        if entries.len() > ENTRIES_MAX {
            let oldest = entries.iter().min_by_key(|(_, entry)| entry.recorded).map(|(key, _)| key.clone());
            *evicted = oldest.and_then(|key| entries.remove_entry(&key));
        }
    }

    /// The recent refusals, unless a later join from the same address has succeeded at any replica.
    pub fn report(&self, state: &State) -> Vec<Fault> {
        let Refusals { entries, evicted } = &mut *self.lock();
        entries.retain(|_, entry| entry.recorded.elapsed() < REPORTED_FOR);
        let oldest = entries.values().map(|entry| entry.time).min();
        for member in oldest.into_iter().flat_map(|oldest| records::members_written_since(state, oldest)) {
            entries.retain(|_, entry| member.address != Some(entry.address) || member.joined <= Some(entry.time));
        }
        let describe = |(key, Refusal { address, time, cause, .. }): (&Key, &Refusal)| {
            Fault::new(key, FaultReason::JoinRefused, format!("{address} could not join at {time:.0}: {cause}"))
        };
        let more = evicted.iter().filter(|(_, last)| last.recorded.elapsed() < REPORTED_FOR).map(|(key, last)| {
            let text =
                format!("more than {ENTRIES_MAX} joins were refused, and those until {:.0} are not listed", last.time);
            Fault::new(key, FaultReason::JoinRefused, text)
        });
        more.chain(entries.iter().map(describe)).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Refusals> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
