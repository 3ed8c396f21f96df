//! Size limits for the responses of zones.

use serde::de::DeserializeOwned;

use crate::response::silent::not_understood;
use crate::zones::zone_question::{ZoneConnections, ZoneQuestion, ZoneReply};

/// Maximum size of a list of faults or proxies, in bytes.
const LIST_BYTES_MAX: usize = 16 << 20;
/// The same for a parsed list, an admin page or a configuration.
const RESPONSE_BYTES_MAX: usize = 40 << 20;

/// Asks a zone that may be connected to this replica.
pub(crate) async fn ask_here(zones: &dyn ZoneConnections, zone: &str, question: ZoneQuestion) -> ZoneReply {
    let len_max = if question.is_page() { RESPONSE_BYTES_MAX } else { LIST_BYTES_MAX };
    match zones.ask(zone, question).await {
        ZoneReply::Answer(text) if text.len() > len_max => {
            ZoneReply::Refused(format!("its response has too many bytes: the limit is {len_max}"))
        }
        reply => reply,
    }
}

pub(super) fn parse<T: DeserializeOwned>(list: &str) -> Result<T, String> {
    if model::parsed_json_len(list.as_bytes()) > RESPONSE_BYTES_MAX {
        return Err("its response has too many fields and items".to_owned());
    }
    serde_json::from_str(list).map_err(not_understood)
}
