//! Encodes `DeltaDiscoveryResponse` by hand: each resource is encoded once for all proxies, and large
//! resources are sent without a copy.
//!
//! Field numbers: `DeltaDiscoveryResponse` {system_version_info 1, resources 2, type_url 4, nonce 5,
//! removed_resources 6, control_plane 7}, `Resource` {version 1, resource 2, name 3}, `Any`
//! {type_url 1, value 2}, `ControlPlane` {identifier 1}.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::{BufMut, Bytes, BytesMut};
use xds::proxy_config::Body;
use xds::session::DeltaResponse;
use xds::{ResourceType, VersionedResource};

/// Resources of at least this size in bytes are shared. Copying a smaller one is cheaper than an HTTP
/// frame of its own.
const SHARE_LEN_MIN: usize = 8 * 1024;

/// A list of endpoint sets of at least this size in bytes is shared as a whole.
const SHARE_LIST_LEN_MIN: usize = 64 * 1024;

/// The last such list. Proxies that connect together get the same one, and it is most of their configuration.
static LAST_LIST: Mutex<Option<Arc<EncodedList>>> = Mutex::new(None);

/// Protobuf wire type of strings, bytes and messages.
const LENGTH_DELIMITED: u64 = 2;

/// Length of the prefix of a gRPC message.
pub(super) const PREFIX_LEN: usize = 5;

/// A response as one gRPC message, in consecutive pieces.
pub(crate) fn encode(response: &DeltaResponse, control_plane: &str) -> VecDeque<Bytes> {
    let type_url = response.ty.type_url();
    let version = response.revision.to_string();
    let nonce = response.nonce.to_string();
    let list_len: usize =
        response.upserts.iter().map(|entry| field_len(ResourceLens::of(entry, type_url).resource)).sum();

    let len = field_len(version.len())
        + list_len
        + field_len(type_url.len())
        + field_len(nonce.len())
        + response.removals.iter().map(|name| field_len(name.len())).sum::<usize>()
        + field_len(field_len(control_plane.len()));

    let is_shared = response.ty == ResourceType::Endpoint && list_len >= SHARE_LIST_LEN_MIN;
    let list = is_shared.then(|| EncodedList::shared(&response.upserts, list_len));
    let shared_len = if is_shared { list_len } else { shared_len(&response.upserts) };
    let mut pieces = Pieces::with_capacity(PREFIX_LEN + len - shared_len);
    pieces.buffer.put_u8(0);
    pieces.buffer.put_u32(u32::try_from(len).unwrap_or(u32::MAX));
    pieces.text(1, &version);
    match list {
        Some(list) => pieces.append(list.pieces.iter().cloned()),
        None => response.upserts.iter().for_each(|entry| pieces.resource(entry, type_url)),
    }
    pieces.text(4, type_url);
    pieces.text(5, &nonce);
    for name in &response.removals {
        pieces.text(6, name);
    }
    pieces.head(7, field_len(control_plane.len()));
    pieces.text(1, control_plane);
    pieces.finish()
}

/// The size of those resources that are not copied, in bytes.
fn shared_len(entries: &[VersionedResource]) -> usize {
    entries
        .iter()
        .flat_map(|entry| entry.resource.body.pieces())
        .map(Bytes::len)
        .filter(|len| *len >= SHARE_LEN_MIN)
        .sum()
}

/// Endpoint sets as the field `resources`.
struct EncodedList {
    entries: Vec<VersionedResource>,
    pieces: VecDeque<Bytes>,
}

impl EncodedList {
    /// The last list if it has the very same resources; otherwise a new one of `len` bytes.
    fn shared(entries: &[VersionedResource], len: usize) -> Arc<Self> {
        let last = || LAST_LIST.lock().unwrap_or_else(PoisonError::into_inner);
        let id = |entry: &VersionedResource| (Arc::as_ptr(&entry.resource), entry.version);
        let known = last().clone();
        if let Some(known) = known.filter(|known| known.entries.iter().map(id).eq(entries.iter().map(id))) {
            return known;
        }
        let mut pieces = Pieces::with_capacity(len - shared_len(entries));
        entries.iter().for_each(|entry| pieces.resource(entry, ResourceType::Endpoint.type_url()));
        let list = Arc::new(Self { entries: entries.to_vec(), pieces: pieces.finish() });
        *last() = Some(Arc::clone(&list));
        list
    }
}

/// Lengths of the nested messages.
#[derive(Clone, Copy)]
struct ResourceLens {
    resource: usize,
    any: usize,
}

impl ResourceLens {
    fn of(entry: &VersionedResource, type_url: &str) -> Self {
        let any = field_len(type_url.len()) + field_len(entry.resource.body.len());
        let resource = field_len(VERSION_LEN) + field_len(any) + field_len(entry.resource.name.len());
        Self { resource, any }
    }
}

/// Length of a version: 16 hexadecimal digits.
const VERSION_LEN: usize = 16;

/// Length of a field whose number is below 16, with `content` bytes of content.
fn field_len(content: usize) -> usize {
    1 + varint_len(content) + content
}

fn varint_len(value: usize) -> usize {
    let bits = (usize::BITS - (value | 1).leading_zeros()) as usize;
    bits.div_ceil(7)
}

struct Pieces {
    done: VecDeque<Bytes>,
    buffer: BytesMut,
}

impl Pieces {
    fn with_capacity(len: usize) -> Self {
        Self { done: VecDeque::new(), buffer: BytesMut::with_capacity(len) }
    }

    fn append(&mut self, shared: impl IntoIterator<Item = Bytes>) {
        self.done.push_back(self.buffer.split().freeze());
        self.done.extend(shared);
    }

    fn head(&mut self, field: u64, len: usize) {
        self.varint(field << 3 | LENGTH_DELIMITED);
        self.varint(len as u64);
    }

    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.buffer.put_u8((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        self.buffer.put_u8(value as u8);
    }

    fn text(&mut self, field: u64, text: &str) {
        self.head(field, text.len());
        self.buffer.put_slice(text.as_bytes());
    }

    fn resource(&mut self, entry: &VersionedResource, type_url: &str) {
        let lens = ResourceLens::of(entry, type_url);
        self.head(2, lens.resource);
        self.head(1, VERSION_LEN);
        self.buffer.put_slice(&entry.version.hex_digits());
        self.head(2, lens.any);
        self.text(1, type_url);
        self.shared(2, &entry.resource.body);
        self.text(3, &entry.resource.name);
    }

    fn shared(&mut self, field: u64, body: &Body) {
        self.head(field, body.len());
        for piece in body.pieces() {
            if piece.len() < SHARE_LEN_MIN {
                self.buffer.put_slice(piece);
            } else {
                self.append([piece.clone()]);
            }
        }
    }

    fn finish(mut self) -> VecDeque<Bytes> {
        if !self.buffer.is_empty() {
            self.done.push_back(self.buffer.freeze());
        }
        self.done
    }
}

#[cfg(test)]
mod tests {
    use envoy_types::pb::envoy::service::discovery::v3::DeltaDiscoveryResponse;
    use prost::Message;
    use xds::session::Nonce;
    use xds::{ContentHash, EncodedResource};

    use super::*;

    fn entry(name: &str, len: usize) -> VersionedResource {
        let body = Bytes::from(vec![7; len]);
        let hash = ContentHash::of(&body);
        let resource =
            Arc::new(EncodedResource { ty: ResourceType::Cluster, name: name.into(), hash, body: body.into() });
        VersionedResource { resource, version: hash }
    }

    #[test]
    fn a_protobuf_decoder_reads_what_was_written() {
        let response = DeltaResponse {
            ty: ResourceType::Cluster,
            nonce: Nonce(300),
            revision: 77,
            upserts: vec![entry("tiny", 1), entry("small", 200), entry("large", 20_000), entry("last", 9_000)],
            removals: vec!["gone".into(), "x".repeat(200).into()],
        };
        let pieces = encode(&response, "cp-1");
        assert!(
            pieces.iter().any(|piece| piece.as_ptr() == response.upserts[2].resource.body.bytes().as_ptr()),
            "shared"
        );

        let wire: Vec<u8> = pieces.into_iter().flatten().collect();
        let len = u32::from_be_bytes(wire[1..5].try_into().unwrap()) as usize;
        assert_eq!((wire[0], len), (0, wire.len() - PREFIX_LEN));
        let decoded = DeltaDiscoveryResponse::decode(&wire[PREFIX_LEN..]).unwrap();
        assert_eq!(decoded.encoded_len(), len, "no field is unknown to the decoder");
        assert_eq!((&*decoded.nonce, &*decoded.system_version_info), ("300", "77"));
        assert_eq!(decoded.type_url, ResourceType::Cluster.type_url());
        assert_eq!(decoded.control_plane.unwrap().identifier, "cp-1");
        assert_eq!(decoded.removed_resources, ["gone".to_owned(), "x".repeat(200)]);
        for (entry, read) in response.upserts.iter().zip(&decoded.resources) {
            let any = read.resource.as_ref().unwrap();
            assert_eq!((&*read.name, &read.version), (&*entry.resource.name, &entry.version.to_string()));
            assert_eq!(
                (&*any.type_url, &any.value[..]),
                (ResourceType::Cluster.type_url(), &entry.resource.body.bytes()[..])
            );
        }
    }

    #[test]
    fn only_the_very_same_endpoints_are_shared() {
        let list = |len| (0..100).map(|n| entry(&n.to_string(), len)).collect::<Vec<_>>();
        let (first, mut forged) = (list(1000), list(1001));
        forged.iter_mut().zip(&first).for_each(|(forged, first)| forged.version = first.version);
        let encoded = [(1, &first), (2, &first), (3, &forged)].map(|(nonce, upserts)| {
            let (ty, removals) = (ResourceType::Endpoint, vec!["gone".into()]);
            let pieces = encode(
                &DeltaResponse { ty, nonce: Nonce(nonce), revision: 1, upserts: upserts.clone(), removals },
                "cp",
            );
            let wire: Vec<u8> = pieces.iter().flatten().copied().collect();
            let decoded = DeltaDiscoveryResponse::decode(&wire[PREFIX_LEN..]).unwrap();
            assert_eq!(wire[1..PREFIX_LEN], u32::try_from(decoded.encoded_len()).unwrap().to_be_bytes());
            assert_eq!((decoded.nonce, decoded.removed_resources.len()), (nonce.to_string(), 1));
            let bodies = decoded.resources.iter().map(|read| &read.resource.as_ref().unwrap().value[..]);
            assert!(bodies.eq(upserts.iter().map(|entry| entry.resource.body.bytes().to_vec())));
            pieces
        });
        assert_eq!(encoded[0][1].as_ptr(), encoded[1][1].as_ptr());
    }
}
