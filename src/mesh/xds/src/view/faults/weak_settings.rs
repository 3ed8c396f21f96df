//! Finds stored resources that a write would now refuse or rewrite, because they protect less than they seem to.

use model::FaultReason::WeakerThanWritten;
use model::kinds::mesh_external_service::MeshExternalService;
use model::kinds::mesh_traffic_permission::MeshTrafficPermission;
use model::kinds::switches::check_switches;
use model::{Fault, Resource, VIOLATIONS_MAX};

pub(super) fn check(resource: &Resource) -> impl Iterator<Item = Fault> {
    let of_entries = resource.spec().into_iter().flat_map(MeshTrafficPermission::list_loose_entries);
    let of_tls = resource.spec().and_then(MeshExternalService::explain_unused_tls).map(str::to_owned);
    let of_switches = check_switches(&resource.spec).0.into_iter().map(|it| format!("{} {}", it.field, it.message));
    let messages = of_entries.chain(of_tls).chain(of_switches).take(VIOLATIONS_MAX);
    messages.map(|message| Fault::new(&resource.key, WeakerThanWritten, message))
}
