//! Compresses large xDS responses. The resources of different services are nearly equal, so they shrink to about a tenth.
//!
//! The format is that of gRPC: <https://github.com/grpc/grpc/blob/master/doc/compression.md>. Deflate blocks can be joined,
//! so the resources that proxies share are encoded and compressed once for all that get them.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use flate2::{Compress, Compression, Crc, FlushCompress};
use http::{HeaderMap, HeaderValue};
use xds::{ContentHash, EncodedResource, ResourceType, VersionedResource};

use super::encode::{Encoder, PREFIX_LEN};

/// Smaller responses fit into two TLS records. Most changes are that small, and must reach many proxies fast.
const COMPRESSED_LEN_MIN: usize = 32 << 10;
/// A gzip header without a name or a time (RFC 1952).
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
/// An empty deflate block that ends the stream (RFC 1951).
const LAST_BLOCK: [u8; 2] = [3, 0];
/// Fewer resources are compressed with the rest of their response, to which they are similar.
const SHARED_RESOURCES_MIN: usize = 16;
/// The limits of what a thread keeps: the number of lists of resources, and their compressed bytes.
const KEPT_LISTS_MAX: usize = 32;
const KEPT_LEN_MAX: usize = 4 << 20;

thread_local! {
    /// The connections of proxies stay on their threads, so these need no lock.
    static COMPRESSOR: RefCell<Compressor> = RefCell::new(Compressor::new());
}

/// Whether the responses of a stream may be compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResponseEncoding {
    Identity,
    Gzip,
}

impl ResponseEncoding {
    /// Reads what the client accepts. `kuma-dp` accepts gzip; an Envoy that connects itself does not.
    pub(crate) fn negotiate(request: &HeaderMap) -> Self {
        let values = request.get_all("grpc-accept-encoding").iter().filter_map(|value| value.to_str().ok());
        let accepts_gzip = values.flat_map(|value| value.split(',')).any(|name| name.trim() == "gzip");
        if accepts_gzip { Self::Gzip } else { Self::Identity }
    }

    pub(crate) fn add_header(self, response: &mut HeaderMap) {
        if self == Self::Gzip {
            response.insert("grpc-encoding", HeaderValue::from_static("gzip"));
        }
    }

    /// Secrets are never compressed, because the length of the result would tell something about them.
    pub(super) fn should_compress(self, ty: ResourceType, len: usize) -> bool {
        self == Self::Gzip && ty != ResourceType::Secret && len >= COMPRESSED_LEN_MIN
    }
}

/// Returns the whole message of an encoder as a compressed gRPC message.
pub(super) fn compress(encoder: &Encoder) -> io::Result<Bytes> {
    COMPRESSOR.with_borrow_mut(|compressor| compressor.compress(encoder))
}

/// Deflate blocks that end at a byte, and refer to nothing before them.
struct Blocks {
    bytes: Vec<u8>,
    checksum: Crc,
}

/// The compressed form of some resources. A weak reference keeps its allocation, so the address is not reused.
struct KeptList {
    resources: Vec<(Weak<EncodedResource>, ContentHash)>,
    blocks: Rc<Blocks>,
}

impl KeptList {
    fn is_for(&self, entries: &[VersionedResource]) -> bool {
        let kept = self.resources.iter().map(|(resource, version)| (resource.as_ptr(), *version));
        self.resources.len() == entries.len()
            && kept.eq(entries.iter().map(|it| (Arc::as_ptr(&it.resource), it.version)))
    }
}

struct Compressor {
    deflate: Compress,
    /// The most recently used one first.
    kept: VecDeque<KeptList>,
}

impl Compressor {
    fn new() -> Self {
        Self { deflate: Compress::new(Compression::fast(), false), kept: VecDeque::new() }
    }

    fn compress(&mut self, encoder: &Encoder) -> io::Result<Bytes> {
        let shared = find_shared(&encoder.response().upserts);
        let [before, after] = encoder.encode_around(&shared).map(|bytes| self.deflate(&bytes));
        let mut message = [&[1; PREFIX_LEN][..], &GZIP_HEADER].concat();
        let mut checksum = Crc::new();
        let middle = (!shared.is_empty()).then(|| self.deflate_shared(encoder, shared)).transpose()?;
        for blocks in [Some(&before?), middle.as_deref(), Some(&after?)].into_iter().flatten() {
            message.extend(&blocks.bytes);
            checksum.combine(&blocks.checksum);
        }
        message.extend(LAST_BLOCK);
        message.extend([checksum.sum(), checksum.amount()].map(u32::to_le_bytes).as_flattened());
        let len = u32::try_from(message.len() - PREFIX_LEN).map_err(io::Error::other)?;
        message[1..PREFIX_LEN].copy_from_slice(&len.to_be_bytes());
        Ok(message.into())
    }

    fn deflate_shared(&mut self, encoder: &Encoder, range: Range<usize>) -> io::Result<Rc<Blocks>> {
        let entries = &encoder.response().upserts[range.clone()];
        let list = match self.kept.iter().position(|list| list.is_for(entries)).and_then(|at| self.kept.remove(at)) {
            Some(list) => list,
            None => KeptList {
                resources: entries.iter().map(|it| (Arc::downgrade(&it.resource), it.version)).collect(),
                blocks: Rc::new(self.deflate(&encoder.encode_resources(range))?),
            },
        };
        let blocks = Rc::clone(&list.blocks);
        self.kept.push_front(list);
        self.kept.truncate(KEPT_LISTS_MAX);
        while self.kept.iter().map(|list| list.blocks.bytes.len()).sum::<usize>() > KEPT_LEN_MAX {
            self.kept.pop_back();
        }
        Ok(blocks)
    }

    fn deflate(&mut self, plain: &[u8]) -> io::Result<Blocks> {
        let mut checksum = Crc::new();
        checksum.update(plain);
        self.deflate.reset();
        let mut bytes = Vec::new();
        // The flush is complete when it leaves room in the output.
        while bytes.len() == bytes.capacity() {
            bytes.reserve(plain.len() / 8 + 64);
            let read = usize::try_from(self.deflate.total_in()).map_err(io::Error::other)?;
            self.deflate.compress_vec(&plain[read..], &mut bytes, FlushCompress::Sync)?;
        }
        Ok(Blocks { bytes, checksum })
    }
}

/// The longest series of resources that are equal for all proxies that call their destinations; empty if it is short.
fn find_shared(upserts: &[VersionedResource]) -> Range<usize> {
    let is_shared = |it: &VersionedResource| it.resource.name.starts_with("kri_") && it.resource.body.is_same_for_all();
    let mut longest = 0..0;
    let mut start = 0;
    for series in upserts.split(|entry| !is_shared(entry)) {
        if series.len() >= SHARED_RESOURCES_MIN.max(longest.len()) {
            longest = start..start + series.len();
        }
        start += series.len() + 1;
    }
    longest
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use flate2::read::GzDecoder;
    use xds::session::{DeltaResponse, Nonce};

    use super::*;

    #[test]
    fn shared_resources_are_compressed_once_and_each_proxy_reads_its_own_message() {
        let build = |name: String| {
            let hash = ContentHash::from_content(name.as_bytes());
            let lines = (0..300).map(|line| format!("{name}: {}", ContentHash::from_content(&[line as u8])));
            let body = String::from_iter(lines).into_bytes().into();
            let resource = Arc::new(EncodedResource { ty: ResourceType::Cluster, name: name.into(), hash, body });
            VersionedResource { resource, version: hash }
        };
        let shared = Vec::from_iter((0..40).map(|number| build(format!("kri_{number}"))));
        let mut renewed = shared.clone();
        renewed[7].version = ContentHash(7);
        let mut compressor = Compressor::new();
        for (nonce, resources, kept) in [(1, &shared[..3], 0), (2, &shared, 1), (3, &shared, 1), (4, &renewed, 2)] {
            let [first, last] = ["admin", "self"].map(|name| vec![build(format!("{name}_{nonce}"))]);
            let upserts = [&first, resources, &last].concat();
            let response = DeltaResponse {
                ty: ResourceType::Cluster,
                nonce: Nonce(nonce),
                revision: nonce,
                upserts,
                values: Arc::default(),
                removals: vec!["gone".into()],
            };
            let encoder = Encoder::new(response, "cp".into());
            let message = compressor.compress(&encoder).unwrap();
            let mut plain = Vec::new();
            GzDecoder::new(&message[PREFIX_LEN..]).read_to_end(&mut plain).unwrap();
            assert!(plain == Vec::from_iter(encoder.flatten())[PREFIX_LEN..], "{nonce}");
            assert_eq!(compressor.kept.len(), kept);
        }
    }

    #[test]
    fn only_large_responses_without_secrets_are_compressed_for_a_client_that_asks() {
        for (accepted, ty, len, expected) in [
            ("gzip,identity", ResourceType::Cluster, 100_000, true),
            ("identity, gzip", ResourceType::Listener, 100_000, true),
            ("gzip", ResourceType::Cluster, 1_000, false),
            ("gzip", ResourceType::Secret, 100_000, false),
            ("zstd", ResourceType::Cluster, 100_000, false),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("grpc-accept-encoding", HeaderValue::from_static(accepted));
            assert_eq!(ResponseEncoding::negotiate(&headers).should_compress(ty, len), expected, "{accepted} {ty:?}");
        }
        assert_eq!(ResponseEncoding::negotiate(&HeaderMap::new()), ResponseEncoding::Identity);
    }
}
