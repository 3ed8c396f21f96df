//! Compresses large xDS responses. The resources of different services are nearly equal, so they shrink to about a tenth.
//!
//! The format is that of gRPC: <https://github.com/grpc/grpc/blob/master/doc/compression.md>.

use std::io::{self, Write};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::{HeaderMap, HeaderValue};
use xds::ResourceType;

use super::encode::{Encoder, PREFIX_LEN};

/// Smaller responses fit into two TLS records. Most changes are that small, and must reach many proxies fast.
const COMPRESSED_LEN_MIN: usize = 32 << 10;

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

/// Returns the whole message of an encoder that has not yielded anything yet, as a compressed gRPC message.
pub(super) fn compress(encoder: Encoder) -> io::Result<Bytes> {
    let mut gzip = GzEncoder::new(vec![1; PREFIX_LEN], Compression::fast());
    for (index, chunk) in encoder.enumerate() {
        gzip.write_all(&chunk[if index == 0 { PREFIX_LEN } else { 0 }..])?;
    }
    let mut message = gzip.finish()?;
    let len = u32::try_from(message.len() - PREFIX_LEN).map_err(io::Error::other)?;
    message[1..PREFIX_LEN].copy_from_slice(&len.to_be_bytes());
    Ok(message.into())
}

#[cfg(test)]
mod tests {
    use super::*;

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
