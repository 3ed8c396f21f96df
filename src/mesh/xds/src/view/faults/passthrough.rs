//! Finds MeshPassthroughs that restrict proxies which never see connections to outside addresses.

use std::collections::BTreeMap;

use model::Fault;
use model::FaultReason::PassthroughBypassed;
use model::kinds::mesh_passthrough::{PassthroughConf, PassthroughMode};
use model::registry::MESH_PASSTHROUGH;
use policy::Shadow;

use crate::view::MeshView;

pub(super) fn check(view: &MeshView, found: &mut Vec<Fault>) {
    let Some(policies) = view.policies().rules_for(MESH_PASSTHROUGH) else { return };
    let allows_all = |conf: &policy::Conf| {
        conf.typed::<PassthroughConf>().is_ok_and(|conf| conf.passthrough_mode == Some(PassthroughMode::All))
    };
    let mut examples = BTreeMap::new();
    for entry in view.dataplanes().filter(|entry| entry.spec.redirects_mesh_only()) {
        let Some(merged) = policies.rules(&entry.subject, Shadow::Excluded).proxy else { continue };
        if let Some(policy) = merged.origin.last().filter(|_| !allows_all(&merged.conf)) {
            examples.entry(policy.resource.key.clone()).or_insert(entry.name());
        }
    }
    found.extend(examples.iter().map(|(policy, proxy)| {
        let message = format!(
            "it has no effect on proxies that joined without --redirect-all, such as {proxy}: they reach all outside addresses"
        );
        Fault::new(policy, PassthroughBypassed, message)
    }));
}
