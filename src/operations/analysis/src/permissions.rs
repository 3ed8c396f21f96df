//! Decides whether a caller may use an inbound, from the rules that its TLS settings and its filters are generated from.

mod request;

use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::{AccessDecision, AccessReason, PolicyField};
use model::kinds::dataplane::ListenerType;
use model::kinds::matches::Match;
use model::kinds::mesh_request_authentication::{JwtRule, RequestAuthenticationConf};
use model::kinds::mesh_traffic_permission::RequestConditions;
use model::registry::{MESH_EXTERNAL_AUTHORIZATION, MESH_REQUEST_AUTHENTICATION, MESH_TLS, MESH_TRAFFIC_PERMISSION};
use policy::permissions::{EntrySource, MeshCaller, PermissionOutcome, PermissionRequest, PortPermissions, PortRole};
use policy::{InboundKey, InboundRule, InboundRules, Shadow};
use serde_json::Value;
use xds::MeshView;
use xds::view::{DataplaneEntry, Details};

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

impl<'a> CallerIdentity<'a> {
    /// `None` if the match has an unknown type.
    pub(crate) fn matches(self, wanted: &Match) -> Option<bool> {
        self.with_mtls().map_or(Some(false), |caller| caller.matches(wanted))
    }

    /// `None` for a call in plaintext.
    fn with_mtls(self) -> Option<MeshCaller<'a>> {
        Some(MeshCaller { spiffe_id: self.spiffe_id?, server_name: self.server_name.or(Some("")) })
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
    is_gateway: bool,
    tls: Option<Arc<InboundRules>>,
    permission_rules: Option<Arc<InboundRules>>,
    permissions: PortPermissions,
    authentication: Option<Arc<InboundRules>>,
    /// The rules of MeshExternalAuthorizations, each with whether it fails all requests.
    authorizers: Vec<(PolicyField, bool)>,
    is_http: bool,
    /// The rules for tokens or authorization services that name this TCP port, and so close it.
    closing: Option<Arc<InboundRules>>,
}

/// The field that causes a decision.
#[derive(Clone, Copy)]
enum Cause<'a> {
    /// A field in the `default` of a rule, with a leading dot, or an empty text for all of `default`.
    Field(&'a InboundRule, &'static str),
    Permission(EntrySource<'a>),
}

impl Cause<'_> {
    fn locate(self) -> PolicyField {
        let (origin, field) = match self {
            Self::Field(rule, field) => (&rule.origin, field.to_owned()),
            Self::Permission(EntrySource { rule, entry }) => {
                (rule, entry.map(|(list, index)| format!(".{}[{index}]", list.as_str())).unwrap_or_default())
            }
        };
        policy_field(&origin.policy, format!("spec.rules[{}].default{field}", origin.rule_index))
    }
}

/// Whether the inbound has an identity, and all else that its decisions depend on.
type AccessClass = (bool, [bool; 2], [usize; 4], Vec<(PolicyField, bool)>);

/// A decision, and its cause unless that is a default.
type Evaluation<'a> = (AccessReason, Option<Cause<'a>>);

impl InboundAccess {
    /// That of each inbound and egress listener. A zone ingress checks nothing, and a gateway neither mTLS nor permissions.
    pub fn all(view: &MeshView, entry: &DataplaneEntry) -> BTreeMap<InboundKey, Self> {
        let [tls, permissions, authentication, authorization] =
            [MESH_TLS, MESH_TRAFFIC_PERMISSION, MESH_REQUEST_AUTHENTICATION, MESH_EXTERNAL_AUTHORIZATION].map(|kind| {
                let rules = view.policies().rules_for(kind);
                rules.map(|rules| rules.rules(&entry.subject, Shadow::Excluded).inbound).unwrap_or_default()
            });
        let is = |kind, key: &InboundKey| entry.is_zone_listener(kind, key);
        let has_identity = view.gets_certificate(entry) && entry.gateway.is_none();
        let inbounds = entry.list_inbounds();
        let is_http = |key: &InboundKey| {
            inbounds
                .iter()
                .any(|it| it.protocol.is_http() && *it.address == *key.address && u32::from(it.port) == key.port)
        };
        let access = |key: &InboundKey| Self {
            has_identity,
            is_gateway: entry.gateway.is_some(),
            tls: tls.get(key).filter(|_| !is(ListenerType::ZoneEgress, key)).cloned(),
            permission_rules: permissions.get(key).cloned(),
            permissions: PortPermissions::new(list_rules(permissions.get(key)), entry.find_port_role(key))
                .with_protocol(is_http(key)),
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
        };
        let keys = entry.subject.inbounds().map(|(key, _)| key).filter(|key| !is(ListenerType::ZoneIngress, key));
        keys.map(|key| (key.clone(), access(key))).collect()
    }

    /// Who may call the ports of the same Pod that have no inbound, with mTLS.
    pub(crate) fn for_other_ports(self) -> Self {
        let rules = list_rules(self.permission_rules.as_ref()).filter(|rule| !rule.names_port());
        Self {
            permissions: PortPermissions::new(rules, PortRole::Inbound).with_protocol(false),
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
        let is_http = spec.matched.parsed_protocol().is_http();
        Self { is_http, permissions: self.permissions.with_protocol(is_http), ..self }
    }

    /// Inbounds of the same class decide alike. It is valid as long as the view exists.
    pub fn class(&self) -> AccessClass {
        let address = |rules: &Option<Arc<InboundRules>>| rules.as_ref().map_or(0, |it| Arc::as_ptr(it).addr());
        (
            self.has_identity,
            [self.is_gateway, self.is_http],
            [&self.tls, &self.permission_rules, &self.authentication, &self.closing].map(address),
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
        let rule = rule.map(Cause::locate);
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
        list_rules(self.authentication.as_ref()).filter_map(|rule| rule.conf.typed().ok())
    }

    /// The rule that accepts the token of a request.
    pub(crate) fn find_issuer(&self, arriving: &ArrivingRequest) -> Option<JwtRule> {
        let claims = arriving.parse_claims()?;
        self.list_authentications()
            .find_map(|conf| conf.jwt_rules.iter().find(|it| request::is_for(it, &claims)).cloned())
    }

    /// The callers and conditions of all denials and grants, except for denials of everyone.
    pub(crate) fn list_entries(&self) -> impl Iterator<Item = (&Match, Option<&RequestConditions>)> {
        self.permissions.list_entries()
    }

    fn evaluate(&self, caller: CallerIdentity<'_>, request: Option<&ArrivingRequest>) -> Evaluation<'_> {
        if let Some(rule) = self.closing.as_ref().and_then(|rules| rules.find_naming_port()) {
            return (AccessReason::NotHttp, Some(Cause::Field(rule, "")));
        }
        let claims = request.filter(|_| self.list_authentications().next().is_some()).and_then(|it| it.parse_claims());
        let request =
            request.map(|it| PermissionRequest { method: &it.method, path: &it.path, claims: claims.as_ref() });
        let permission = match caller.with_mtls().filter(|_| self.has_identity) {
            Some(caller) => explain_decision(self.permissions.decide(caller, request)),
            None => {
                let of_mode =
                    if self.has_identity { self.evaluate_plaintext() } else { (AccessReason::NotEnforced, None) };
                let denial =
                    self.permissions.decide_plaintext(request).filter(|_| of_mode.0.allows() && !self.is_gateway);
                denial.map_or(of_mode, explain_decision)
            }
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
    fn authenticate(&self, claims: Option<&Value>) -> Option<Evaluation<'_>> {
        let rules = &self.authentication.as_ref()?.rules;
        let mut is_accepted = claims.is_none();
        for rule in rules {
            let Ok(conf) = rule.conf.typed::<RequestAuthenticationConf>() else {
                return Some((AccessReason::InvalidPermission, Some(Cause::Field(rule, ""))));
            };
            match claims {
                Some(claims) => is_accepted |= conf.jwt_rules.iter().any(|issuer| request::is_for(issuer, claims)),
                None if conf.allow_missing == Some(true) => {}
                None => return Some((AccessReason::MissingToken, Some(Cause::Field(rule, "")))),
            }
        }
        (!is_accepted).then(|| (AccessReason::InvalidToken, rules.first().map(|rule| Cause::Field(rule, ".jwtRules"))))
    }

    fn evaluate_plaintext(&self) -> Evaluation<'_> {
        let Some(tls) = &self.tls else { return (AccessReason::MtlsRequired, None) };
        let rule = tls.rules.iter().rfind(|rule| rule.conf.value().get("mode").is_some());
        (
            if tls.is_permissive() { AccessReason::Permissive } else { AccessReason::MtlsRequired },
            rule.map(|rule| Cause::Field(rule, ".mode")),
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
        let rule = &rules.rules[check.rule];
        let failure = view.find_authorization_failure(entry, &check);
        (Cause::Field(rule, "").locate(), failure.is_some_and(|why| !why.lets_requests_pass(rule)))
    });
    checks.collect()
}

fn list_rules(rules: Option<&Arc<InboundRules>>) -> impl Iterator<Item = &InboundRule> {
    rules.into_iter().flat_map(|inbound| &inbound.rules)
}

fn explain_decision(decision: PermissionOutcome<'_>) -> Evaluation<'_> {
    let (reason, source) = match decision {
        PermissionOutcome::Allowed(source) => (AccessReason::Allowed, source),
        PermissionOutcome::Audited(source) => (AccessReason::AllowedWithShadowDeny, source),
        PermissionOutcome::AllowedInPart(source) => (AccessReason::AllowedInPart, source),
        PermissionOutcome::Denied(source) if source.entry.is_none() => (AccessReason::InvalidPermission, source),
        PermissionOutcome::Denied(source) => (AccessReason::Denied, source),
        PermissionOutcome::ConditionsNotMet(source) => (AccessReason::RequestNotPermitted, source),
        PermissionOutcome::NoGrant => return (AccessReason::NoPermission, None),
    };
    (reason, Some(Cause::Permission(source)))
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
        let grants = self.permissions.list_grants().filter(|_| self.has_identity).map(|grant| Grant {
            field: Cause::Permission(grant.source).locate(),
            callers: grant.callers.clone(),
            is_audit: grant.is_audit(),
            is_conditional: grant.conditions.is_some(),
        });
        grants.collect()
    }
}
