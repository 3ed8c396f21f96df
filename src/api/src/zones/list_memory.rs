//! The memory for the lists of faults and proxies that zones send. A list is kept until all other zones have answered.

use limits::SharesByKey;
use serde::de::DeserializeOwned;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use crate::response::silent::not_understood;
use crate::zones::zone_question::{ZoneConnections, ZoneQuestion, ZoneReply};

/// Longest list of faults or of proxies, in bytes. Unlike pages and configurations, lists are read here.
const LIST_LEN_MAX: usize = 16 << 20;

/// Bytes for the lists of one zone, and of all.
const ZONE_BYTES: usize = 32 << 20;
static BY_ZONE: SharesByKey<String, ZONE_BYTES> = SharesByKey::new();
static ALL: Semaphore = Semaphore::const_new(ZONE_BYTES * 3 / 2);

/// Smaller lists do not count, so other zones cannot keep a zone from saying that all is well.
const FREE_BYTES: usize = 8 << 10;

/// How often a text is copied on its way into a response.
const COPIES: usize = 3;

/// A list counts until this is dropped.
pub(crate) struct ListMemory {
    _permits: (OwnedSemaphorePermit, SemaphorePermit<'static>),
}

/// Asks a zone that may be connected to this replica. A list that is too long gets no further.
pub(crate) async fn ask_here(zones: &dyn ZoneConnections, zone: &str, question: ZoneQuestion) -> ZoneReply {
    let is_list = !question.is_page();
    match zones.ask(zone, question).await {
        ZoneReply::Answer(list) if is_list && list.len() > LIST_LEN_MAX => ZoneReply::Refused(too_long()),
        reply => reply,
    }
}

fn too_long() -> String {
    format!("its answer has more than {LIST_LEN_MAX} bytes")
}

/// Parses the answer of a zone.
///
/// # Errors
/// The reason, for the user who asked.
pub(super) fn parse<T: DeserializeOwned>(zone: &str, list: &str) -> Result<(T, ListMemory), String> {
    // Replicas of older versions forward longer ones.
    if list.len() > LIST_LEN_MAX {
        return Err(too_long());
    }
    let parsed_len = limits::parsed_json_len(list.as_bytes());
    if parsed_len > ZONE_BYTES {
        return Err("its answer has too many fields and items".to_owned());
    }
    let bytes = (parsed_len + COPIES * list.len()).min(ZONE_BYTES).saturating_sub(FREE_BYTES);
    let memory = reserve(zone, bytes).ok_or("too many long answers of zones at the same time, try again")?;
    Ok((serde_json::from_str(list).map_err(not_understood)?, memory))
}

fn reserve(zone: &str, bytes: usize) -> Option<ListMemory> {
    let bytes = bytes.try_into().ok()?;
    let of_zone = BY_ZONE.of(&zone.to_owned()).try_acquire_many_owned(bytes).ok()?;
    Some(ListMemory { _permits: (of_zone, ALL.try_acquire_many(bytes).ok()?) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lists_of_zones_count_while_they_are_kept() {
        // About 20 MiB.
        let long = format!("[{}0]", "0,".repeat(300_000));
        let parse = parse::<Vec<u8>>;
        let first = parse("east", &long).unwrap();
        assert!(parse("east", &long).is_err());
        let _second = parse("west", &long).unwrap();
        assert!(parse("north", &long).is_err());
        let _rest = reserve("south", ALL.available_permits()).unwrap();
        assert!(parse("north", "[0]").is_ok());
        drop(first);
        assert!(parse("east", &long).is_ok());
        assert_eq!(parse("east", &" ".repeat(LIST_LEN_MAX + 1)).err(), Some(too_long()));
        let reason = parse("east", &format!("\"{}\"", "x".repeat(10_000))).err().unwrap();
        assert!(reason.contains("not understood") && reason.len() < 1000, "{reason}");
    }
}
