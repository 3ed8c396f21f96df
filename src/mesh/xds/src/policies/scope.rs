//! The scope of a policy: what it edits, and what it reads for that.
//!
//! The configuration of a proxy is made in parts, and proxies share each part whose inputs are equal. Each policy declares
//! its scope next to its code. The keys of the parts are derived from these scopes, and a policy can read only what it
//! declares. So a shared part is never out of date, and never has anything of another proxy.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use model::Labels;
use model::address::is_ipv6;
use policy::Rules;

use super::{Edit, PolicyPlugin, ProxyTraits, UnappliedPolicies};
use crate::bootstrap::ProxyMetadata;
use crate::resource_set::{Origin, ResourceSet};

/// A part of the configuration of a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Listeners and clusters of inbounds.
    Inbounds,
    /// Listener and clusters of one outbound.
    Outbound,
    /// Listeners of a gateway. They are assembled from inbounds and outbounds that policies have edited.
    Gateway,
    /// Listeners and clusters for redirected connections that match no inbound or outbound.
    Passthrough,
    /// The listeners of the inbound passthrough of a Pod with an identity. They have permissions, so fewer proxies share them.
    OtherPorts,
    /// The listener with the documents for kuma-dp: DNS names, metrics, collectors.
    Documents,
    /// The rest, which proxies do not share: admin, Prometheus, clusters of collectors, and what patches add.
    Base,
    /// The same with zone listeners or direct access. All policies edit it, and read all their rules.
    ExtendedBase,
    /// Everything at once, without any restriction. Tests compare the other parts with it.
    Whole,
}

impl Part {
    /// Whether resources of this origin belong to the part. A policy adds no others.
    pub fn has(self, origin: Origin) -> bool {
        self == Self::Whole
            || match origin {
                Origin::Inbound => self == Self::Inbounds,
                Origin::Outbound => self == Self::Outbound,
                Origin::Gateway => self == Self::Gateway,
                Origin::Transparent => matches!(self, Self::Passthrough | Self::OtherPorts),
                Origin::MeshPassthrough => self == Self::Passthrough,
                Origin::DynamicConfig => self == Self::Documents,
                _ => matches!(self, Self::Base | Self::ExtendedBase),
            }
    }
}

/// The rules that a policy reads to edit a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    /// Its rules for inbounds.
    InboundRules,
    /// Its rules for destinations.
    DestinationRules,
    /// Its conf for the whole proxy.
    ProxyConf,
    /// Of its rules for destinations, only the one for the whole mesh.
    MeshRule,
}

impl PolicyPlugin {
    /// What the policy reads to edit a part; `None` when it does not edit the part.
    pub fn reads(&self, part: Part) -> Option<&'static [Reads]> {
        if matches!(part, Part::ExtendedBase | Part::Whole) {
            return Some(&[Reads::InboundRules, Reads::DestinationRules, Reads::ProxyConf]);
        }
        self.edits.iter().find(|(edited, _)| *edited == part).map(|(_, reads)| *reads)
    }

    /// The rules that the policy can read to edit a part; `None` when it does not edit the part.
    pub fn visible_rules<'a>(&self, part: Part, rules: &'a Rules) -> Option<Cow<'a, Rules>> {
        let reads = self.reads(part)?;
        let hidden = [
            !rules.inbound.is_empty() && !reads.contains(&Reads::InboundRules),
            !rules.to.is_empty() && !reads.contains(&Reads::DestinationRules),
            rules.proxy.is_some() && !reads.contains(&Reads::ProxyConf),
        ];
        if hidden == [false; 3] {
            return Some(Cow::Borrowed(rules));
        }
        let [inbound, to, proxy] = hidden;
        Some(Cow::Owned(Rules {
            kind: rules.kind,
            policies: Arc::clone(&rules.policies),
            inbound: if inbound { Default::default() } else { rules.inbound.clone() },
            to: match (to, reads.contains(&Reads::MeshRule)) {
                (false, _) => Arc::clone(&rules.to),
                (true, true) => Arc::new(rules.to.keep_mesh_rule()),
                (true, false) => Arc::default(),
            },
            proxy: rules.proxy.clone().filter(|_| !proxy),
        }))
    }

    /// Edits a part. The policy sees only what it declares.
    pub(super) fn apply(
        &self,
        part: Part,
        rules: &Rules,
        proxy: &ProxyTraits<'_>,
        set: &mut ResourceSet,
        unapplied: &mut UnappliedPolicies,
    ) {
        if let Some(visible) = self.visible_rules(part, rules) {
            (self.edit)(&mut Edit { part, rules: &visible, proxy: &proxy.visible_in(part), set, unapplied });
        }
    }
}

impl ProxyTraits<'_> {
    /// What policies can read about the proxy to edit a part. For documents, the caller has already reduced
    /// the labels and the metadata to those in the key.
    fn visible_in(&self, part: Part) -> Self {
        let Self { inbounds, authorization_checks, passthrough, trust_domains, .. } = *self;
        match part {
            Part::Base | Part::ExtendedBase | Part::Whole => *self,
            Part::Inbounds => Self { inbounds, authorization_checks, trust_domains, ..self.anonymous() },
            Part::Outbound | Part::Gateway => self.anonymous(),
            Part::Passthrough => {
                let address = if is_ipv6(self.address) { "::" } else { "0.0.0.0" };
                Self { address, inbounds, passthrough, ..self.anonymous() }
            }
            Part::OtherPorts => Self { inbounds, passthrough, trust_domains, ..self.anonymous() },
            Part::Documents => Self { name: "", address: "", ..*self },
        }
    }

    /// What policies can read in every part.
    fn anonymous(&self) -> Self {
        static NO_LABELS: Labels = Labels::new();
        static NO_NAMES: BTreeSet<String> = BTreeSet::new();
        static NO_METADATA: LazyLock<ProxyMetadata> = LazyLock::new(ProxyMetadata::default);
        static NO_ORIGINS: BTreeSet<Origin> = BTreeSet::new();
        Self {
            mesh: self.mesh,
            zone: self.zone,
            identity: self.identity,
            transition: self.transition,
            upstream_tls: self.upstream_tls,
            internal: self.internal,
            otel_backends: self.otel_backends,
            values: self.values,
            has_old_envoy: self.has_old_envoy,
            has_named_telemetry: self.has_named_telemetry,
            name: "",
            address: "",
            labels: &NO_LABELS,
            trust_domains: &NO_NAMES,
            inbounds: &[],
            receivers: &[],
            authorization_checks: &[],
            zone_listeners: &[],
            zone_origins: &NO_ORIGINS,
            passthrough: None,
            metadata: &NO_METADATA,
        }
    }
}

#[cfg(test)]
mod tests;
