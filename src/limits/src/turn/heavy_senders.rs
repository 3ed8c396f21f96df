//! The addresses that have sent much lately, at a server whose strangers share a rate. They get a queue and a rate of their own, so
//! that a flood does not delay the handshakes of other addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::TurnQueue;
use crate::gate::lock;

/// An address that has sent more bytes is a heavy sender. A handshake needs a tenth of that.
const LIGHT_LEN_MAX: usize = 32 << 10;
/// After this time, what was sent counts half.
const HALF_LIFE: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct HeavySenders {
    pub(crate) turns: TurnQueue,
    sent: Mutex<Sent>,
}

/// The rate limits the number of addresses.
#[derive(Debug)]
struct Sent {
    by_address: BTreeMap<IpAddr, usize>,
    halved_at: Instant,
}

impl HeavySenders {
    pub(crate) fn new(byte_time: Duration) -> Self {
        let sent = Sent { by_address: BTreeMap::new(), halved_at: Instant::now() };
        Self { turns: TurnQueue::new(Some(byte_time)), sent: Mutex::new(sent) }
    }

    pub(crate) fn has(&self, address: IpAddr) -> bool {
        lock(&self.sent).by_address.get(&address).is_some_and(|len| *len > LIGHT_LEN_MAX)
    }

    pub(crate) fn count(&self, address: IpAddr, len: usize) {
        let mut sent = lock(&self.sent);
        if sent.halved_at.elapsed() > HALF_LIFE {
            sent.halved_at = Instant::now();
            sent.by_address.values_mut().for_each(|len| *len /= 2);
            sent.by_address.retain(|_, len| *len > LIGHT_LEN_MAX / 4);
        }
        *sent.by_address.entry(address).or_default() += len;
    }
}
