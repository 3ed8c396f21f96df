//! The clusters of authorization services. They are outbounds without a listener, so routes do not apply to them.

use std::sync::Arc;

use super::context::ProxyContext;
use crate::generators::authorization::build_local_cluster;
use crate::mesh_cache::OutboundResources;
use crate::policies::Part;
use crate::policies::authorizers::Authorizer;
use crate::policies::destinations::add_cluster;
use crate::proxy_config::digest::digest;
use crate::resource_set::ResourceSet;

/// `None` if one of `outbounds` has the cluster already.
pub(super) fn share_authorizer(
    proxy: &ProxyContext<'_>,
    authorizer: &Authorizer,
    outbounds: &[Arc<OutboundResources>],
) -> Option<Arc<OutboundResources>> {
    let name = authorizer.name_cluster();
    if outbounds.iter().flat_map(|it| it.encoded.clusters.entries()).any(|it| *it.resource.name == *name) {
        return None;
    }
    let of_service = match authorizer {
        Authorizer::Service(kri) => {
            Some((proxy.view.port(kri)?.client_hash, proxy.rules_digest(proxy.destination_rules(), kri)))
        }
        Authorizer::Local(..) => None,
    };
    Some(proxy.shared().outbounds.get_or_make(digest((name, of_service, proxy.outbound_inputs())), || {
        let mut set = ResourceSet::new();
        add_authorizer_cluster(proxy, authorizer, &mut set);
        OutboundResources::without_address(proxy.finish(Part::Outbound, &proxy.traits(), set))
    }))
}

pub(super) fn add_authorizer_cluster(proxy: &ProxyContext<'_>, authorizer: &Authorizer, set: &mut ResourceSet) {
    match authorizer {
        Authorizer::Service(kri) => {
            proxy.view.port(kri).into_iter().for_each(|it| add_cluster(kri, &it.port, proxy.identity.as_ref(), set))
        }
        Authorizer::Local(port, protocol) => set.add_cluster(build_local_cluster(*port, protocol)),
    }
}
