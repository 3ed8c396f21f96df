//! The resources of split listeners that combine several parts: accepted identities with the trust bundle, and the runtime keys
//! of all filter chains.

use std::sync::Arc;

use crate::names::TRUST_BUNDLE;
use crate::proxy_builder::assemble::{EncodedPart, Keyed};
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_builder::inputs::ListenerForm;
use crate::proxy_builder::mesh_cache::{InputsHash, digest};
use crate::proxy_config::{ChainGrants, Layer, VersionedResource, encode_grants};

#[derive(Clone, Debug, Default)]
pub(in crate::proxy_builder) struct AccessPart {
    pub(in crate::proxy_builder) secrets: Layer,
    pub(in crate::proxy_builder) runtime: Layer,
    pub(in crate::proxy_builder) grants: Arc<[Arc<ChainGrants>]>,
}

impl ProxyContext<'_> {
    /// `parts` are those that can have permissions, each with its key.
    pub(in crate::proxy_builder) fn access_part<'p>(
        &self,
        parts: impl Iterator<Item = (InputsHash, &'p EncodedPart)> + Clone,
        secrets: &EncodedPart,
        former: Option<&Keyed<AccessPart>>,
    ) -> Option<Keyed<AccessPart>> {
        if self.inputs.form == ListenerForm::Whole {
            return None;
        }
        let (parts, bundle) = (parts.filter(|(_, part)| !part.grants.is_empty()), secrets.secrets.get(TRUST_BUNDLE));
        let keys: Vec<_> = parts.clone().map(|(key, _)| key).collect();
        Some(Keyed::renew(former, digest((keys, bundle.map(|bundle| bundle.version))), |_| {
            let grants: Arc<[_]> = parts.clone().flat_map(|(_, part)| &part.grants).cloned().collect();
            let identities = parts.flat_map(|(_, part)| &part.identities);
            let secrets = identities.filter_map(|accepted| Some(accepted.with_trust_bundle(&bundle?.resource)));
            AccessPart {
                secrets: secrets.map(|secret| VersionedResource::new(Arc::new(secret))).collect(),
                runtime: Layer::from_ordered(vec![self.share(encode_grants(&grants, []))]),
                grants,
            }
        }))
    }
}
