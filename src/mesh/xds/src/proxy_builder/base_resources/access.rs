//! The resources of split listeners that combine several parts: accepted identities with the trust bundle, and the runtime keys
//! of all filter chains.

use std::sync::Arc;

use crate::encode::encode_grants;
use crate::mesh_cache::AccessPart;
use crate::names::TRUST_BUNDLE;
use crate::proxy_builder::assemble::{Keyed, ProxyParts};
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_builder::inputs::ListenerForm;
use crate::proxy_config::digest::digest;
use crate::proxy_config::{Layer, VersionedResource};

/// `None` for whole listeners.
pub(in crate::proxy_builder) fn share_access(
    proxy: &ProxyContext<'_>,
    parts: &ProxyParts,
    former: Option<&Keyed<Arc<AccessPart>>>,
) -> Option<Keyed<Arc<AccessPart>>> {
    if proxy.inputs.form == ListenerForm::Whole {
        return None;
    }
    let bundle = parts.secrets.secrets.get(TRUST_BUNDLE).map(|bundle| &bundle.resource);
    let grants = || parts.with_calls().flat_map(|part| &part.grants);
    let on_demand = if proxy.on_demand.is_enabled() { &*parts.outbounds.part.shared.runtime_keys } else { &[] };
    let make = || {
        let grants: Arc<[_]> = grants().cloned().collect();
        let identities = parts.with_calls().flat_map(|part| &part.identities);
        let secrets = identities.filter_map(|accepted| Some(accepted.with_trust_bundle(bundle?)));
        AccessPart {
            secrets: secrets.map(|secret| VersionedResource::new(Arc::new(secret))).collect(),
            runtime: Layer::from_ordered(vec![proxy.share(encode_grants(&grants, on_demand))]),
            grants,
            _bundle: bundle.cloned(),
        }
    };
    // Accepted identities are made together with the grants of their chain.
    let key = digest((grants().map(Arc::as_ptr).collect::<Vec<_>>(), bundle.map(Arc::as_ptr), on_demand));
    Some(Keyed::renew(former, key, |key| proxy.shared().access.get_or_make(key, make)))
}
