//! Decides whether a caller may use an inbound, from the rules that its TLS settings and its RBAC filter are generated from.

use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::{AccessDecision, AccessReason};
use model::kinds::dataplane::ListenerType;
use model::kinds::matches::Match;
use model::kinds::mesh_traffic_permission::TrafficPermissionConf;
use model::registry::{MESH_TLS, MESH_TRAFFIC_PERMISSION};
use policy::{InboundKey, InboundRule, InboundRules, Shadow};
use xds::MeshView;
use xds::generators::dataplane::zone_listeners;
use xds::view::{DataplaneEntry, matches_caller};

use crate::policy_field::policy_field;

/// What a server learns about a caller.
#[derive(Clone, Copy, Debug, Default)]
pub struct CallerIdentity<'a> {
    /// `None` for a call in plaintext.
    pub spiffe_id: Option<&'a str>,
    /// The SNI: [`model::sni::server_name`] of the called port. Without it, no rule with `sni` matches.
    pub server_name: Option<&'a str>,
}

impl CallerIdentity<'_> {
    /// `None` if the match has an unknown type.
    pub(crate) fn matches(self, wanted: &Match) -> Option<bool> {
        self.spiffe_id.map_or(Some(false), |id| matches_caller(wanted, id, self.server_name.or(Some(""))))
    }
}

/// The SPIFFE ID in the certificate of a proxy; `None` if it gets no certificate.
pub fn identity_of(view: &MeshView, entry: &DataplaneEntry) -> Option<String> {
    view.gets_certificate(entry).then(|| view.spiffe_id_of(entry))?
}

/// Who may call one inbound or zone egress.
#[derive(Clone, Debug)]
pub struct InboundAccess {
    has_identity: bool,
    tls: Option<Arc<InboundRules>>,
    permissions: Option<Arc<InboundRules>>,
    /// Whether permissions with a `sectionName` are left out.
    skips_sections: bool,
}

/// The rule that decides, and the position of the match in its list.
type Deciding<'a> = Option<(&'a InboundRule, usize)>;

impl InboundAccess {
    /// That of each inbound and egress listener. A zone ingress checks nothing.
    pub fn all(view: &MeshView, entry: &DataplaneEntry) -> BTreeMap<InboundKey, Self> {
        let [tls, permissions] = [MESH_TLS, MESH_TRAFFIC_PERMISSION].map(|kind| {
            let rules = view.policies().rules_for(kind);
            rules.map(|rules| rules.rules(&entry.subject, Shadow::Excluded).inbound).unwrap_or_default()
        });
        let is = |kind, key: &InboundKey| {
            let listeners = zone_listeners(&entry.spec, kind);
            listeners.iter().any(|it| *it.address == *key.address && u32::from(it.port) == key.port)
        };
        let has_identity = view.gets_certificate(entry);
        let access = |key: &InboundKey| Self {
            has_identity,
            tls: tls.get(key).filter(|_| !is(ListenerType::ZoneEgress, key)).cloned(),
            permissions: permissions.get(key).cloned(),
            skips_sections: false,
        };
        let keys = entry.subject.inbounds().map(|(key, _)| key).filter(|key| !is(ListenerType::ZoneIngress, key));
        keys.map(|key| (key.clone(), access(key))).collect()
    }

    /// Who may call the ports of the same Pod that have no inbound, with mTLS.
    pub(crate) fn for_other_ports(self) -> Self {
        Self { skips_sections: true, ..self }
    }

    /// Inbounds of the same class decide alike. It is valid as long as the view exists.
    pub fn class(&self) -> (bool, usize, usize) {
        let address = |rules: &Option<Arc<InboundRules>>| rules.as_ref().map_or(0, |it| Arc::as_ptr(it).addr());
        (self.has_identity, address(&self.tls), address(&self.permissions))
    }

    /// Whether the caller is allowed.
    pub fn allows(&self, caller: CallerIdentity<'_>) -> bool {
        self.evaluate(caller).0.allows()
    }

    /// The same with the rule.
    pub fn decide(&self, caller: CallerIdentity<'_>) -> AccessDecision {
        let (reason, rule) = self.evaluate(caller);
        let rule = rule.map(|(InboundRule { origin, .. }, at)| {
            let field = match reason {
                AccessReason::Allowed => format!(".allow[{at}]"),
                AccessReason::AllowedWithShadowDeny => format!(".allowWithShadowDeny[{at}]"),
                AccessReason::Denied => format!(".deny[{at}]"),
                AccessReason::Permissive | AccessReason::MtlsRequired => ".mode".to_owned(),
                AccessReason::NotEnforced | AccessReason::NoPermission | AccessReason::InvalidPermission => {
                    String::new()
                }
            };
            policy_field(&origin.policy, format!("spec.rules[{}].default{field}", origin.rule_index))
        });
        AccessDecision { allowed: reason.allows(), reason, rule }
    }

    fn evaluate(&self, caller: CallerIdentity<'_>) -> (AccessReason, Deciding<'_>) {
        if !self.has_identity {
            return (AccessReason::NotEnforced, None);
        }
        if caller.spiffe_id.is_none() {
            return self.evaluate_plaintext();
        }
        let position = |list: &Option<Vec<Match>>, if_unknown| {
            list.iter().flatten().position(|wanted| caller.matches(wanted).unwrap_or(if_unknown))
        };
        let (mut allowed, mut audited) = (None, None);
        let applies =
            |rule: &&InboundRule| !self.skips_sections || rule.origin.policy.spec.target_ref.section().is_none();
        for rule in self.permissions.iter().flat_map(|inbound| &inbound.rules).filter(applies) {
            let Ok(conf) = rule.conf.typed::<TrafficPermissionConf>() else {
                return (AccessReason::InvalidPermission, Some((rule, 0)));
            };
            if let Some(at) = position(&conf.deny, true) {
                return (AccessReason::Denied, Some((rule, at)));
            }
            let find = |reason, list| Some((reason, Some((rule, position(list, false)?))));
            allowed = allowed.or_else(|| find(AccessReason::Allowed, &conf.allow));
            audited = audited.or_else(|| find(AccessReason::AllowedWithShadowDeny, &conf.allow_with_shadow_deny));
        }
        allowed.or(audited).unwrap_or((AccessReason::NoPermission, None))
    }

    fn evaluate_plaintext(&self) -> (AccessReason, Deciding<'_>) {
        let Some(tls) = &self.tls else { return (AccessReason::MtlsRequired, None) };
        let rule = tls.rules.iter().rfind(|rule| rule.conf.value().get("mode").is_some());
        (
            if tls.is_permissive() { AccessReason::Permissive } else { AccessReason::MtlsRequired },
            rule.map(|rule| (rule, 0)),
        )
    }
}

/// An item of `allow` or `allowWithShadowDeny`.
pub(crate) struct Grant {
    pub(crate) field: api_types::PolicyField,
    pub(crate) callers: Match,
    /// Whether it is in `allowWithShadowDeny`.
    pub(crate) is_audit: bool,
    /// Whether it allows only some requests.
    pub(crate) is_conditional: bool,
}

impl InboundAccess {
    /// The grants of the valid permissions; none if the server checks no permissions.
    pub(crate) fn list_grants(&self) -> Vec<Grant> {
        let mut grants = Vec::new();
        for InboundRule { origin, conf, .. } in self.permissions.iter().flat_map(|inbound| &inbound.rules) {
            let applies =
                self.has_identity && (!self.skips_sections || origin.policy.spec.target_ref.section().is_none());
            let Some(conf) = conf.typed::<TrafficPermissionConf>().ok().filter(|_| applies) else { continue };
            for (name, list, is_audit) in
                [("allow", &conf.allow, false), ("allowWithShadowDeny", &conf.allow_with_shadow_deny, true)]
            {
                for (at, entry) in list.iter().flatten().enumerate() {
                    let field =
                        policy_field(&origin.policy, format!("spec.rules[{}].default.{name}[{at}]", origin.rule_index));
                    grants.push(Grant { field, is_audit, callers: entry.clone(), is_conditional: false });
                }
            }
        }
        grants
    }
}
