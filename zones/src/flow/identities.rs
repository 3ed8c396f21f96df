//! The identities of a zone's services. Clients in other zones connect to addresses that the zone names, and accept these
//! identities there. With an identity of another zone, it could lead their calls to workloads of that zone.

use model::kinds::mesh_service::MeshService;
use model::registry::{MESH, ZONE};
use model::spiffe::SpiffeId;
use model::{Kind, Spec, Violations};

/// Maximum size of the identities of a service, and what each needs beside its text, in bytes. Clients get them once for
/// each port.
const LEN_MAX: usize = 1 << 20;
const IDENTITY_LEN: usize = 64;

/// The name of a zone that was never given one. Its identities keep this name after it has joined under another.
const UNNAMED_ZONE: &str = "default";

/// Checks that a service of `zone` has no identity in the default trust domain of another zone, even of one that has not
/// joined yet. `exists` tells whether there is a Mesh or a Zone of a name.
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

/// The zone in a default trust domain, `<mesh>.<zone>.mesh.local`. Those of other meshes count too, because meshes can trust
/// each other.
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
