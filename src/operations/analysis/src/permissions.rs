//! Decides whether a caller may use an inbound, from the rules that its TLS settings and its filters are generated from.

mod request;

use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::{AccessDecision, AccessReason, PolicyField};
use model::kinds::dataplane::ListenerType;
use model::kinds::matches::Match;
use model::kinds::mesh_request_authentication::{JwtRule, RequestAuthenticationConf};
use model::kinds::mesh_traffic_permission::{PermissionEffect, PermissionEntry, TrafficPermissionConf};
use model::registry::{MESH_EXTERNAL_AUTHORIZATION, MESH_REQUEST_AUTHENTICATION, MESH_TLS, MESH_TRAFFIC_PERMISSION};
use policy::{InboundKey, InboundRule, InboundRules, Shadow};
use serde_json::Value;
use xds::MeshView;
use xds::generators::dataplane::zone_listeners;
use xds::view::{DataplaneEntry, Details, matches_caller};

pub(crate) use self::request::{ArrivingRequest, make_samples};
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
    authentication: Option<Arc<InboundRules>>,
    /// The rules of MeshExternalAuthorizations, each with whether it fails all requests.
    authorizers: Vec<(PolicyField, bool)>,
    is_http: bool,
    /// The rules for tokens or authorization services that name this TCP port, and so close it.
    closing: Option<Arc<InboundRules>>,
    /// Whether permissions with a `sectionName` are left out.
    skips_sections: bool,
}

/// The rule that decides, with the field in its `default`, and the position if that is a list.
type Deciding<'a> = Option<(&'a InboundRule, &'static str, Option<usize>)>;

impl InboundAccess {
    /// That of each inbound and egress listener. A zone ingress checks nothing, and a gateway neither mTLS nor permissions.
    pub fn all(view: &MeshView, entry: &DataplaneEntry) -> BTreeMap<InboundKey, Self> {
        let [tls, permissions, authentication, authorization] =
            [MESH_TLS, MESH_TRAFFIC_PERMISSION, MESH_REQUEST_AUTHENTICATION, MESH_EXTERNAL_AUTHORIZATION].map(|kind| {
                let rules = view.policies().rules_for(kind);
                rules.map(|rules| rules.rules(&entry.subject, Shadow::Excluded).inbound).unwrap_or_default()
            });
        let is = |kind, key: &InboundKey| {
            let listeners = zone_listeners(&entry.spec, kind);
            listeners.iter().any(|it| *it.address == *key.address && u32::from(it.port) == key.port)
        };
        let has_identity = view.gets_certificate(entry) && entry.gateway.is_none();
        let inbounds = entry.list_inbounds();
        let is_http = |key: &InboundKey| {
            inbounds
                .iter()
                .any(|it| it.protocol.is_http() && *it.address == *key.address && u32::from(it.port) == key.port)
        };
        let access = |key: &InboundKey| Self {
            has_identity,
            tls: tls.get(key).filter(|_| !is(ListenerType::ZoneEgress, key)).cloned(),
            permissions: permissions.get(key).cloned(),
            authentication: authentication.get(key).filter(|_| is_http(key)).cloned(),
            authorizers: authorization
                .get(key)
                .filter(|_| is_http(key))
                .map(|rules| list_authorizers(view, entry, key.port, rules))
                .unwrap_or_default(),
            is_http: is_http(key),
            closing: [&authentication, &authorization]
                .into_iter()
                .filter_map(|all| all.get(key).filter(|_| !is_http(key) && !is(ListenerType::ZoneEgress, key)))
                .find(|rules| rules.find_naming_port().is_some())
                .cloned(),
            skips_sections: false,
        };
        let keys = entry.subject.inbounds().map(|(key, _)| key).filter(|key| !is(ListenerType::ZoneIngress, key));
        keys.map(|key| (key.clone(), access(key))).collect()
    }

    /// Who may call the ports of the same Pod that have no inbound, with mTLS.
    pub(crate) fn for_other_ports(self) -> Self {
        Self {
            skips_sections: true,
            is_http: false,
            closing: None,
            authentication: None,
            authorizers: Vec::new(),
            ..self
        }
    }

    /// Who may call a service here. A zone egress has the protocol of each external service.
    pub(crate) fn for_service(self, service: Option<&Details>) -> Self {
        let Some(Details::External(spec)) = service else { return self };
        Self { is_http: spec.matched.parsed_protocol().is_http(), ..self }
    }

    /// Inbounds of the same class decide alike. It is valid as long as the view exists.
    pub fn class(&self) -> (bool, bool, [usize; 4], Vec<(PolicyField, bool)>) {
        let address = |rules: &Option<Arc<InboundRules>>| rules.as_ref().map_or(0, |it| Arc::as_ptr(it).addr());
        (
            self.has_identity,
            self.is_http,
            [&self.tls, &self.permissions, &self.authentication, &self.closing].map(address),
            self.authorizers.clone(),
        )
    }

    /// Whether the caller is allowed, at least with some requests.
    pub fn allows(&self, caller: CallerIdentity<'_>) -> bool {
        self.evaluate(caller, None).0.allows()
    }

    /// The same, but not while an authorization service cannot be asked.
    pub(crate) fn accepts(&self, caller: CallerIdentity<'_>) -> bool {
        self.allows(caller) && self.find_failing_authorizer().is_none()
    }

    /// The same with the rule.
    pub fn decide(&self, caller: CallerIdentity<'_>) -> AccessDecision {
        self.decide_request(caller, None)
    }

    /// The same for one request, if it is known.
    pub(crate) fn decide_request(
        &self,
        caller: CallerIdentity<'_>,
        request: Option<&ArrivingRequest>,
    ) -> AccessDecision {
        let (reason, rule) = self.evaluate(caller, request);
        let rule = rule.map(|(rule, field, at)| locate_field(rule, field, at));
        let failing = self.find_failing_authorizer().filter(|_| reason.allows());
        let (reason, rule) =
            failing.map_or((reason, rule), |it| (AccessReason::NoAuthorizationService, Some(it.clone())));
        let authorizers = self.authorizers.iter().filter(|_| reason.allows()).map(|(rule, _)| rule.clone()).collect();
        AccessDecision { allowed: reason.allows(), reason, rule, authorizers }
    }

    fn find_failing_authorizer(&self) -> Option<&PolicyField> {
        self.authorizers.iter().find(|(_, fails)| *fails).map(|(rule, _)| rule)
    }

    /// The first rule of a MeshExternalAuthorization that `other` does not have.
    pub(crate) fn find_additional_authorizer(&self, other: &Self) -> Option<&PolicyField> {
        self.authorizers.iter().map(|(rule, _)| rule).find(|rule| other.authorizers.iter().all(|(it, _)| it != *rule))
    }

    /// The valid rules of MeshRequestAuthentications.
    pub(crate) fn list_authentications(&self) -> impl Iterator<Item = Arc<RequestAuthenticationConf>> {
        self.authentication.iter().flat_map(|inbound| &inbound.rules).filter_map(|rule| rule.conf.typed().ok())
    }

    /// The rule that accepts the token of a request.
    pub(crate) fn find_issuer(&self, arriving: &ArrivingRequest) -> Option<JwtRule> {
        let claims = arriving.parse_claims()?;
        self.list_authentications()
            .find_map(|conf| conf.jwt_rules.iter().find(|it| request::is_for(it, &claims)).cloned())
    }

    /// The valid rules of MeshTrafficPermissions.
    pub(crate) fn list_permissions(&self) -> impl Iterator<Item = Arc<TrafficPermissionConf>> {
        self.permissions.iter().flat_map(|inbound| &inbound.rules).filter_map(|rule| rule.conf.typed().ok())
    }

    /// The rules of the MeshTrafficPermissions for this port, including invalid ones.
    fn list_applicable_rules(&self) -> impl Iterator<Item = &InboundRule> {
        let rules = self.permissions.iter().flat_map(|inbound| &inbound.rules);
        rules.filter(|rule| !self.skips_sections || rule.origin.policy.spec.target_ref.section().is_none())
    }

    fn evaluate(&self, caller: CallerIdentity<'_>, request: Option<&ArrivingRequest>) -> (AccessReason, Deciding<'_>) {
        if let Some(rule) = self.closing.as_ref().and_then(|rules| rules.find_naming_port()) {
            return (AccessReason::NotHttp, Some((rule, "", None)));
        }
        let claims = request.filter(|_| self.list_authentications().next().is_some()).and_then(|it| it.parse_claims());
        let permission = match caller.spiffe_id {
            _ if !self.has_identity => (AccessReason::NotEnforced, None),
            None => self.evaluate_plaintext(),
            Some(_) => self.evaluate_permissions(caller, request, |entry, effect| match request {
                _ if !entry.is_conditional() => Some(true),
                _ if !self.is_http => Some(effect == PermissionEffect::Deny),
                _ => Some(request?.meets(&entry.request, effect, claims.as_ref())),
            }),
        };
        match self.authenticate(claims.as_ref()) {
            Some((AccessReason::MissingToken, rule)) if request.is_none() => {
                if permission.0.allows() {
                    (AccessReason::AllowedInPart, rule)
                } else {
                    permission
                }
            }
            Some(refusal) if permission.0 != AccessReason::MtlsRequired => refusal,
            Some(_) | None => permission,
        }
    }

    /// Why a request with these claims, or without a token, is refused. Signatures and times are not checked.
    fn authenticate(&self, claims: Option<&Value>) -> Option<(AccessReason, Deciding<'_>)> {
        let rules = &self.authentication.as_ref()?.rules;
        let mut is_accepted = claims.is_none();
        for rule in rules {
            let Ok(conf) = rule.conf.typed::<RequestAuthenticationConf>() else {
                return Some((AccessReason::InvalidPermission, Some((rule, "", None))));
            };
            match claims {
                Some(claims) => is_accepted |= conf.jwt_rules.iter().any(|issuer| request::is_for(issuer, claims)),
                None if conf.allow_missing == Some(true) => {}
                None => return Some((AccessReason::MissingToken, Some((rule, "", None)))),
            }
        }
        (!is_accepted).then(|| (AccessReason::InvalidToken, rules.first().map(|rule| (rule, ".jwtRules", None))))
    }

    /// `meets` says whether the call meets the conditions of an entry; `None` if that depends on an unknown request.
    fn evaluate_permissions(
        &self,
        caller: CallerIdentity<'_>,
        request: Option<&ArrivingRequest>,
        meets: impl Fn(&PermissionEntry, PermissionEffect) -> Option<bool>,
    ) -> (AccessReason, Deciding<'_>) {
        use AccessReason::{Allowed, AllowedInPart, AllowedWithShadowDeny, Denied, RequestNotPermitted};
        // The first entry for each result. `Denied` stands for a deny of some requests.
        let mut first = BTreeMap::new();
        // Of the allows that a request misses, the closest is named instead.
        let mut closest = None;
        for rule in self.list_applicable_rules() {
            let Ok(conf) = rule.conf.typed::<TrafficPermissionConf>() else {
                return (AccessReason::InvalidPermission, Some((rule, "", None)));
            };
            for (reason, effect, field, list) in [
                (Denied, PermissionEffect::Deny, ".deny", &conf.deny),
                (Allowed, PermissionEffect::Allow, ".allow", &conf.allow),
                (AllowedWithShadowDeny, PermissionEffect::Allow, ".allowWithShadowDeny", &conf.allow_with_shadow_deny),
            ] {
                let entries = list.iter().flatten().enumerate();
                for (at, entry) in entries.filter(|(_, it)| caller.matches(it.callers()).unwrap_or(reason == Denied)) {
                    let result = match (effect, meets(entry, effect)) {
                        (PermissionEffect::Deny, Some(true)) => return (Denied, Some((rule, field, Some(at)))),
                        (PermissionEffect::Deny, Some(false)) => continue,
                        (PermissionEffect::Deny, None) | (PermissionEffect::Allow, Some(true)) => reason,
                        (PermissionEffect::Allow, Some(false)) => {
                            let similarity = request.map(|it| it.measure_similarity(&entry.request));
                            if similarity > closest {
                                closest = similarity;
                                first.remove(&RequestNotPermitted);
                            }
                            RequestNotPermitted
                        }
                        (PermissionEffect::Allow, None) => AllowedInPart,
                    };
                    first.entry(result).or_insert((rule, field, Some(at)));
                }
            }
        }
        let best = [Allowed, AllowedWithShadowDeny, AllowedInPart, RequestNotPermitted]
            .into_iter()
            .find(|it| first.contains_key(it));
        match best {
            Some(Allowed | AllowedWithShadowDeny) if first.contains_key(&Denied) => {
                (AllowedInPart, first.remove(&Denied))
            }
            Some(reason) => (reason, first.remove(&reason)),
            None => (AccessReason::NoPermission, None),
        }
    }

    fn evaluate_plaintext(&self) -> (AccessReason, Deciding<'_>) {
        let Some(tls) = &self.tls else { return (AccessReason::MtlsRequired, None) };
        let rule = tls.rules.iter().rfind(|rule| rule.conf.value().get("mode").is_some());
        (
            if tls.is_permissive() { AccessReason::Permissive } else { AccessReason::MtlsRequired },
            rule.map(|rule| (rule, ".mode", None)),
        )
    }
}

fn list_authorizers(
    view: &MeshView,
    entry: &DataplaneEntry,
    port: u32,
    rules: &InboundRules,
) -> Vec<(PolicyField, bool)> {
    let checks = view.list_authorization_checks(entry, port, rules).into_iter().map(|check| {
        let (rule, failure) = (&rules.rules[check.rule], view.find_authorization_failure(entry, &check));
        (locate_field(rule, "", None), failure.is_some_and(|why| !why.lets_requests_pass(rule)))
    });
    checks.collect()
}

/// The arguments are those of [`Deciding`].
fn locate_field(InboundRule { origin, .. }: &InboundRule, field: &str, at: Option<usize>) -> PolicyField {
    let at = at.map(|at| format!("[{at}]")).unwrap_or_default();
    policy_field(&origin.policy, format!("spec.rules[{}].default{field}{at}", origin.rule_index))
}

/// An item of `allow` or `allowWithShadowDeny`.
pub(crate) struct Grant {
    pub(crate) field: PolicyField,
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
        for rule in self.list_applicable_rules().filter(|_| self.has_identity) {
            let Ok(conf) = rule.conf.typed::<TrafficPermissionConf>() else { continue };
            for (name, list, is_audit) in
                [(".allow", &conf.allow, false), (".allowWithShadowDeny", &conf.allow_with_shadow_deny, true)]
            {
                let entries = list.iter().flatten().enumerate();
                for (at, entry) in entries.filter(|(_, entry)| self.is_http || !entry.is_conditional()) {
                    grants.push(Grant {
                        field: locate_field(rule, name, Some(at)),
                        is_audit,
                        callers: entry.callers().clone(),
                        is_conditional: entry.is_conditional(),
                    });
                }
            }
        }
        grants
    }
}
