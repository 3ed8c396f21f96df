//! Finds the placeholders in an encoded message, and the lengths that depend on them.

use std::ops::Range;

use crate::proxy_config::{Body, PLACEHOLDER_PREFIX, Placeholder, Segment};
use crate::wire_format::canonical::{DEPTH_MAX, fields, unpack, varint};
use crate::wire_format::tables::{Tables, TypeId};

/// The body of an encoded message of the type `full_name`.
pub(super) fn compile(full_name: &str, bytes: Vec<u8>) -> Body {
    let mut found = Vec::new();
    let mut end = 0;
    for start in memchr::memmem::find_iter(&bytes, PLACEHOLDER_PREFIX) {
        if let Some((placeholder, len)) = Placeholder::parse(&bytes[start..]).filter(|_| start >= end) {
            end = start + len;
            found.push((start..end, placeholder));
        }
    }
    let Some(ty) = Tables::get().by_name(full_name).filter(|_| !found.is_empty()) else { return bytes.into() };
    let mut variables: Vec<_> = found.iter().map(|(_, placeholder)| placeholder.variable).collect();
    variables.sort_by_key(|variable| *variable as u8);
    variables.dedup();
    let segments = Compiler { bytes: &bytes, found }.message(ty, 0..bytes.len(), 0);
    Body::template(bytes, segments, variables.into())
}

struct Compiler<'a> {
    bytes: &'a [u8],
    /// Ordered by position.
    found: Vec<(Range<usize>, Placeholder)>,
}

impl Compiler<'_> {
    fn within(&self, range: &Range<usize>) -> &[(Range<usize>, Placeholder)] {
        let later = &self.found[self.found.partition_point(|(at, _)| at.start < range.start)..];
        &later[..later.partition_point(|(at, _)| at.end <= range.end)]
    }

    fn message(&self, id: TypeId, range: Range<usize>, depth: usize) -> Box<[Segment]> {
        let tables = Tables::get();
        let bytes = &self.bytes[range.clone()];
        let Some(ty) = tables.by_id(id).filter(|_| depth < DEPTH_MAX) else { return [Segment::Literal(range)].into() };
        let mut segments = Vec::new();
        let mut at = range.start;
        for field in fields(bytes) {
            let payload = range.start + field.payload..range.start + field.end;
            if self.within(&payload).is_empty() {
                continue;
            }
            let Some((_, tag_end)) = varint(bytes, field.start) else { continue };
            let inner = if ty.is_any {
                // A packed message of an unknown type comes from a user, and stays as it is.
                let Some((packed, _)) = unpack(tables, bytes).filter(|(_, value)| value.start == field.payload) else {
                    continue;
                };
                Some(packed)
            } else {
                ty.field(field.number)
            };
            segments.push(Segment::Literal(at..range.start + tag_end));
            at = payload.end;
            let content = match inner {
                Some(inner) => self.message(inner, payload, depth + 1),
                None => self.text(payload),
            };
            segments.push(Segment::Length(content.len()));
            segments.extend(content);
        }
        segments.extend((at < range.end).then_some(Segment::Literal(at..range.end)));
        segments.into()
    }

    fn text(&self, range: Range<usize>) -> Box<[Segment]> {
        let mut segments = Vec::new();
        let mut at = range.start;
        for (position, placeholder) in self.within(&range) {
            segments.extend([Segment::Literal(at..position.start), Segment::Value(*placeholder)]);
            at = position.end;
        }
        segments.push(Segment::Literal(at..range.end));
        segments.retain(|segment| !matches!(segment, Segment::Literal(range) if range.is_empty()));
        segments.into()
    }
}

#[cfg(test)]
mod tests {
    use model::envoy::format::literal;
    use proptest::prelude::*;
    use prost::Message;

    use crate::encode::encode;
    use crate::envoy::listener::{FilterChain, Listener};
    use crate::generators::envoy_builders::{name_metadata, tcp_proxy};
    use crate::proxy_config::{ProxyValues, ProxyVariable, ResourceType};
    use crate::resource_set::NetworkFilter;

    /// Has the values at the top, in a map and in a packed message.
    fn listener(text: &str, values: [&str; ProxyVariable::COUNT]) -> Listener {
        let proxy = tcp_proxy("a", &[text, values[0], values[1], text, &literal(values[2])].concat());
        let chain =
            FilterChain { filters: vec![NetworkFilter::TcpProxy(Box::new(proxy)).pack()], ..Default::default() };
        Listener {
            stat_prefix: values.concat(),
            metadata: Some(name_metadata(values[3])),
            filter_chains: vec![chain.clone(), FilterChain::default(), chain],
            ..Default::default()
        }
    }

    proptest! {
        #[test]
        fn a_filled_template_equals_the_message_with_the_values(
            text in "[a-z\\x00-\\x20]{0,130}",
            texts in prop::collection::vec("[a-z%é]{0,130}", ProxyVariable::COUNT),
        ) {
            let values = ProxyValues::new(|variable| texts[variable as usize].clone());
            let body = encode(ResourceType::Listener, "a", &listener(&text, values.placeholders())).body;
            let mut filled = Vec::new();
            body.write(&values, &mut filled);
            prop_assert_eq!(body.len(&values), filled.len());
            prop_assert_eq!(filled, listener(&text, values.texts()).encode_to_vec());
        }
    }
}
