//! Validates the identities that a zone lists for its services. Clients in other zones connect to the addresses that the zone
//! publishes, and accept any server that presents one of the listed identities. If a zone could list an identity of another
//! zone, it could redirect the clients' calls to that other zone's workloads.

use model::kinds::mesh_service::MeshService;
use model::registry::{MESH, ZONE};
use model::spiffe::SpiffeId;
use model::{Kind, Spec, Violations};

/// The maximum total size of a service's identities, in bytes. Each identity counts once per service port, because clients
/// receive the identities once for each port.
const LEN_MAX: usize = 1 << 20;
/// The fixed overhead in bytes that is counted for each identity, in addition to the length of its text.
const IDENTITY_LEN: usize = 64;

/// The default name of a zone. A zone may issue identities under this name, and later join the global control plane under
/// another name. The earlier identities then still contain the default name.
const UNNAMED_ZONE: &str = "default";

/// Checks that a service of `zone` claims no identity of another zone. An identity belongs to a zone if it is in that zone's
/// default trust domain, even if the zone has not joined yet. `exists` tells whether a Mesh or Zone with the given name
/// exists.
pub fn check_identities(mesh: &str, spec: &Spec, zone: &str, exists: impl Fn(Kind, &str) -> bool) -> Violations {
    let mut violations = Violations::new();
    let Some(service) = spec.get::<MeshService>() else { return violations };
    let len: usize = service.identities.iter().map(|identity| IDENTITY_LEN + identity.value.len()).sum();
    if len * service.ports.len().max(1) > LEN_MAX {
        violations
            .add("spec.identities", format!("must not be longer than {LEN_MAX} bytes, counted once for each port"));
    }
    let is_foreign = |other: &&str| *other != zone && (*other != UNNAMED_ZONE || exists(ZONE, other));
    for id in service.identities.iter().filter_map(|identity| SpiffeId::parse(&identity.value).ok()) {
        if let Some(other) = zone_of_domain(id.trust_domain(), mesh, &exists).filter(is_foreign) {
            violations
                .add("spec.identities", format!("must not contain {id}: its trust domain is that of zone {other:?}"));
        }
    }
    violations
}

/// Extracts the zone from a default trust domain, `<mesh>.<zone>.mesh.local`. The trust domains of other meshes are recognized
/// too, because meshes can trust each other.
fn zone_of_domain<'a>(domain: &'a str, mesh: &str, exists: impl Fn(Kind, &str) -> bool) -> Option<&'a str> {
    let both = domain.strip_suffix(".mesh.local")?;
    let in_own_mesh = both.strip_prefix(mesh).and_then(|rest| rest.strip_prefix('.'));
    let mut splits = both.match_indices('.').map(|(dot, _)| (&both[..dot], &both[dot + 1..]));
    in_own_mesh.or_else(|| splits.find(|(mesh, zone)| exists(MESH, mesh) || exists(ZONE, zone)).map(|(_, zone)| zone))
}

#[cfg(test)]
mod tests {
    use model::registry::MESH_SERVICE;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_service_has_no_identity_of_another_zone() {
        for (id, is_taken) in [
            ("spiffe://default.east.mesh.local/workload/web", true),
            ("spiffe://default.default.mesh.local/workload/web", true),
            ("spiffe://example.org/workload/web", true),
            ("spiffe://default.west.mesh.local/workload/bank", false),
            ("spiffe://other.north.mesh.local/workload/bank", false),
            ("spiffe://bank.future.mesh.local/workload/bank", false),
            ("spiffe://bank.east.mesh.local/workload/web", true),
            ("spiffe://custom.name.mesh.local/workload/web", true),
            (&"a".repeat(LEN_MAX), false),
        ] {
            let spec =
                json!({"ports": [{"port": 80}, {"port": 81}], "identities": [{"type": "SpiffeID", "value": id}]});
            let spec = (MESH_SERVICE.codec.decode)(spec).unwrap();
            assert_eq!(
                check_identities("default", &spec, "east", |kind, name| [(ZONE, "north"), (MESH, "bank")]
                    .contains(&(kind, name)))
                .is_empty(),
                is_taken,
                "{id:.60}"
            );
        }
    }
}
