//! Generates the configuration of a proxy.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::Kri;
use model::labels::GATEWAY;

use super::assemble::{Adapted, Keyed, ProxyParts};
use super::base_resources::{address_table, share_access};
use super::context::ProxyContext;
use super::endpoints::{ingress_endpoints, outbound_endpoints};
use super::inputs::ProxyInputs;
use super::proxy_cache::{Extent, Last, ProxyCache, is_same};
use crate::mesh_cache::EncodedPart;
use crate::proxy_config::ProxyConfig;
use crate::view::{MeshView, Outbounds};

/// The configuration of a proxy; `None` when its Dataplane does not exist. If nothing has changed, it is
/// the same `Arc` as last time.
pub fn generate(view: &MeshView, inputs: &ProxyInputs, cache: &mut ProxyCache) -> Option<Arc<ProxyConfig>> {
    let entry = view.dataplane(&inputs.dataplane)?;
    if let Some(config) = cache.last.as_mut().and_then(|last| last.follow_endpoints(view, inputs, entry)) {
        return Some(config);
    }
    let mut last = cache.last.as_mut().filter(|last| last.is_of(view, inputs, entry));
    let mut proxy = ProxyContext::derive(view, inputs, entry, last.as_deref_mut());
    let extent = match &cache.extent {
        _ if proxy.depends_on_others() || proxy.patches.is_some() => &Extent::Whole,
        Extent::CallsTo(_) if proxy.needs_all_outbounds() => &Extent::SharedParts,
        wanted => wanted,
    };
    if let Extent::CallsTo(ports) = extent {
        proxy.narrow_outbounds(ports);
    }
    let parts = proxy.parts(last.as_deref(), extent);
    let config = parts.assemble(&proxy, cache.last.as_ref().map(|last| &last.config));
    cache.last = Some(Last::new(proxy, parts, Arc::clone(&config)));
    Some(config)
}

impl ProxyContext<'_> {
    /// Whether an outbound can depend on the rest of the proxy.
    fn needs_all_outbounds(&self) -> bool {
        self.outbound_traits.bind_to_port
            || !self.authorization_checks.is_empty()
            || self.labels().contains_key(GATEWAY)
    }

    fn narrow_outbounds(&mut self, ports: &BTreeSet<Kri>) {
        let kept = self.outbounds.list.iter().filter(|it| ports.contains(&it.destination)).cloned().collect();
        self.outbounds = Outbounds::new(kept, Vec::new(), std::mem::take(&mut self.outbounds.unapplied));
    }

    /// `last` is for the same Dataplane and metadata.
    fn parts(&self, last: Option<&Last>, extent: &Extent) -> ProxyParts {
        let omits_own = !matches!(extent, Extent::Whole);
        let is_narrowed = matches!(extent, Extent::CallsTo(_));
        let own = |part: fn(&Self) -> EncodedPart| if omits_own { Arc::default() } else { Arc::new(part(self)) };
        let former = last.map(|last| &last.parts);
        let shared = self.shared();
        let with_same_admin = last.filter(|last| is_same(last.inputs.admin.as_ref(), self.inputs.admin.as_ref()));
        let with_same_secrets = with_same_admin.filter(|last| {
            is_same(last.inputs.identity.as_ref(), self.inputs.identity.as_ref())
                && Arc::ptr_eq(&last.trusted_cas, self.view.trusted_cas())
        });
        let base =
            Keyed::renew(with_same_admin.map(|last| &last.parts.base), self.base_key(), |_| own(Self::base_part));
        let outbounds =
            Keyed::renew(former.map(|it| &it.outbounds), self.outbounds_key(), |key| self.outbound_part(key));
        let mut parts = ProxyParts {
            inbounds: Keyed::renew(former.map(|it| &it.inbounds), self.inbounds_key(), |key| {
                if is_narrowed { Adapted::default() } else { self.inbound_part(key) }
            }),
            passthrough: Keyed::renew(former.map(|it| &it.passthrough), self.passthrough_key(), |key| {
                shared.passthroughs.get_or_make(key, || self.passthrough_part())
            }),
            other_ports: self.other_ports_part(former.and_then(|it| it.other_ports.as_ref())),
            address_table: self.calls_instances().then(|| {
                address_table(
                    self.view,
                    self.entry,
                    self.inputs.shadow,
                    former.and_then(|it| it.address_table.as_ref()),
                )
            }),
            documents: Keyed::renew(former.map(|it| &it.documents), self.documents_key(), |key| {
                if is_narrowed { Arc::default() } else { shared.documents.get_or_make(key, || self.documents_part()) }
            }),
            secrets: with_same_secrets.map_or_else(|| own(Self::secret_part), |last| Arc::clone(&last.parts.secrets)),
            // Listeners that patches add to the base part can use the clusters of outbounds.
            endpoints: outbound_endpoints(
                self,
                &outbounds.part.shared.all.eds,
                &base.part.labels,
                former.map(|it| &it.endpoints),
            ),
            ingress_endpoints: ingress_endpoints(
                self,
                &base.part.eds,
                former.and_then(|it| it.ingress_endpoints.as_ref()),
            ),
            base,
            outbounds,
            access: None,
        };
        parts.access = share_access(self, &parts, former.and_then(|it| it.access.as_ref()));
        parts
    }
}
