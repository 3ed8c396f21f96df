//! Finds the SPIFFE IDs in a policy that no client can have, because the mesh does not know their trust domain.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::matches::{SpiffeIdMatch, SpiffeMatchType};
use model::kinds::mesh_identity::{MeshIdentity, MeshIdentityStatus};
use model::kinds::mesh_traffic_permission::MeshTrafficPermission;
use model::kinds::mesh_trust::MeshTrust;
use model::kinds::mesh_trust::rollout::TRUST_ZONES;
use model::{Kind, Resource, VIOLATIONS_MAX, registry, shortened};

use crate::policy::Policy;

/// The trust domains of a mesh in one zone.
#[derive(Debug)]
pub struct KnownTrustDomains<'a>(BTreeSet<&'a str>);

impl<'a> KnownTrustDomains<'a> {
    /// Reads MeshTrusts and MeshIdentities. `None` if there are none, if an identity is not initialized yet, or if an external
    /// provider may trust further domains.
    pub fn read<I: Iterator<Item = &'a Arc<Resource>>>(in_mesh: impl Fn(Kind) -> I) -> Option<Self> {
        let trusts = in_mesh(registry::MESH_TRUST).filter_map(|trust| trust.spec::<MeshTrust>());
        let mut domains: BTreeSet<_> = trusts.map(|trust| trust.trust_domain.as_str()).collect();
        for identity in in_mesh(registry::MESH_IDENTITY) {
            let domain = identity.status::<MeshIdentityStatus>().and_then(|status| status.trust_domain.as_deref());
            let provider = identity.spec::<MeshIdentity>()?.provider.as_ref();
            if provider.is_some_and(|provider| !provider.has_ca() || domain.is_none()) {
                return None;
            }
            domains.extend(domain);
        }
        (!domains.is_empty()).then_some(Self(domains))
    }

    /// A warning for each SPIFFE ID of the policy that is in none of these domains.
    pub fn warnings(&self, policy: &Policy) -> Vec<String> {
        let warnings = spiffe_ids(policy).filter(|it| !self.can_match(it.id)).map(|NamedId { field, id, .. }| {
            let known = self.0.iter().copied().collect::<Vec<_>>().join(", ");
            shortened(format!(
                "{field} {:?} matches no client: let its zone be trusted (Mesh label {TRUST_ZONES}), or use a trust domain \
                 of the mesh: {known}",
                id.value
            ))
        });
        warnings.take(VIOLATIONS_MAX).collect()
    }

    fn can_match(&self, id: &SpiffeIdMatch) -> bool {
        let Some(rest) = id.value.strip_prefix("spiffe://") else { return "spiffe://".starts_with(&id.value) };
        match rest.split_once('/') {
            Some((domain, _)) => self.0.contains(domain),
            None if id.kind == SpiffeMatchType::Prefix => self.0.iter().any(|domain| domain.starts_with(rest)),
            None => self.0.contains(rest),
        }
    }
}

/// A SPIFFE ID or prefix in a policy.
pub(super) struct NamedId<'a> {
    /// The path of its field.
    pub(super) field: String,
    pub(super) id: &'a SpiffeIdMatch,
    pub(super) is_denied: bool,
}

const DENY: &str = "default.deny";

pub(super) fn spiffe_ids(policy: &Policy) -> impl Iterator<Item = NamedId<'_>> {
    let rules = policy.spec.rules.iter().enumerate().map(|(i, rule)| (i, "matches", Vec::from_iter(&rule.matches)));
    let permissions = policy.resource.spec::<MeshTrafficPermission>().into_iter().flat_map(|spec| &spec.rules);
    let permissions = permissions.map(|rule| &rule.default).enumerate().flat_map(|(i, conf)| {
        [
            (DENY, &conf.deny),
            ("default.allowWithShadowDeny", &conf.allow_with_shadow_deny),
            ("default.allow", &conf.allow),
        ]
        .map(|(field, list)| (i, field, Vec::from_iter(list.iter().flatten().map(|entry| &entry.caller))))
    });
    rules.chain(permissions).flat_map(|(i, field, list)| {
        let ids = list.into_iter().enumerate().filter_map(|(j, matched)| Some((j, matched.spiffe_id.as_ref()?)));
        ids.map(move |(j, id)| NamedId {
            field: format!("spec.rules[{i}].{field}[{j}].spiffeID"),
            id,
            is_denied: field == DENY,
        })
    })
}
