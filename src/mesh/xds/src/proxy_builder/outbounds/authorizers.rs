//! The clusters of authorization services. They are outbounds without a listener, so routes do not apply to them.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::OutboundResources;
use crate::generators::authorization::build_local_cluster;
use crate::policies::Part;
use crate::policies::destinations::add_cluster;
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_builder::mesh_cache::digest;
use crate::resource_set::ResourceSet;
use crate::view::Authorizer;

impl ProxyContext<'_> {
    pub(in crate::proxy_builder) fn list_authorizers(&self) -> BTreeSet<&Authorizer> {
        self.authorization_checks.iter().flatten().flat_map(|check| &check.authorizer).collect()
    }

    /// `None` if one of `outbounds` has the cluster already.
    pub(super) fn share_authorizer(
        &self,
        authorizer: &Authorizer,
        outbounds: &[Arc<OutboundResources>],
    ) -> Option<Arc<OutboundResources>> {
        let name = authorizer.name_cluster();
        if outbounds.iter().flat_map(|it| it.encoded.clusters.entries()).any(|it| *it.resource.name == *name) {
            return None;
        }
        let (mut set, mut of_service) = (ResourceSet::new(), None);
        match authorizer {
            Authorizer::Service(kri) => {
                let port = self.view.port(kri)?;
                of_service = Some((port.client_hash, self.rules_digest(self.destination_rules(), kri)));
                add_cluster(kri, &port.port, self.identity.as_ref(), &mut set);
            }
            Authorizer::Local(port, protocol) => set.add_cluster(build_local_cluster(*port, protocol)),
        }
        Some(self.shared().outbounds.get_or_make(digest((name, of_service, self.outbound_inputs())), || {
            let encoded = self.finish(Part::Outbound, &self.traits(), set);
            OutboundResources { encoded, address: String::new(), backends: Vec::new() }
        }))
    }
}
