//! MeshExternalAuthorization: asks services about each request that the permissions allow.
//! Touches: the authorization filters of every HTTP filter chain of an inbound, also in plaintext.
//!
//! The clusters of the services are made with those of the outbounds. An invalid policy fails all requests.

use model::kinds::mesh_external_authorization::ExternalAuthorizationConf;
use model::registry;

use super::{Edit, Part, PolicyPlugin, Reads};
use crate::generators::authorization::{build_failing_filter, build_filters};
use crate::names;
use crate::resource_set::{FilterStage, add_http_filter};

pub(super) const POLICY: PolicyPlugin = PolicyPlugin {
    kind: registry::MESH_EXTERNAL_AUTHORIZATION,
    edits: &[(Part::Inbounds, &[Reads::InboundRules])],
    edit,
};

fn edit(edit: &mut Edit<'_>) {
    for (inbound, checks) in edit.proxy.inbounds.iter().zip(edit.proxy.authorization_checks) {
        let Some(own) = edit.rules.inbound(&inbound.address, inbound.port.into()) else { continue };
        let Some(listener) = edit.set.listeners.get_mut(&names::inbound(&inbound.section)) else { continue };
        let services = checks.iter().map(|check| {
            let conf = own.rules.get(check.rule)?.conf.typed::<ExternalAuthorizationConf>().ok()?;
            Some((conf, check.authorizer.as_ref().ok()?.name_cluster()))
        });
        let filters = services
            .collect::<Option<Vec<_>>>()
            .map_or_else(|| vec![build_failing_filter()], |it| build_filters(&it, edit.proxy.identity.is_some()));
        for hcm in listener.hcms_mut() {
            for (index, filter) in filters.iter().enumerate() {
                add_http_filter(hcm, FilterStage::Authorization, filter.clone()).name += &format!(".{index}");
            }
        }
    }
}
