//! Keeps plain text from the addresses that other zones name.
//!
//! A proxy without an identity gets no such endpoints. But when it gets one, Envoy gives the endpoints of the new cluster to the former
//! one too, which serves until the new one is warm. So the former one must be unable to use them.

use envoy_types::pb::envoy::extensions::transport_sockets::raw_buffer::v3::RawBuffer;
use model::labels::MESH;

use crate::envoy::cluster::cluster::TransportSocketMatch;
use crate::envoy::core::{TransportSocket, transport_socket::ConfigType};
use crate::envoy::tls::common_tls_context::ValidationContextType;
use crate::envoy::tls::{CertificateValidationContext, CommonTlsContext, UpstreamTlsContext};
use crate::envoy::{pack, string_struct};
use crate::generators::outbound::spans_zones;
use crate::generators::tls::transport_socket;
use crate::resource_set::{ClusterResource, Origin, ResourceSet};

/// In a cluster without TLS that can get endpoints of other zones, only those of the proxy's own `zone` accept connections.
pub(crate) fn refuse_plain_text(zone: &str, set: &mut ResourceSet) {
    let outbounds = set.clusters.values_mut().filter(|resource| resource.origin == Origin::Outbound);
    for ClusterResource { destination, cluster, .. } in outbounds {
        let Some(destination) = destination.as_ref().filter(|kri| spans_zones(kri, zone)) else { continue };
        if cluster.transport_socket.is_none() && cluster.transport_socket_matches.is_empty() {
            cluster.transport_socket_matches = vec![plain_text_to_dataplanes(&destination.mesh), refusing_all()];
        }
    }
}

/// Only endpoints that are Dataplanes have the tag of their mesh. That of their zone can be a former name.
fn plain_text_to_dataplanes(mesh: &str) -> TransportSocketMatch {
    let config_type = Some(ConfigType::TypedConfig(pack(&RawBuffer::default())));
    TransportSocketMatch {
        name: "own_zone".to_owned(),
        r#match: Some(string_struct([(MESH, mesh)])),
        transport_socket: Some(TransportSocket { name: "envoy.transport_sockets.raw_buffer".to_owned(), config_type }),
    }
}

/// TLS that requires a certificate whose SHA-256 is zero.
fn refusing_all() -> TransportSocketMatch {
    let nobody = CertificateValidationContext { verify_certificate_hash: vec!["0".repeat(64)], ..Default::default() };
    let validation_context_type = Some(ValidationContextType::ValidationContext(nobody));
    let common_tls_context = Some(CommonTlsContext { validation_context_type, ..Default::default() });
    let context = UpstreamTlsContext { common_tls_context, ..Default::default() };
    TransportSocketMatch {
        name: "other_zones".to_owned(),
        r#match: None,
        transport_socket: Some(transport_socket(&context)),
    }
}
