//! The protobuf messages and gRPC services between a global control plane and its zones, generated from the files in
//! `proto/`.
//!
//! - [`zone_link`] is this project's own protocol.
//! - [`kds`] is the protocol of Kuma's control planes.
//! - `bounded` decodes a message only if its number of fields is within a limit, because a short message can otherwise use
//!   much memory.

mod bounded;

pub use bounded::{BadMessage, BoundedCodec, BoundedDecoder, decode_bounded, decode_within};

/// The link between a zone and its global control plane.
#[allow(missing_docs, clippy::all, reason = "generated; the documentation stands in proto/zone_link.proto")]
pub mod zone_link {
    tonic::include_proto!("kuma.zones.v1");
}

/// KDS, which Kuma's control planes speak.
#[allow(missing_docs, clippy::all, reason = "generated; the documentation stands in proto/kds.proto")]
pub mod kds {
    tonic::include_proto!("kuma.mesh.v1alpha1");

    /// Describes the specs that KDS carries as protobuf: a `FileDescriptorSet`.
    pub const RESOURCES: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/resources.bin"));
}
