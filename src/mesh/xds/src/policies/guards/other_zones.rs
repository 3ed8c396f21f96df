//! Keeps plain text from the addresses that other zones name.
//!
//! A proxy without an identity gets no such endpoints. But when it gets one, Envoy gives the endpoints of the new cluster to the former
//! one too, which serves until the new one is warm. So the former one must be unable to use them.

use model::labels::MESH;

use crate::envoy::cluster::cluster::TransportSocketMatch;
use crate::envoy::tls::common_tls_context::ValidationContextType;
use crate::envoy::tls::{CertificateValidationContext, CommonTlsContext, UpstreamTlsContext};
use crate::generators::outbound::spans_zones;
use crate::generators::tls::{plaintext_match, transport_socket};
use crate::resource_set::{ClusterResource, Origin, ResourceSet};

/// In a cluster without TLS that can get endpoints of other zones, only those of the proxy's own `zone` accept connections.
pub(crate) fn refuse_plain_text(zone: &str, set: &mut ResourceSet) {
    let outbounds = set.clusters.values_mut().filter(|resource| resource.origin == Origin::Outbound);
    for ClusterResource { destination, cluster, .. } in outbounds {
        let Some(destination) = destination.as_ref().filter(|kri| spans_zones(kri, zone)) else { continue };
        if cluster.transport_socket.is_none() && cluster.transport_socket_matches.is_empty() {
            // Only endpoints of this zone have the tag of their mesh. That of their zone can be a former name.
            cluster.transport_socket_matches =
                vec![plaintext_match("own_zone", (MESH, &destination.mesh)), refusing_all()];
        }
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
