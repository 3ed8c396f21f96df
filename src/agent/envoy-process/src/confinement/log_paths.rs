//! Replaces the paths of log files in encoded xDS messages. No I/O.
//!
//! Logs occur in many places of listeners, filters and clusters, but always in an `Any` of one of two types. So this module
//! needs no schema: it searches the fields whose bytes contain the name of such a type.

use memchr::memmem;
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

/// The types whose first field is the path of a log file.
const TYPES: [&str; 2] = [
    "type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog",
    "type.googleapis.com/envoy.extensions.health_check.event_sinks.file.v3.HealthCheckEventFileSink",
];
const TYPE_URL_TAG: u32 = 1;
const VALUE_TAG: u32 = 2;
const PATH_TAG: u32 = 1;
/// Envoy refuses messages that are nested more deeply.
const DEPTH_MAX: usize = 100;

/// One field of a protobuf message.
struct WireField<'a> {
    tag: u32,
    /// The key and the value.
    encoded: &'a [u8],
    /// The value of a string or a message.
    content: Option<&'a [u8]>,
}

/// The message with the paths for which `replace` returns another one; `None` if there are none.
pub(super) fn replace_paths(message: &[u8], replace: &mut impl FnMut(&str) -> Option<String>) -> Option<Vec<u8>> {
    let finders = TYPES.map(memmem::Finder::new);
    search(message, &finders, DEPTH_MAX, replace)
}

fn search(
    message: &[u8],
    finders: &[memmem::Finder<'_>],
    depth: usize,
    replace: &mut impl FnMut(&str) -> Option<String>,
) -> Option<Vec<u8>> {
    let depth = depth.checked_sub(1)?;
    finders.iter().find_map(|finder| finder.find(message))?;
    let fields = split(message)?;
    let is_log_type = |field: &WireField<'_>| {
        field.tag == TYPE_URL_TAG && TYPES.iter().any(|name| field.content == Some(name.as_bytes()))
    };
    if !fields.iter().any(is_log_type) {
        return edit(&fields, |_, content| search(content, finders, depth, replace));
    }
    edit(&fields, |tag, log| {
        edit(&split(log).filter(|_| tag == VALUE_TAG)?, |tag, path| {
            replace(str::from_utf8(path).ok().filter(|_| tag == PATH_TAG)?).map(String::into_bytes)
        })
    })
}

/// Encodes the fields with the contents that `change` returns; `None` if it returns none.
fn edit(fields: &[WireField<'_>], mut change: impl FnMut(u32, &[u8]) -> Option<Vec<u8>>) -> Option<Vec<u8>> {
    let changes = Vec::from_iter(fields.iter().map(|field| change(field.tag, field.content?)));
    changes.iter().flatten().next()?;
    let mut message = Vec::new();
    for (field, changed) in fields.iter().zip(changes) {
        let Some(content) = changed else {
            message.extend(field.encoded);
            continue;
        };
        encode_key(field.tag, WireType::LengthDelimited, &mut message);
        encode_varint(content.len() as u64, &mut message);
        message.extend(content);
    }
    Some(message)
}

/// `None` if the bytes are no message.
fn split(mut rest: &[u8]) -> Option<Vec<WireField<'_>>> {
    let mut fields = Vec::new();
    while !rest.is_empty() {
        let start = rest;
        let (tag, wire_type) = decode_key(&mut rest).ok()?;
        let len = match wire_type {
            WireType::Varint => decode_varint(&mut rest).map(|_| 0).ok()?,
            WireType::ThirtyTwoBit => size_of::<u32>(),
            WireType::SixtyFourBit => size_of::<u64>(),
            WireType::LengthDelimited => decode_varint(&mut rest).ok()?.try_into().ok()?,
            WireType::StartGroup | WireType::EndGroup => return None,
        };
        let value = rest.split_off(..len)?;
        let content = (wire_type == WireType::LengthDelimited).then_some(value);
        fields.push(WireField { tag, encoded: &start[..start.len() - rest.len()], content });
    }
    Some(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(tag: u32, content: impl Into<Vec<u8>>) -> Vec<u8> {
        let mut encoded = Vec::new();
        prost::encoding::bytes::encode(tag, &content.into(), &mut encoded);
        encoded
    }

    fn build_listener(type_url: &str, path: &str) -> Vec<u8> {
        let any = [encode(1, type_url), encode(2, [encode(1, path), encode(5, "/a")].concat())].concat();
        let number = vec![8, 150, 1];
        [number, encode(2, "/a"), encode(3, encode(4, any)), encode(5, format!("-- {}", TYPES[0]))].concat()
    }

    #[test]
    fn only_the_paths_of_logs_are_replaced() {
        let long = "/b".repeat(100);
        let mut replace = |path: &str| (path == "/a").then(|| long.clone());
        for type_url in TYPES {
            let replaced = replace_paths(&build_listener(type_url, "/a"), &mut replace);
            assert_eq!(replaced, Some(build_listener(type_url, &long)));
            assert_eq!(replace_paths(&build_listener(type_url, "/c"), &mut replace), None);
        }
        assert_eq!(replace_paths(&build_listener("type.googleapis.com/other", "/a"), &mut replace), None);
    }
}
