//! The clusters of authorization services. They are outbounds without a listener, so routes do not apply to them.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::generators::authorization::build_local_cluster;
use crate::mesh_cache::OutboundResources;
use crate::policies::Part;
use crate::policies::authorizers::Authorizer;
use crate::policies::destinations::add_cluster;
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::digest::digest;
use crate::resource_set::ResourceSet;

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
        let of_service = match authorizer {
            Authorizer::Service(kri) => {
                Some((self.view.port(kri)?.client_hash, self.rules_digest(self.destination_rules(), kri)))
            }
            Authorizer::Local(..) => None,
        };
        Some(self.shared().outbounds.get_or_make(digest((name, of_service, self.outbound_inputs())), || {
            let mut set = ResourceSet::new();
            self.add_authorizer_cluster(authorizer, &mut set);
            OutboundResources::without_address(self.finish(Part::Outbound, &self.traits(), set))
        }))
    }

    pub(in crate::proxy_builder) fn add_authorizer_cluster(&self, authorizer: &Authorizer, set: &mut ResourceSet) {
        match authorizer {
            Authorizer::Service(kri) => {
                self.view.port(kri).into_iter().for_each(|it| add_cluster(kri, &it.port, self.identity.as_ref(), set))
            }
            Authorizer::Local(port, protocol) => set.add_cluster(build_local_cluster(*port, protocol)),
        }
    }
}
