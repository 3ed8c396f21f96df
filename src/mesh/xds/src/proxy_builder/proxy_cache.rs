//! The cache of one proxy: its last configuration and the inputs of that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};

use model::registry::{self, DATAPLANE, MESH_RETRY, MESH_TIMEOUT, MESH_TRAFFIC_PERMISSION};
use model::{Kind, Kri, Resource};

use super::ProxyInputs;
use super::assemble::ProxyParts;
use super::base_resources::address_table;
use super::context::ProxyContext;
use super::policy_inputs::ProxyRules;
use crate::generators::tls::TlsIdentity;
use crate::mesh_cache::{PortsVersion, SharedParts};
use crate::policies::ProxyTransition;
use crate::policies::authorizers::AuthorizationCheck;
use crate::policies::mesh_proxy_patch::Patches;
use crate::proxy_config::{ProxyConfig, ProxyValues, ResourceType};
use crate::view::{DataplaneEntry, MeshView, Outbounds};

/// The last configuration of a proxy with its inputs, so that only changed parts are generated again. It
/// can be dropped at any time.
#[derive(Debug, Default)]
pub struct ProxyCache {
    pub(super) last: Option<Last>,
    pub(super) extent: Extent,
}

/// How much of a configuration is generated.
#[derive(Debug, Default)]
pub(super) enum Extent {
    #[default]
    Whole,
    /// See [`ProxyCache::without_own_parts`].
    SharedParts,
    /// See [`ProxyCache::for_calls_to`].
    CallsTo(Arc<BTreeSet<Kri>>),
}

impl ProxyCache {
    /// Whether a change of this kind leaves the own parts of proxies alone. A Dataplane changes those of its own proxy. The parts
    /// that a policy edits do not tell: a MeshTLS also changes secrets.
    pub fn keeps_own_parts(kind: Kind) -> bool {
        kind.is_destination || [DATAPLANE, MESH_RETRY, MESH_TIMEOUT, MESH_TRAFFIC_PERMISSION].contains(&kind)
    }

    /// For comparing the listeners for calls, or two views that differ only in kinds that [keep the own parts](Self::keeps_own_parts).
    /// Its configurations lack the parts that proxies do not share, so they must not be served.
    pub fn without_own_parts() -> Self {
        Self { last: None, extent: Extent::SharedParts }
    }

    /// For comparing the calls to these ports. Its configurations may also lack inbounds, DNS names and all other outbounds.
    pub fn for_calls_to(ports: &Arc<BTreeSet<Kri>>) -> Self {
        Self { last: None, extent: Extent::CallsTo(Arc::clone(ports)) }
    }
}

/// A proxy may see no change for hours, so it has only weak references to what is as large as the mesh.
#[derive(Debug)]
pub(super) struct Last {
    pub(super) inputs: ProxyInputs,
    pub(super) trusted_cas: Arc<BTreeMap<String, Vec<String>>>,
    pub(super) values: Arc<ProxyValues>,
    pub(super) parts: ProxyParts,
    pub(super) config: Arc<ProxyConfig>,
    /// Keys are valid only among views with the same settings. These have the same shared parts.
    shared: Weak<SharedParts>,
    entry: Arc<DataplaneEntry>,
    vips: Weak<OnceLock<Outbounds>>,
    ports: PortsVersion,
    announcement: Option<Arc<str>>,
    otel_backends: Vec<Arc<Resource>>,
    identity: Option<TlsIdentity>,
    transition: ProxyTransition,
    reachable: Outbounds,
    authorization_checks: Vec<Vec<AuthorizationCheck>>,
    pub(super) rules: ProxyRules,
    _patches: Option<Arc<Patches>>,
    /// Whether the base part depends on more of the mesh than the inputs stored here.
    depends_on_others: bool,
}

impl Last {
    pub(super) fn new(proxy: ProxyContext<'_>, parts: ProxyParts, config: Arc<ProxyConfig>) -> Self {
        Self {
            depends_on_others: proxy.depends_on_others(),
            inputs: proxy.inputs.clone(),
            shared: Arc::downgrade(&proxy.view.shared_parts),
            entry: Arc::clone(proxy.entry),
            trusted_cas: Arc::clone(proxy.view.trusted_cas()),
            vips: Arc::downgrade(proxy.view.vips()),
            ports: proxy.view.ports_version(),
            announcement: proxy.view.announcement().cloned(),
            otel_backends: proxy.otel_backends,
            identity: proxy.identity,
            transition: proxy.transition,
            reachable: proxy.outbounds,
            authorization_checks: proxy.authorization_checks,
            rules: proxy.rules,
            values: proxy.values,
            _patches: proxy.patches,
            parts,
            config,
        }
    }

    /// Whether it was made for this Dataplane and this node metadata. The other methods require that.
    pub(super) fn is_of(&self, view: &MeshView, inputs: &ProxyInputs, entry: &Arc<DataplaneEntry>) -> bool {
        self.entry.is_same_for_proxy(entry)
            && Arc::ptr_eq(&self.inputs.metadata, &inputs.metadata)
            && (self.inputs.shadow, self.inputs.form) == (inputs.shadow, inputs.form)
            && points_to(&self.shared, &view.shared_parts)
    }

    /// The destinations of the proxy, if neither its scope nor any destination has changed.
    pub(super) fn reachable(&self, view: &MeshView) -> Option<&Outbounds> {
        (points_to(&self.vips, view.vips()) && self.ports == view.ports_version()).then_some(&self.reachable)
    }

    /// How TLS contexts refer to the identity of the proxy, if it still has the same one.
    pub(super) fn tls_identity(&self, inputs: &ProxyInputs) -> Option<&TlsIdentity> {
        self.identity.as_ref().filter(|_| is_same(self.inputs.identity.as_ref(), inputs.identity.as_ref()))
    }

    /// The configuration if only endpoints and Pods can have changed, and another proxy has already generated them.
    pub(super) fn follow_endpoints(
        &mut self,
        view: &MeshView,
        inputs: &ProxyInputs,
        entry: &Arc<DataplaneEntry>,
    ) -> Option<Arc<ProxyConfig>> {
        let otel_backends = view.list_kind(registry::MESH_OPEN_TELEMETRY_BACKEND).map(Arc::as_ptr);
        let is_unaffected = self.is_of(view, inputs, entry)
            && self.inputs.is_same(inputs)
            && self.rules.are_current(view)
            && self.reachable(view).is_some()
            && Arc::ptr_eq(&self.trusted_cas, view.trusted_cas())
            && otel_backends.eq(self.otel_backends.iter().map(Arc::as_ptr))
            && self.announcement.as_ref() == view.announcement()
            && self.authorization_checks == self.rules.list_authorization_checks(view, entry)
            && (self.identity.is_none() || self.transition == view.find_transition(entry))
            && !self.depends_on_others;
        if !is_unaffected {
            return None;
        }
        self.entry = Arc::clone(entry);
        let former = &self.parts.endpoints;
        let endpoints = former
            .successor(&view.shared_parts, view.endpoints_version())
            .filter(|next| next.unapplied == former.unapplied)?;
        let has_changed = !endpoints.layer.is_same(&former.layer);
        self.parts.endpoints = endpoints;
        if has_changed {
            self.config = Arc::new(self.config.with(ResourceType::Endpoint, self.parts.endpoint_config()));
        }
        if let Some(former) = &mut self.parts.address_table {
            let table = address_table(view, entry, inputs.shadow, Some(former));
            if table.key != former.key {
                *former = table;
                let filters = self.parts.filter_config(&self.values);
                self.config = Arc::new(self.config.with(ResourceType::ExtensionConfig, filters));
            }
        }
        Some(Arc::clone(&self.config))
    }
}

/// A weak reference keeps its allocation, so the address is not reused.
pub(super) fn points_to<T>(weak: &Weak<T>, value: &Arc<T>) -> bool {
    weak.as_ptr() == Arc::as_ptr(value)
}

pub(super) fn is_same<T>(a: Option<&Arc<T>>, b: Option<&Arc<T>>) -> bool {
    a.map(Arc::as_ptr) == b.map(Arc::as_ptr)
}
