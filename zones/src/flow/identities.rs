//! The identities of a zone's services. Clients in other zones connect to addresses that the zone names, and accept these
//! identities there. With an identity of another zone, it could lead their calls to workloads of that zone.

use model::kinds::mesh_service::MeshService;
use model::spiffe::{self, SpiffeId};
use model::{Labels, Spec, Violations};

/// Maximum size of the identities of a service, in bytes. Clients get them once for each port.
const LEN_MAX: usize = 1 << 20;

/// Checks that a service has no identity in the default trust domain of one of the `other_zones`.
pub fn check_identities<'a>(mesh: &str, spec: &Spec, other_zones: impl Iterator<Item = &'a str>) -> Violations {
    let mut faults = Violations::new();
    let Some(service) = spec.get::<MeshService>() else { return faults };
    let len: usize = service.identities.iter().map(|identity| identity.value.len()).sum();
    if len * service.ports.len() > LEN_MAX {
        faults.add("spec.identities", format!("must not be longer than {LEN_MAX} bytes, counted once for each port"));
    }
    let ids: Vec<_> = service.identities.iter().filter_map(|identity| SpiffeId::parse(&identity.value).ok()).collect();
    for zone in other_zones {
        let domain = spiffe::trust_domain(None, mesh, &Labels::new(), zone).unwrap_or_default();
        if let Some(id) = ids.iter().find(|id| id.trust_domain() == domain) {
            faults.add("spec.identities", format!("must not contain {id}: its trust domain is that of zone {zone:?}"));
        }
    }
    faults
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
            ("spiffe://example.org/workload/web", true),
            ("spiffe://default.west.mesh.local/workload/bank", false),
            (&"a".repeat(LEN_MAX), false),
        ] {
            let spec =
                json!({"ports": [{"port": 80}, {"port": 81}], "identities": [{"type": "SpiffeID", "value": id}]});
            let spec = (MESH_SERVICE.codec.decode)(spec).unwrap();
            assert_eq!(check_identities("default", &spec, ["west"].into_iter()).is_empty(), is_taken, "{id:.60}");
        }
    }
}
