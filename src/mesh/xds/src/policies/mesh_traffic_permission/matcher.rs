//! Converts permissions into the matcher of an RBAC filter.
//!
//! The first match decides, so all denials come before all permissions: a denial always wins.

use std::sync::Arc;

use model::kinds::matches::SpiffeMatchType;
use model::kinds::mesh_traffic_permission::{PermissionEffect, PermissionEntry, TrafficPermissionConf};
use model::sni::is_external;

use super::conditions::from_entry;
use crate::generators::envoy_builders::predicate::{
    self, any_of, decide, decide_if, everyone, first_of, has_malformed_id,
};
use crate::resource_set::CallerRules;
use envoy_types::pb::envoy::config::rbac::v3::rbac::Action as Verdict;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::{FieldMatcher, Predicate};

/// One rule of a policy.
#[derive(Clone, Debug)]
pub(super) struct Permission {
    /// Identifier of the policy. It is the name of the action.
    pub(super) policy: String,
    /// The conf; `None` when it is invalid: then the rule denies everyone.
    pub(super) conf: Option<Arc<TrafficPermissionConf>>,
}

/// All rules for a listener.
#[derive(Clone, Debug, Default)]
pub(super) struct Permissions(pub(super) Vec<Permission>);

impl Permissions {
    /// Whether any rule matches the SNI.
    pub(super) fn name_servers(&self) -> bool {
        let confs = self.0.iter().filter_map(|permission| permission.conf.as_ref());
        confs.flat_map(|conf| conf.entries()).any(|entry| entry.caller.sni.is_some())
    }

    /// The rules for TCP. See [`TrafficPermissionConf::remove_conditions`].
    pub(super) fn without_conditions(&self) -> Self {
        let mut rules = self.clone();
        let confs = rules.0.iter_mut().flat_map(|permission| &mut permission.conf);
        for conf in confs.filter(|conf| conf.entries().any(PermissionEntry::is_conditional)) {
            Arc::make_mut(conf).remove_conditions();
        }
        rules
    }

    /// Removes the permissions for external services. At an inbound, a client could send their SNI as well.
    pub(super) fn remove_external_services(&mut self) {
        if !self.name_servers() {
            return;
        }
        for conf in self.0.iter_mut().flat_map(|permission| &mut permission.conf).map(Arc::make_mut) {
            for allowed in conf.allow.iter_mut().chain(&mut conf.allow_with_shadow_deny) {
                allowed.retain(|entry| !entry.caller.sni.as_ref().is_some_and(|sni| is_external(&sni.value)));
            }
        }
    }

    /// The same decisions as [`Self::matcher`], without policies and unknown types.
    pub(super) fn caller_rules(&self) -> CallerRules {
        let is_known = |entry: &PermissionEntry| predicate::from_match(entry.callers()).is_some();
        let mut rules = CallerRules::default();
        for permission in &self.0 {
            let Some(conf) = permission.conf.as_ref().filter(|conf| conf.deny.iter().flatten().all(is_known)) else {
                return CallerRules::default();
            };
            rules.allow.extend(
                conf.allow.iter().chain(&conf.allow_with_shadow_deny).flatten().filter(|it| is_known(it)).cloned(),
            );
            rules.deny.extend(conf.deny.iter().flatten().cloned());
        }
        rules
    }

    /// The enforced matcher.
    pub(super) fn matcher(&self) -> Matcher {
        let denials = self.0.iter().filter_map(|permission| {
            let predicate = match &permission.conf {
                Some(conf) => any_denied(conf.deny.as_deref().unwrap_or_default())?,
                None => everyone(),
            };
            Some(decide_if(predicate, &permission.policy, Verdict::Deny))
        });
        let grants = self.0.iter().filter_map(|permission| {
            let conf = permission.conf.as_ref()?;
            let listed = conf.allow.iter().chain(&conf.allow_with_shadow_deny).flatten();
            Some(decide_if(
                any_of(listed.filter_map(|entry| from_entry(entry, PermissionEffect::Allow)).collect())?,
                &permission.policy,
                Verdict::Allow,
            ))
        });
        // Envoy copies URIs into `x-forwarded-client-cert` without quotes, so one with `;` or `,` could name another identity.
        let malformed =
            self.allow_unlisted_ids().then(|| decide_if(has_malformed_id(), "malformed-spiffe-id", Verdict::Deny));
        deny_by_default(malformed.into_iter().chain(denials).chain(grants).collect())
    }

    /// Whether any rule allows more than exact SPIFFE IDs.
    fn allow_unlisted_ids(&self) -> bool {
        let confs = self.0.iter().filter_map(|permission| permission.conf.as_ref());
        let mut allowed = confs.flat_map(|conf| [&conf.allow, &conf.allow_with_shadow_deny]).flatten().flatten();
        allowed.any(|entry| entry.caller.spiffe_id.as_ref().is_none_or(|id| id.kind != SpiffeMatchType::Exact))
    }

    /// The matcher that only counts: it decides as if no rule had `allowWithShadowDeny`. `None` when none has.
    pub(super) fn shadow_matcher(&self) -> Option<Matcher> {
        self.0.iter().find_map(|permission| permission.conf.as_ref()?.allow_with_shadow_deny.as_ref())?;
        let mut enforced = self.clone();
        for conf in enforced.0.iter_mut().flat_map(|permission| &mut permission.conf) {
            Arc::make_mut(conf).allow_with_shadow_deny = None;
        }
        Some(enforced.matcher())
    }
}

fn deny_by_default(matchers: Vec<FieldMatcher>) -> Matcher {
    Matcher { on_no_match: Some(Box::new(decide("default", Verdict::Deny))), ..first_of(matchers) }
}

/// Matches denied clients. An unknown match type could mean anyone, so it denies everyone.
fn any_denied(entries: &[PermissionEntry]) -> Option<Predicate> {
    any_of(entries.iter().map(|entry| from_entry(entry, PermissionEffect::Deny).unwrap_or_else(everyone)).collect())
}
