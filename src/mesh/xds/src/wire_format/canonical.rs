//! Canonical encoding: sorts the entries of protobuf maps.
//!
//! `envoy-types` uses hash maps, so equal messages would be encoded differently, even in the same
//! process. Sorting moves bytes but changes no length, so it works in place on the encoded message,
//! including packed messages.

use std::ops::Range;

use super::tables::{Tables, TypeId};

/// Maximum nesting depth of packed messages. Deeper ones are not sorted.
pub(crate) const DEPTH_MAX: usize = 100;

/// Sorts all maps in an encoded message of the type `full_name`. Malformed bytes are left unchanged.
pub(crate) fn canonicalize(full_name: &str, bytes: &mut [u8]) {
    let tables = Tables::get();
    if let Some(id) = tables.by_name(full_name) {
        sort(tables, id, bytes, 0);
    }
}

/// The position of a field: start of its tag, start of its payload, and end.
pub(crate) struct Field {
    pub(crate) number: u32,
    is_delimited: bool,
    pub(crate) start: usize,
    pub(crate) payload: usize,
    pub(crate) end: usize,
}

fn sort(tables: &Tables, id: TypeId, bytes: &mut [u8], depth: usize) {
    let Some(ty) = tables.by_id(id).filter(|ty| ty.can_have_maps && depth < DEPTH_MAX) else { return };
    if ty.is_any {
        return sort_packed(tables, bytes, depth);
    }
    let mut at = 0;
    let mut run: Vec<(usize, usize)> = Vec::new();
    let mut run_field = 0;
    while let Some(field) = next_field(bytes, at) {
        at = field.end;
        if field.number != run_field {
            sort_run(bytes, &mut run);
        }
        let Some(inner) = ty.field(field.number).filter(|_| field.is_delimited) else { continue };
        sort(tables, inner, &mut bytes[field.payload..field.end], depth + 1);
        if tables.by_id(inner).is_some_and(|inner| inner.is_map_entry) {
            run.push((field.start, field.end));
            run_field = field.number;
        }
    }
    sort_run(bytes, &mut run);
}

/// Sorts the payload of an `Any`, according to its type.
fn sort_packed(tables: &Tables, bytes: &mut [u8], depth: usize) {
    if let Some((ty, value)) = unpack(tables, bytes) {
        sort(tables, ty, &mut bytes[value], depth + 1);
    }
}

/// The type of an `Any`, and the position of its payload.
pub(crate) fn unpack(tables: &Tables, bytes: &[u8]) -> Option<(TypeId, Range<usize>)> {
    let mut ty = None;
    let mut value = None;
    let mut at = 0;
    while let Some(field) = next_field(bytes, at) {
        at = field.end;
        match (field.number, field.is_delimited) {
            (1, true) => {
                let url = std::str::from_utf8(&bytes[field.payload..field.end]).unwrap_or_default();
                ty = tables.by_name(url.rsplit('/').next().unwrap_or_default());
            }
            (2, true) => value = Some(field.payload..field.end),
            _ => {}
        }
    }
    ty.zip(value)
}

/// Sorts the entries of one map. They are adjacent.
fn sort_run(bytes: &mut [u8], run: &mut Vec<(usize, usize)>) {
    let (Some((start, _)), Some((_, end))) = (run.first().copied(), run.last().copied()) else { return };
    let is_sorted = run.windows(2).all(|pair| bytes[pair[0].0..pair[0].1] <= bytes[pair[1].0..pair[1].1]);
    if run.len() > 1 && !is_sorted {
        let old = bytes[start..end].to_vec();
        run.sort_by(|a, b| old[a.0 - start..a.1 - start].cmp(&old[b.0 - start..b.1 - start]));
        let mut at = start;
        for (from, to) in run.iter() {
            bytes[at..at + (to - from)].copy_from_slice(&old[from - start..to - start]);
            at += to - from;
        }
    }
    run.clear();
}

/// The bytes of an outermost field; none when there is no such field.
pub(super) fn outermost(bytes: &[u8], number: u32) -> &[u8] {
    fields(bytes).find(|field| field.number == number).map_or(&[], |field| &bytes[field.start..field.end])
}

/// The fields of a message, up to the first malformed one.
pub(crate) fn fields(bytes: &[u8]) -> impl Iterator<Item = Field> {
    std::iter::successors(next_field(bytes, 0), |field| next_field(bytes, field.end))
}

/// The field at `at`; `None` at the end or when the bytes are malformed.
fn next_field(bytes: &[u8], at: usize) -> Option<Field> {
    let (tag, payload) = varint(bytes, at)?;
    let number = u32::try_from(tag >> 3).ok().filter(|number| *number > 0)?;
    let (payload, end, is_delimited) = match tag & 7 {
        0 => (payload, varint(bytes, payload)?.1, false),
        1 => (payload, payload.checked_add(8)?, false),
        2 => {
            let (len, payload) = varint(bytes, payload)?;
            (payload, payload.checked_add(usize::try_from(len).ok()?)?, true)
        }
        5 => (payload, payload.checked_add(4)?, false),
        _ => return None,
    };
    (end <= bytes.len()).then_some(Field { number, is_delimited, start: at, payload, end })
}

/// The varint at `at`, and its end.
pub(crate) fn varint(bytes: &[u8], at: usize) -> Option<(u64, usize)> {
    let mut value = 0;
    for (index, byte) in bytes.get(at..)?.iter().take(10).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * index as u32).min(63);
        if byte & 0x80 == 0 {
            return Some((value, at + index + 1));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;
    use prost::Message;

    use super::*;
    use crate::envoy::cluster::Cluster;
    use crate::envoy::core::Metadata;
    use crate::envoy::listener::Listener;
    use crate::envoy::string_struct;
    use crate::generators::envoy_builders::{http_options, tls_inspector};
    use crate::protocol::Protocol;
    use crate::resource_set::{ClusterResource, Origin};

    fn metadata(keys: usize) -> Metadata {
        let names: Vec<_> = (0..keys).map(|i| format!("key-{i}")).collect();
        let fields = || string_struct(names.iter().map(|name| (name.as_str(), "value")));
        Metadata { filter_metadata: names.iter().map(|name| (name.clone(), fields())).collect(), ..Default::default() }
    }

    fn canonical(message: &impl Message, name: &str) -> Vec<u8> {
        let mut bytes = message.encode_to_vec();
        canonicalize(name, &mut bytes);
        bytes
    }

    #[test]
    fn equal_messages_have_equal_bytes() {
        let listener =
            || Listener { metadata: Some(metadata(9)), listener_filters: vec![tls_inspector()], ..Default::default() };
        let encoded: BTreeSet<_> =
            (0..20).map(|_| canonical(&listener(), "envoy.config.listener.v3.Listener")).collect();
        assert_eq!(encoded.len(), 1);
        let bytes = encoded.into_iter().next().unwrap();
        assert_eq!(Listener::decode(bytes.as_slice()).unwrap(), listener());
    }

    #[test]
    fn maps_inside_of_packed_messages_are_sorted() {
        let cluster = || {
            let mut resource = ClusterResource::new(Origin::Inbound, Cluster::default());
            resource.http_options = http_options(Protocol::Http);
            let packed = crate::envoy::pack(&Listener { metadata: Some(metadata(7)), ..Default::default() });
            let mut cluster = resource.pack();
            cluster.typed_extension_protocol_options.insert("packed".to_owned(), packed);
            cluster
        };
        let encoded: BTreeSet<_> = (0..20).map(|_| canonical(&cluster(), "envoy.config.cluster.v3.Cluster")).collect();
        assert_eq!(encoded.len(), 1);
    }

    proptest! {
        #[test]
        fn any_bytes_are_survived_and_only_permuted(mut bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let mut before = bytes.clone();
            canonicalize("envoy.config.listener.v3.Listener", &mut bytes);
            before.sort_unstable();
            let mut after = bytes.clone();
            after.sort_unstable();
            prop_assert_eq!(before, after);
        }
    }
}
