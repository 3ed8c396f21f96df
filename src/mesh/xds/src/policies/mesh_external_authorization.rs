//! MeshExternalAuthorization: asks services about each request that the permissions allow.
//! Touches: the authorization filters and the protected headers of every HTTP filter chain of an inbound, also in plaintext.
//!
//! The clusters of the services are made with those of the outbounds. An invalid policy fails all requests.

use model::kinds::mesh_external_authorization::ExternalAuthorizationConf;
use model::registry;

use super::tcp_ports::close_named_tcp_ports;
use super::{Edit, Part, PolicyPlugin, Reads};
use crate::generators::authorization::{build_failing_filter, build_filters, list_protected_headers};
use crate::generators::envoy_builders::protected_headers::ProtectedHeaders;
use crate::names;
use crate::resource_set::{FilterStage, add_http_filter, route_config_mut};

pub(super) const POLICY: PolicyPlugin = PolicyPlugin {
    kind: registry::MESH_EXTERNAL_AUTHORIZATION,
    edits: &[(Part::Inbounds, &[Reads::InboundRules])],
    edit,
};

fn edit(edit: &mut Edit<'_>) {
    close_named_tcp_ports(edit);
    for (inbound, checks) in edit.proxy.inbounds.iter().zip(edit.proxy.authorization_checks) {
        let Some(own) = edit.rules.inbound(&inbound.address, inbound.port.into()) else { continue };
        let Some(listener) = edit.set.listeners.get_mut(&names::inbound(&inbound.section)) else { continue };
        let services = checks.iter().map(|check| {
            let conf = own.rules.get(check.rule)?.conf.typed::<ExternalAuthorizationConf>().ok()?;
            Some((conf, check.authorizer.as_ref().ok()?.name_cluster()))
        });
        let services = services.collect::<Option<Vec<_>>>();
        let names = services.iter().flatten().flat_map(|(conf, _)| list_protected_headers(conf));
        let protected = ProtectedHeaders::new(edit.proxy.has_old_envoy).with_names(names);
        let filters = services
            .map_or_else(|| vec![build_failing_filter()], |it| build_filters(&it, edit.proxy.identity.is_some()));
        for hcm in listener.hcms_mut() {
            for (index, filter) in filters.iter().enumerate() {
                add_http_filter(hcm, FilterStage::Authorization, filter.clone()).name += &format!(".{index}");
            }
            if let Some(routes) = route_config_mut(hcm) {
                protected.add_to_routes(&mut routes.typed_per_filter_config);
            }
        }
    }
}
