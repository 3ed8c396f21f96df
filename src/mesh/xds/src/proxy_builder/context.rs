//! Derives from the view and the inputs what generators and policies need to know about a proxy.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::dataplane::{Dataplane, ListenerType, TransparentProxying};
use model::{Labels, Resource, registry};

use super::base_resources::OnDemand;
use super::policy_inputs::{ProxyRules, hash_proxy_conf};
use super::proxy_cache::Last;
use super::{ProxyInputs, reachable_destinations};
use crate::bootstrap::{self, Feature, ProxyMetadata, RedirectPort, TransparentProxyConfig};
use crate::envoy::tls::TlsParameters;
use crate::generators::dataplane::{inbounds, zone_listeners};
use crate::generators::inbound::InboundListener;
use crate::generators::internal_addresses::InternalAddresses;
use crate::generators::outbound::OutboundTraits;
use crate::generators::tls::TlsIdentity;
use crate::generators::transparent_proxy;
use crate::generators::zone_proxy::listener::ZoneListener;
use crate::mesh_cache::SharedParts;
use crate::policies::ProxyTransition;
use crate::policies::authorizers::{AuthorizationCheck, Authorizer};
use crate::policies::mesh_proxy_patch::Patches;
use crate::policies::otel::mesh_receiver::MeshReceiver;
use crate::policies::{ProxyTraits, UnappliedPolicies, mesh_tls};
use crate::proxy_config::digest::InputsHash;
use crate::proxy_config::{ProxyValues, ProxyVariable};
use crate::resource_set::Origin;
use crate::view::scope::list_receivers;
use crate::view::{DataplaneEntry, MeshView, Outbounds};

/// A proxy, as generators and policies see it.
pub(super) struct ProxyContext<'a> {
    pub(super) view: &'a MeshView,
    pub(super) inputs: &'a ProxyInputs,
    pub(super) entry: &'a Arc<DataplaneEntry>,
    pub(super) redirection: TransparentProxyConfig,
    /// Whether it uses a transparent proxy.
    pub(super) is_transparent: bool,
    /// Whether it binds the addresses of all destinations.
    pub(super) binds_outbounds: bool,
    /// The destinations that it may call.
    pub(super) outbounds: Outbounds,
    pub(super) outbound_traits: OutboundTraits,
    pub(super) identity: Option<TlsIdentity>,
    pub(super) transition: ProxyTransition,
    pub(super) upstream_tls: Option<TlsParameters>,
    pub(super) inbounds: Vec<InboundListener>,
    pub(super) authorization_checks: Vec<Vec<AuthorizationCheck>>,
    pub(super) zone_listeners: Vec<ZoneListener>,
    pub(super) passthrough: Option<transparent_proxy::TransparentProxyInputs>,
    pub(super) on_demand: OnDemand,
    pub(super) trust_domains: BTreeSet<String>,
    pub(super) rules: ProxyRules,
    pub(super) otel_backends: Vec<Arc<Resource>>,
    pub(super) receivers: Vec<MeshReceiver>,
    pub(super) zone_origins: BTreeSet<Origin>,
    pub(super) patches: Option<Arc<Patches>>,
    pub(super) values: Arc<ProxyValues>,
    /// See [`Self::hash_common_inputs`].
    pub(super) common_inputs: InputsHash,
}

impl<'a> ProxyContext<'a> {
    /// `last` is for the same Dataplane and metadata. Its rules are taken.
    pub(super) fn derive(
        view: &'a MeshView,
        inputs: &'a ProxyInputs,
        entry: &'a Arc<DataplaneEntry>,
        last: Option<&mut Last>,
    ) -> Self {
        let inbounds = inbounds(&entry.spec);
        let mut listeners = zone_listeners(&entry.spec, ListenerType::ZoneIngress);
        listeners.extend(zone_listeners(&entry.spec, ListenerType::ZoneEgress));
        let (mut rules, last) = last.map(|last| (std::mem::take(&mut last.rules), Some(&*last))).unwrap_or_default();
        if !rules.are_current(view) {
            let with_rules = entry.list_inbounds();
            let of_inbounds = with_rules.iter().map(|it| (it.address.as_str(), it.port));
            let all: Vec<_> = of_inbounds.chain(listeners.iter().map(|it| (it.address.as_str(), it.port))).collect();
            rules.update(view, entry, inputs.shadow, &all);
        }
        let patches = rules.get(&registry::MESH_PROXY_PATCH).and_then(|rules| rules.proxy.as_ref());
        let patches =
            patches.map(|conf| view.shared_parts.patches.get_or_make(hash_proxy_conf(conf), || Patches::new(conf)));
        let redirection = redirection_of(&entry.spec, &inputs.metadata);
        let is_transparent = redirection.enabled(entry.spec.address());
        let binds_outbounds = inputs.metadata.has(Feature::BindOutbounds);
        let identity =
            last.and_then(|last| last.tls_identity(inputs)).cloned().or_else(|| Some(inputs.identity.as_ref()?.tls()));
        let transition = identity.as_ref().map(|_| view.find_transition(entry)).unwrap_or_default();
        // A policy that cannot be read is reported when it is applied.
        let upstream_tls = mesh_tls::transition_params(&transition).or_else(|| {
            mesh_tls::upstream_params(rules.get(&registry::MESH_TLS)?, &inbounds, &mut UnappliedPolicies::default())
        });
        let outbound_traits = OutboundTraits {
            bind_to_port: !is_transparent || binds_outbounds,
            internal: view.settings().internal_addresses.for_proxy(inputs.metadata.ipv6_enabled),
            kuma_tags: None,
            names_in_patches: patches.as_ref().map(|patches| patches.names.clone()).unwrap_or_default(),
        };
        let outbounds = last.and_then(|last| last.reachable(view)).cloned().unwrap_or_else(|| {
            reachable_destinations::outbounds(view, entry, inputs.shadow, is_transparent || binds_outbounds)
        });
        let mut proxy = Self {
            outbounds,
            view,
            inputs,
            entry,
            redirection,
            is_transparent,
            binds_outbounds,
            outbound_traits,
            identity,
            transition,
            upstream_tls,
            inbounds,
            authorization_checks: rules.list_authorization_checks(view, entry),
            receivers: list_receivers(view, entry, &rules),
            zone_listeners: listeners,
            passthrough: None,
            on_demand: OnDemand::Unsupported,
            patches,
            values: Arc::clone(last.map_or(ProxyValues::none(), |last| &last.values)),
            common_inputs: 0,
            trust_domains: view.trusted_cas().keys().cloned().collect(),
            rules,
            zone_origins: zone_origins(&entry.spec),
            otel_backends: view.list_kind(registry::MESH_OPEN_TELEMETRY_BACKEND).cloned().collect(),
        };
        proxy.complete(last.is_none());
        proxy
    }

    /// Sets the fields that are derived from the others.
    fn complete(&mut self, needs_values: bool) {
        self.passthrough = self.passthrough_inputs();
        if self.passthrough.is_some() {
            self.on_demand = OnDemand::choose(self.inputs, self.patches.as_deref(), &self.rules);
        }
        if needs_values {
            self.values = Arc::new(self.traits().own_values());
        }
        self.outbound_traits.kuma_tags =
            self.view.are_kuma_tags_used().then(|| self.traits().value(ProxyVariable::Tags).to_owned());
        self.common_inputs = self.hash_common_inputs();
    }

    fn passthrough_inputs(&self) -> Option<transparent_proxy::TransparentProxyInputs> {
        let redirect = &self.redirection.redirect;
        if !self.is_transparent || self.binds_outbounds || !redirect.outbound.enabled {
            return None;
        }
        let is_strict = self.identity.is_some() && !self.inbounds.is_empty();
        Some(transparent_proxy::TransparentProxyInputs {
            redirect_port_inbound: redirect.inbound.port,
            redirect_port_outbound: redirect.outbound.port,
            ipv6: self.redirection.enabled_ipv6(),
            strict_inbound_ports: is_strict.then(|| self.inbounds.iter().map(|inbound| inbound.port).collect()),
        })
    }

    pub(super) fn shared(&self) -> &SharedParts {
        &self.view.shared_parts
    }

    pub(super) fn labels(&self) -> &Labels {
        &self.entry.resource.meta.labels
    }

    pub(super) fn has(&self, feature: Feature) -> bool {
        self.inputs.metadata.has(feature)
    }

    pub(super) fn internal(&self) -> &InternalAddresses {
        &self.outbound_traits.internal
    }

    pub(super) fn list_authorizers(&self) -> BTreeSet<&Authorizer> {
        self.authorization_checks.iter().flatten().flat_map(|check| &check.authorizer).collect()
    }

    /// The part of the context that policies can read.
    pub(super) fn traits(&self) -> ProxyTraits<'_> {
        ProxyTraits {
            mesh: self.view.mesh(),
            name: &self.inputs.dataplane,
            address: self.entry.spec.address(),
            labels: self.labels(),
            values: self.values.placeholders(),
            zone: &self.view.settings().zone,
            identity: self.identity.as_ref(),
            transition: &self.transition,
            upstream_tls: self.upstream_tls.as_ref(),
            trust_domains: &self.trust_domains,
            inbounds: &self.inbounds,
            authorization_checks: &self.authorization_checks,
            zone_listeners: &self.zone_listeners,
            zone_origins: &self.zone_origins,
            passthrough: self.passthrough.as_ref(),
            internal: self.internal(),
            has_old_envoy: self.inputs.metadata.has_old_envoy(),
            has_named_telemetry: self.inputs.metadata.reports_calls() && self.has(Feature::LossReports),
            metadata: &self.inputs.metadata,
            otel_backends: &self.otel_backends,
            receivers: &self.receivers,
        }
    }
}

/// Whether the Dataplane is a zone ingress, a zone egress, or both.
fn zone_origins(spec: &Dataplane) -> BTreeSet<Origin> {
    let kinds = [(ListenerType::ZoneIngress, Origin::Ingress), (ListenerType::ZoneEgress, Origin::Egress)];
    kinds.into_iter().filter(|(kind, _)| !zone_listeners(spec, *kind).is_empty()).map(|(_, origin)| origin).collect()
}

/// The effective transparent proxy configuration.
pub(crate) fn redirection_of(spec: &Dataplane, metadata: &ProxyMetadata) -> TransparentProxyConfig {
    let described = spec.networking.as_ref().and_then(|networking| networking.transparent_proxying.as_ref());
    metadata.effective_transparent_proxy(
        described.map(|spec| read_transparent_proxy(spec, metadata.ipv6_enabled)).unwrap_or_default(),
    )
}

/// The transparent proxy configuration in a Dataplane.
fn read_transparent_proxy(spec: &TransparentProxying, has_ipv6: bool) -> TransparentProxyConfig {
    let port = |port: u32| RedirectPort::to(u16::try_from(port).unwrap_or(0));
    let mut config = TransparentProxyConfig {
        ip_family_mode: if has_ipv6 {
            bootstrap::RedirectedFamilies::DualStack
        } else {
            bootstrap::RedirectedFamilies::Ipv4
        },
        ..TransparentProxyConfig::default()
    };
    config.redirect.inbound = port(spec.redirect_port_inbound);
    config.redirect.outbound = port(spec.redirect_port_outbound);
    config
}
