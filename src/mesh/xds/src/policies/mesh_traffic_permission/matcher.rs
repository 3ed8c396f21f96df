//! Converts permissions into the matcher of an RBAC filter.
//!
//! The first match decides, so all denials come before all grants: a denial always wins.

use envoy_types::pb::envoy::config::rbac::v3::rbac::Action as Verdict;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::{FieldMatcher, Predicate};
use model::kinds::matches::SpiffeMatchType;
use model::kinds::mesh_traffic_permission::PermissionEffect;
use policy::RuleOrigin;
use policy::permissions::{PermissionGrant, PortPermissions};

use super::conditions::{build_predicate, list_predicates};
use crate::generators::envoy_builders::predicate::{
    all_of, any_of, decide, decide_if, everyone, first_of, has_malformed_id,
};

/// The matcher whose decisions are enforced.
pub(super) fn build_enforced(permissions: &PortPermissions) -> Matcher {
    build(permissions, permissions.list_grants().collect())
}

/// The matcher whose decisions are only counted. It ignores `allowWithShadowDeny`; `None` if no rule has that field.
pub(super) fn build_shadow(permissions: &PortPermissions) -> Option<Matcher> {
    let grants = permissions.list_grants().filter(|grant| !grant.is_audit());
    permissions.is_in_audit_mode().then(|| build(permissions, grants.collect()))
}

/// The matcher for requests without an identity, which need no grant; `None` if no denial applies to them.
pub(super) fn build_for_plaintext(permissions: &PortPermissions) -> Option<Matcher> {
    let denied = permissions.list_plaintext_denials().map(|(source, conditions)| {
        (source.rule, list_predicates(conditions, PermissionEffect::Deny).map_or_else(everyone, all_of))
    });
    let matchers = Vec::from_iter(decide_by_rule(denied, Verdict::Deny));
    let on_no_match = Some(Box::new(decide("default", Verdict::Allow)));
    (!matchers.is_empty()).then(|| Matcher { on_no_match, ..first_of(matchers) })
}

fn build(permissions: &PortPermissions, grants: Vec<PermissionGrant<'_>>) -> Matcher {
    let mut matchers = Vec::new();
    // Envoy copies URIs into `x-forwarded-client-cert` without quotes, so one with `;` or `,` could name another identity.
    if !grants.iter().all(has_exact_id) {
        matchers.push(decide_if(has_malformed_id(), "malformed-spiffe-id", Verdict::Deny));
    }
    let denied = permissions.list_denials().map(|denial| {
        let predicate = denial.callers.and_then(|it| build_predicate(it, denial.conditions, PermissionEffect::Deny));
        (denial.source.rule, predicate.unwrap_or_else(everyone))
    });
    matchers.extend(decide_by_rule(denied, Verdict::Deny));
    let allowed = grants.iter().filter_map(|grant| {
        Some((grant.source.rule, build_predicate(grant.callers, grant.conditions, PermissionEffect::Allow)?))
    });
    matchers.extend(decide_by_rule(allowed, Verdict::Allow));
    Matcher { on_no_match: Some(Box::new(decide("default", Verdict::Deny))), ..first_of(matchers) }
}

fn has_exact_id(grant: &PermissionGrant<'_>) -> bool {
    grant.callers.spiffe_id.as_ref().is_some_and(|id| id.kind == SpiffeMatchType::Exact)
}

/// Joins the predicates of each rule into one decision. Access logs show the identifier of the policy as its name.
fn decide_by_rule<'a>(
    predicates: impl Iterator<Item = (&'a RuleOrigin, Predicate)>,
    verdict: Verdict,
) -> impl Iterator<Item = FieldMatcher> {
    let mut by_rule: Vec<(&RuleOrigin, Vec<Predicate>)> = Vec::new();
    for (rule, predicate) in predicates {
        match by_rule.last_mut() {
            Some((previous, group)) if std::ptr::eq(*previous, rule) => group.push(predicate),
            _ => by_rule.push((rule, vec![predicate])),
        }
    }
    by_rule
        .into_iter()
        .filter_map(move |(rule, group)| Some(decide_if(any_of(group)?, &rule.policy.kri.to_string(), verdict)))
}
