//! The clusters for the calls that a proxy makes by itself: to authorization services, and to receivers of telemetry. They are
//! outbounds without a listener, so routes do not apply to them.

use std::hash::Hash;
use std::sync::Arc;

use model::Kri;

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
    match authorizer {
        Authorizer::Service(port) => share_service(proxy, port, port),
        Authorizer::Local(..) => Some(share(proxy, name, |set| add_authorizer_cluster(proxy, authorizer, set))),
    }
}

/// The cluster `name` for a port; `None` if that does not exist.
pub(super) fn share_service(proxy: &ProxyContext<'_>, name: &Kri, port: &Kri) -> Option<Arc<OutboundResources>> {
    let resolved = proxy.view.port(port)?;
    let inputs = (name, resolved.client_hash, proxy.rules_digest(proxy.destination_rules(), port));
    Some(share(proxy, inputs, |set| add_cluster(name, &resolved.port, proxy.identity.as_ref(), set)))
}

fn share(proxy: &ProxyContext<'_>, inputs: impl Hash, add: impl FnOnce(&mut ResourceSet)) -> Arc<OutboundResources> {
    proxy.shared().outbounds.get_or_make(digest((inputs, proxy.outbound_inputs())), || {
        let mut set = ResourceSet::new();
        add(&mut set);
        OutboundResources::without_address(proxy.finish(Part::Outbound, &proxy.traits(), set))
    })
}

pub(super) fn add_authorizer_cluster(proxy: &ProxyContext<'_>, authorizer: &Authorizer, set: &mut ResourceSet) {
    match authorizer {
        Authorizer::Service(kri) => {
            proxy.view.port(kri).into_iter().for_each(|it| add_cluster(kri, &it.port, proxy.identity.as_ref(), set))
        }
        Authorizer::Local(port, protocol) => set.add_cluster(build_local_cluster(*port, protocol)),
    }
}
