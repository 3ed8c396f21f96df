//! The compact form of tallies in reports, in the table and in answers. A replica adds up 200,000 of them a second, which it
//! does without allocating.
//!
//! A tally is a list of the counts that are not zero: one byte for what is counted, then the count as a varint. Further
//! counters and causes can be added, because a reader skips unknown counters, and takes an unknown cause for a proxy error.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::encoding::{decode_varint, encode_varint};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::cause::FailureCause;
use crate::status::ResponseStatus;
use crate::tally::{CallTally, STATUS_BITS};

/// The bytes below it are the indexes of `CallTally::counters`.
const DURATION: u8 = 30;
const STATUS: u8 = 31;
const FIRST_CAUSE: u8 = 32;
const FIRST_LATENCY_CLASS: u8 = 128;

impl CallTally {
    pub(crate) fn pack(&self) -> Vec<u8> {
        let failures = self.failures.iter().map(|it| (FIRST_CAUSE + it.cause as u8, it.count));
        let latencies = self.latency_classes().map(|(class, count)| (FIRST_LATENCY_CLASS + class as u8, count));
        let statuses = self.statuses.iter().map(|(status, count)| (STATUS, count << STATUS_BITS | status.code()));
        let durations =
            self.durations.iter().map(|(class, count)| (DURATION, count << STATUS_BITS | u64::from(*class)));
        let items = (0..).zip(self.counters()).chain(durations).chain(statuses).chain(failures).chain(latencies);
        let mut packed = Vec::with_capacity(64);
        for (code, count) in items.filter(|(_, count)| *count > 0) {
            packed.push(code);
            encode_varint(count, &mut packed);
        }
        packed
    }

    pub(crate) fn unpack(packed: &[u8]) -> Self {
        let mut tally = Self::default();
        tally.add_packed(packed);
        tally
    }

    /// The size of the result is bounded, whatever `packed` contains.
    pub(crate) fn add_packed(&mut self, mut packed: &[u8]) {
        while let Some(&code) = packed.split_off_first()
            && let Some(count) = take_varint(&mut packed)
        {
            if let Some(class) = code.checked_sub(FIRST_LATENCY_CLASS) {
                self.add_to_class(class.into(), count);
            } else if let Some(cause) = code.checked_sub(FIRST_CAUSE) {
                self.add_failures(FailureCause::try_from(i32::from(cause)).unwrap_or_default(), count);
            } else if code == DURATION {
                self.add_to_duration_class((count % (1 << STATUS_BITS)) as u32, count >> STATUS_BITS);
            } else if code == STATUS {
                if let Some(status) = ResponseStatus::from_code(count % (1 << STATUS_BITS)) {
                    self.add_statuses(status, count >> STATUS_BITS);
                }
            } else {
                self.add_to_counter(code.into(), count);
            }
        }
    }
}

impl Serialize for CallTally {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(self.pack()))
    }
}

impl<'de> Deserialize<'de> for CallTally {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::unpack(&STANDARD.decode(String::deserialize(deserializer)?).map_err(serde::de::Error::custom)?))
    }
}

#[inline]
fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    match **bytes {
        [small @ ..0x80, ref rest @ ..] => {
            *bytes = rest;
            Some(small.into())
        }
        _ => decode_varint(bytes).ok(),
    }
}

/// Appends an item to a list, with its length in front.
pub(crate) fn push_item(list: &mut Vec<u8>, item: &[u8]) {
    encode_varint(item.len() as u64, list);
    list.extend_from_slice(item);
}

/// Removes the first item of a list; `None` if it is incomplete.
#[inline]
pub(crate) fn take_item<'a>(list: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take_varint(list)?).ok()?;
    list.split_off(..length)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_bytes_give_a_small_tally_that_survives_packing(forged in prop::collection::vec(any::<u8>(), 0..3000)) {
            let tally = CallTally::unpack(&forged);
            prop_assert!(tally.pack().len() < 3000);
            prop_assert_eq!(CallTally::unpack(&tally.pack()), tally);
        }
    }

    /// Proxies and replicas of different releases exchange these bytes.
    #[test]
    fn the_format_is_stable() {
        let mut tally =
            CallTally { requests: 300, connections: 2, client_errors: 3, retries: 4, ..CallTally::default() };
        (tally.failed_connects, tally.waiting, tally.streaming, tally.unanswered) = (5, 6, 7, 8);
        tally.add_failures(FailureCause::Timeout, 9);
        tally.add_latencies(3, 10);
        assert_eq!(tally.pack(), [0, 172, 2, 1, 2, 2, 3, 3, 4, 4, 5, 5, 6, 6, 7, 7, 8, 44, 9, 131, 10]);

        let mut tally = CallTally { cancelled: 1, stalled: 2, open_connections: 3, ..CallTally::default() };
        (tally.active_connections, tally.client_bytes, tally.server_bytes) = (4, 5, 6);
        tally.add_statuses(ResponseStatus::new(404, 0).unwrap(), 1);
        assert_eq!(tally.pack(), [8, 1, 9, 2, 10, 3, 11, 4, 12, 5, 13, 6, 31, 148, 11]);
    }
}
