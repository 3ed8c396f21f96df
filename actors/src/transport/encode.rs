//! A hand-written encoder for `DeltaDiscoveryResponse`. The encoder produces each chunk only when the connection can accept
//! it, so the complete encoded responses of many proxies are never in memory at the same time.
//!
//! Field numbers: `DeltaDiscoveryResponse` {system_version_info 1, resources 2, type_url 4, nonce 5,
//! removed_resources 6, control_plane 7}, `Resource` {version 1, resource 2, name 3}, `Any`
//! {type_url 1, value 2}, `ControlPlane` {identifier 1}.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use xds::proxy_config::BodySink;
use xds::session::DeltaResponse;
use xds::{ProxyValues, VersionedResource};

/// The size of a chunk in bytes. Together with its HTTP/2 frame header, a chunk fills one TLS record.
const CHUNK_LEN: usize = 16 * 1024 - 9;

/// Extra buffer space, in bytes, for the part of a resource that overflows a chunk.
const SPARE_LEN: usize = 4 * 1024;

/// Protobuf wire type of strings, bytes and messages.
const LENGTH_DELIMITED: u64 = 2;

/// Length in bytes of the prefix of a gRPC message: a compression flag and a four-byte length.
pub(super) const PREFIX_LEN: usize = 5;

/// Encodes a protobuf message as a gRPC message, with its length prefix. Used for messages other than xDS responses.
pub(crate) fn encode_message(message: &impl prost::Message) -> Vec<u8> {
    let body = message.encode_to_vec();
    [&[0][..], &u32::try_from(body.len()).unwrap_or(u32::MAX).to_be_bytes(), &body].concat()
}

/// Encodes a response as one gRPC message, and yields it in consecutive chunks.
pub(super) struct Encoder {
    response: DeltaResponse,
    control_plane: Arc<str>,
    /// The number of resources written so far; `None` once the end of the message is written too.
    written: Option<usize>,
    /// The number of bytes that were not yielded yet.
    remaining_len: usize,
    chunks: Chunks,
}

impl Encoder {
    pub(super) fn new(response: DeltaResponse, control_plane: Arc<str>) -> Self {
        let resources = response
            .upserts
            .iter()
            .map(|entry| field_len(ResourceLens::measure(entry, response.ty.type_url(), &response.values).resource));
        let len = field_len(decimal_len(response.revision))
            + resources.sum::<usize>()
            + field_len(response.ty.type_url().len())
            + field_len(decimal_len(response.nonce.0))
            + response.removals.iter().map(|name| field_len(name.len())).sum::<usize>()
            + field_len(field_len(control_plane.len()));
        let mut chunks = Chunks::default();
        chunks.reserve(PREFIX_LEN + len);
        chunks.buffer.put_u8(0);
        chunks.buffer.put_u32(u32::try_from(len).unwrap_or(u32::MAX));
        chunks.start(&response);
        Self { response, control_plane, written: Some(0), remaining_len: PREFIX_LEN + len, chunks }
    }

    /// The number of bytes that were not yielded yet.
    pub(super) fn remaining_len(&self) -> usize {
        self.remaining_len
    }

    /// The message without its prefix and without the resources in `omitted`: what precedes them, and what follows them.
    pub(super) fn encode_around(&self, omitted: &Range<usize>) -> [Vec<u8>; 2] {
        let [mut before, mut after] = [Chunks::default(), Chunks::default()];
        before.start(&self.response);
        before.resources(&self.response, 0..omitted.start);
        after.resources(&self.response, omitted.end..self.response.upserts.len());
        after.end(&self.response, &self.control_plane);
        [before, after].map(Chunks::into_bytes)
    }

    /// Only these resources of the message.
    pub(super) fn encode_resources(&self, range: Range<usize>) -> Vec<u8> {
        let mut chunks = Chunks::default();
        chunks.resources(&self.response, range);
        chunks.into_bytes()
    }

    pub(super) fn response(&self) -> &DeltaResponse {
        &self.response
    }
}

impl Iterator for Encoder {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        loop {
            if let Some(chunk) = self.chunks.take() {
                self.remaining_len -= chunk.len();
                return Some(chunk);
            }
            let written = self.written.take()?;
            self.chunks.reserve(self.remaining_len);
            if written < self.response.upserts.len() {
                self.chunks.resources(&self.response, written..written + 1);
                self.written = Some(written + 1);
            } else {
                self.chunks.end(&self.response, &self.control_plane);
            }
        }
    }
}

/// The encoded lengths of one `Resource` message, of its `Any` field, and of the body inside the `Any`.
#[derive(Clone, Copy)]
struct ResourceLens {
    resource: usize,
    any: usize,
    body: usize,
}

impl ResourceLens {
    fn measure(entry: &VersionedResource, type_url: &str, values: &ProxyValues) -> Self {
        let body = entry.resource.body.len(values);
        let any = field_len(type_url.len()) + field_len(body);
        let resource = field_len(VERSION_LEN) + field_len(any) + field_len(entry.resource.name.len());
        Self { resource, any, body }
    }
}

/// Length of a resource version: 16 hexadecimal digits.
const VERSION_LEN: usize = 16;

/// The encoded length of a length-delimited field with `content` bytes of payload. The field number must be below 16, so
/// that the tag fits into one byte.
fn field_len(content: usize) -> usize {
    1 + varint_len(content) + content
}

fn varint_len(value: usize) -> usize {
    let bits = (usize::BITS - (value | 1).leading_zeros()) as usize;
    bits.div_ceil(7)
}

fn decimal_len(value: u64) -> usize {
    value.max(1).ilog10() as usize + 1
}

/// Buffers the encoded bytes that the encoder has not yielded yet.
#[derive(Default)]
struct Chunks {
    done: VecDeque<Bytes>,
    /// The bytes that follow the chunks in `done`.
    buffer: BytesMut,
}

impl Chunks {
    /// Reserves space for the next chunk, given that `remaining_len` bytes of the message remain.
    fn reserve(&mut self, remaining_len: usize) {
        self.buffer.reserve(remaining_len.min(CHUNK_LEN + SPARE_LEN).saturating_sub(self.buffer.len()));
    }

    /// The next chunk, if it is complete.
    fn take(&mut self) -> Option<Bytes> {
        let is_full = self.buffer.len() >= CHUNK_LEN;
        self.done.pop_front().or_else(|| is_full.then(|| self.buffer.split_to(CHUNK_LEN).freeze()))
    }

    fn flush(&mut self) {
        self.done.push_back(std::mem::take(&mut self.buffer).freeze());
    }

    fn into_bytes(mut self) -> Vec<u8> {
        self.flush();
        self.done.make_contiguous().concat()
    }

    fn start(&mut self, response: &DeltaResponse) {
        self.text(1, &response.revision.to_string());
    }

    fn resources(&mut self, response: &DeltaResponse, range: Range<usize>) {
        response.upserts[range].iter().for_each(|entry| self.resource(entry, response.ty.type_url(), &response.values));
    }

    fn end(&mut self, response: &DeltaResponse, control_plane: &str) {
        self.text(4, response.ty.type_url());
        self.text(5, &response.nonce.to_string());
        for name in &response.removals {
            self.text(6, name);
        }
        self.head(7, field_len(control_plane.len()));
        self.text(1, control_plane);
        self.flush();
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

    fn resource(&mut self, entry: &VersionedResource, type_url: &str, values: &ProxyValues) {
        let lens = ResourceLens::measure(entry, type_url, values);
        self.head(2, lens.resource);
        self.head(1, VERSION_LEN);
        self.buffer.put_slice(&entry.version.hex_digits());
        self.head(2, lens.any);
        self.text(1, type_url);
        self.head(2, lens.body);
        entry.resource.body.write(values, self);
        self.text(3, &entry.resource.name);
    }
}

impl BodySink for Chunks {
    fn copy(&mut self, bytes: &[u8]) {
        self.buffer.put_slice(bytes);
    }

    fn share(&mut self, bytes: &Bytes, range: Range<usize>) {
        if range.len() < CHUNK_LEN {
            self.copy(&bytes[range]);
        } else {
            self.flush();
            self.done.push_back(bytes.slice(range));
        }
    }
}

#[cfg(test)]
mod tests {
    use envoy_types::pb::envoy::service::discovery::v3::DeltaDiscoveryResponse;
    use prost::Message;
    use xds::session::Nonce;
    use xds::{ContentHash, EncodedResource, ResourceType};

    use super::*;

    fn entry(name: &str, len: usize) -> VersionedResource {
        let body = Bytes::from(vec![7; len]);
        let hash = ContentHash::from_content(&body);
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
            values: Arc::default(),
            upserts: vec![entry("tiny", 1), entry("small", 200), entry("large", 20_000), entry("last", 9_000)],
            removals: vec!["gone".into(), "x".repeat(200).into()],
        };
        let pieces: Vec<_> = Encoder::new(response.clone(), "cp-1".into()).collect();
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
    fn a_large_response_is_encoded_only_as_far_as_it_is_taken() {
        let upserts = (0..500).map(|n| entry(&n.to_string(), 10 * n)).collect();
        let response = DeltaResponse {
            ty: ResourceType::Cluster,
            nonce: Nonce(10),
            revision: 0,
            values: Arc::default(),
            upserts,
            removals: Vec::new(),
        };
        let mut encoder = Encoder::new(response, "cp".into());
        let mut wire = Vec::new();
        let len = encoder.remaining_len();
        while let Some(chunk) = encoder.next() {
            assert!(chunk.len() == CHUNK_LEN || encoder.remaining_len() == 0);
            assert!(encoder.chunks.done.is_empty() && encoder.chunks.buffer.len() < CHUNK_LEN);
            wire.extend(chunk);
        }
        let decoded = DeltaDiscoveryResponse::decode(&wire[PREFIX_LEN..]).unwrap();
        assert_eq!((wire.len(), decoded.resources.len()), (len, 500));
    }
}
