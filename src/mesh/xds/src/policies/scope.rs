//! The scope of a policy: what it edits, and what it reads for that.
//!
//! The configuration of a proxy is made in parts. Each part is cached until something changes that its
//! policies read. Each policy declares its scope next to its code. The cache keys are derived from these
//! scopes, and a policy can read only what it declares. So a cached part is never out of date.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use model::Labels;
use policy::Rules;

use super::{Edit, PolicyPlugin, ProxyTraits, UnappliedPolicies};
use crate::bootstrap::ProxyMetadata;
use crate::resource_set::{Origin, ResourceSet};

/// A part of the configuration of a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Everything at once. It is not cached, so all policies edit it and can read everything.
    Whole,
    /// Listeners and clusters of inbounds.
    Inbounds,
    /// Everything that belongs to no inbound or outbound: admin, passthrough, telemetry.
    Base,
    /// Listener and clusters of one outbound, without endpoints.
    Outbound,
    /// Endpoints of one destination.
    Endpoints,
}

/// What a policy reads to edit a part. All policies can also read the mesh, the zone, the identity of the
/// proxy, internal addresses and `upstream_tls`; for inbounds also these and the trust domains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    /// Its rules for inbounds.
    InboundRules,
    /// Its rules for destinations.
    DestinationRules,
    /// Its conf for the whole proxy.
    ProxyConf,
    /// The labels of the Dataplane that its rule for the destination names as affinity tags.
    AffinityLabels,
    /// Everything else about the proxy. Proxies cannot share a part that such a policy edits.
    Proxy,
}

impl PolicyPlugin {
    /// What the policy reads to edit a part of a proxy; `None` when it does not edit the part. Without
    /// rules for the proxy it reads nothing.
    pub fn reads(&self, part: Part, rules: &Rules) -> Option<&'static [Reads]> {
        let (_, reads) = self.edits.iter().find(|(edited, _)| *edited == part)?;
        let has_rules = reads.iter().any(|read| match read {
            Reads::InboundRules => !rules.inbound.is_empty(),
            Reads::DestinationRules => !rules.to.is_empty(),
            Reads::ProxyConf => rules.proxy.is_some(),
            Reads::AffinityLabels | Reads::Proxy => false,
        });
        Some(if has_rules { reads } else { &[] })
    }

    /// The rules that the policy can read to edit a part; `None` when it does not edit the part.
    pub fn visible_rules<'a>(&self, part: Part, rules: &'a Rules) -> Option<Cow<'a, Rules>> {
        if part == Part::Whole {
            return Some(Cow::Borrowed(rules));
        }
        let reads = self.reads(part, rules)?;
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
            to: if to { Arc::default() } else { Arc::clone(&rules.to) },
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
            let proxy = self.visible_traits(part, rules, proxy);
            (self.edit)(&mut Edit { rules: &visible, proxy: &proxy, set, unapplied });
        }
    }

    /// What the policy can read about the proxy to edit a part.
    fn visible_traits<'a>(&self, part: Part, rules: &Rules, proxy: &ProxyTraits<'a>) -> ProxyTraits<'a> {
        let reads = self.reads(part, rules).unwrap_or_default();
        match part {
            // This part belongs to one proxy, and is made again whenever the proxy changes.
            Part::Whole | Part::Base => *proxy,
            Part::Inbounds | Part::Outbound | Part::Endpoints if reads.contains(&Reads::Proxy) => *proxy,
            Part::Inbounds => {
                ProxyTraits { trust_domains: proxy.trust_domains, inbounds: proxy.inbounds, ..nobody(proxy) }
            }
            Part::Outbound | Part::Endpoints if reads.contains(&Reads::AffinityLabels) => {
                ProxyTraits { labels: proxy.labels, ..nobody(proxy) }
            }
            Part::Outbound | Part::Endpoints => nobody(proxy),
        }
    }
}

/// What every policy can read about a proxy.
fn nobody<'a>(proxy: &ProxyTraits<'a>) -> ProxyTraits<'a> {
    static NO_LABELS: Labels = Labels::new();
    static NO_NAMES: BTreeSet<String> = BTreeSet::new();
    static NO_METADATA: LazyLock<ProxyMetadata> = LazyLock::new(ProxyMetadata::default);
    static NO_ORIGINS: BTreeSet<Origin> = BTreeSet::new();
    ProxyTraits {
        mesh: proxy.mesh,
        zone: proxy.zone,
        identity: proxy.identity,
        upstream_tls: proxy.upstream_tls,
        internal: proxy.internal,
        name: "",
        address: "",
        labels: &NO_LABELS,
        trust_domains: &NO_NAMES,
        inbounds: &[],
        zone_listeners: &[],
        zone_origins: &NO_ORIGINS,
        passthrough: None,
        metadata: &NO_METADATA,
        otel_backends: &[],
    }
}

#[cfg(test)]
mod tests;
