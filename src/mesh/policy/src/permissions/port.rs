//! Reads the rules of a port as denials and grants.

use std::sync::Arc;

use model::kinds::matches::Match;
use model::kinds::mesh_traffic_permission::{PermissionEntry, RequestConditions, TrafficPermissionConf};
use model::sni::is_external;

use crate::conf::{Conf, ConfError};
use crate::inbound::InboundRule;
use crate::policy::{Policy, RuleOrigin};

/// The purpose of a port that checks permissions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PortRole {
    /// A port of a workload. Grants for external services do not apply, because any client can send their server names.
    #[default]
    Inbound,
    /// The listener of a zone egress, where the server name selects an external service.
    ZoneEgress,
}

/// One of the three lists of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PermissionList {
    Deny,
    Allow,
    AllowWithShadowDeny,
}

impl PermissionList {
    /// The name of the field in a MeshTrafficPermission.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Deny => "deny",
            Self::Allow => "allow",
            Self::AllowWithShadowDeny => "allowWithShadowDeny",
        }
    }
}

/// The place in a policy that a denial or grant comes from.
#[derive(Clone, Copy, Debug)]
pub struct EntrySource<'a> {
    /// The rule of the policy.
    pub rule: &'a RuleOrigin,
    /// The list and the index in that list; `None` for an invalid rule, which is a denial as a whole.
    pub entry: Option<(PermissionList, usize)>,
}

/// Calls that are denied, whatever the grants say.
#[derive(Clone, Copy, Debug)]
pub struct PermissionDenial<'a> {
    pub source: EntrySource<'a>,
    /// `None` denies everyone: the rule is invalid, or has a type of match that this release does not know.
    pub callers: Option<&'a Match>,
    /// `None` denies all requests and connections of the callers.
    pub conditions: Option<&'a RequestConditions>,
}

/// Calls that are allowed unless a denial matches them.
#[derive(Clone, Copy, Debug)]
pub struct PermissionGrant<'a> {
    pub source: EntrySource<'a>,
    /// The match is not empty, and its types are known.
    pub callers: &'a Match,
    /// `None` allows all requests and connections of the callers.
    pub conditions: Option<&'a RequestConditions>,
}

impl PermissionGrant<'_> {
    /// Whether the grant comes from `allowWithShadowDeny`, so that its calls are reported.
    pub fn is_audit(&self) -> bool {
        matches!(self.source.entry, Some((PermissionList::AllowWithShadowDeny, _)))
    }
}

#[derive(Clone, Debug)]
struct Rule {
    origin: RuleOrigin,
    conf: Result<Arc<TrafficPermissionConf>, ConfError>,
}

impl Rule {
    fn new(origin: RuleOrigin, conf: &Conf) -> Self {
        Self { origin, conf: conf.typed() }
    }

    fn list_entries(&self, list: PermissionList) -> impl Iterator<Item = (EntrySource<'_>, &PermissionEntry)> {
        let entries = self.conf.as_ref().ok().and_then(|conf| match list {
            PermissionList::Deny => conf.deny.as_ref(),
            PermissionList::Allow => conf.allow.as_ref(),
            PermissionList::AllowWithShadowDeny => conf.allow_with_shadow_deny.as_ref(),
        });
        let entries = entries.into_iter().flatten().enumerate();
        entries.map(move |(index, entry)| (EntrySource { rule: &self.origin, entry: Some((list, index)) }, entry))
    }
}

/// Rules are equal if they decide alike, whichever policies they come from.
impl PartialEq for Rule {
    fn eq(&self, other: &Self) -> bool {
        self.conf == other.conf
    }
}

impl Eq for Rule {}

/// The permissions of one port. A call is allowed if a grant matches it and no denial does, so the default denies everyone.
///
/// The entries stay in the policies, which all ports share. A clone copies no rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PortPermissions {
    rules: Arc<[Rule]>,
    role: PortRole,
    is_tcp: bool,
}

impl PortPermissions {
    /// The permissions of an HTTP port with these rules of MeshTrafficPermissions. See [`Self::with_protocol`] for TCP.
    pub fn new<'a>(rules: impl IntoIterator<Item = &'a InboundRule>, role: PortRole) -> Self {
        let rules = rules.into_iter().map(|rule| Rule::new(rule.origin.clone(), &rule.conf));
        Self { rules: rules.collect(), role, is_tcp: false }
    }

    /// The permissions of an HTTP inbound that only this MeshTrafficPermission selects.
    pub fn from_policy(policy: &Arc<Policy>) -> Self {
        let origin = |rule_index| RuleOrigin { policy: Arc::clone(policy), rule_index };
        let rules = policy.spec.rules.iter().enumerate().map(|(index, rule)| Rule::new(origin(index), &rule.conf));
        Self { rules: rules.collect(), ..Self::default() }
    }

    /// The same rules for HTTP or for TCP. A proxy cannot check conditions on a TCP port, so there an `allow` with conditions
    /// allows nothing, and a `deny` with conditions denies all connections of its callers.
    #[must_use]
    pub fn with_protocol(&self, is_http: bool) -> Self {
        Self { is_tcp: !is_http, ..self.clone() }
    }

    /// The permissions without the invalid rules, which would deny everyone. No proxy may enforce the result.
    #[must_use]
    pub fn without_invalid_rules(self) -> Self {
        if self.list_invalid_rules().next().is_none() {
            return self;
        }
        Self { rules: self.rules.iter().filter(|rule| rule.conf.is_ok()).cloned().collect(), ..self }
    }

    /// The rules that cannot be read, each with its error.
    pub fn list_invalid_rules(&self) -> impl Iterator<Item = (&RuleOrigin, &ConfError)> {
        self.rules.iter().filter_map(|rule| Some((&rule.origin, rule.conf.as_ref().err()?)))
    }

    /// Whether a rule has the field `allowWithShadowDeny`, even if none of its entries applies to this port.
    pub fn is_in_audit_mode(&self) -> bool {
        self.rules.iter().flat_map(|rule| &rule.conf).any(|conf| conf.allow_with_shadow_deny.is_some())
    }

    /// The denials, in the order of the rules.
    pub fn list_denials(&self) -> impl Iterator<Item = PermissionDenial<'_>> {
        self.rules.iter().flat_map(|rule| {
            let source = EntrySource { rule: &rule.origin, entry: None };
            let invalid = rule.conf.is_err().then_some(PermissionDenial { source, callers: None, conditions: None });
            let listed = rule.list_entries(PermissionList::Deny).map(|(source, entry)| {
                let callers = read_callers(entry);
                let conditions = read_conditions(entry).filter(|_| callers.is_some() && !self.is_tcp);
                PermissionDenial { source, callers, conditions }
            });
            invalid.into_iter().chain(listed)
        })
    }

    /// The denials that also apply to callers without an identity, each with its conditions. A TCP port has none.
    pub fn list_plaintext_denials(&self) -> impl Iterator<Item = (EntrySource<'_>, &RequestConditions)> {
        let denials =
            self.rules.iter().filter(|_| !self.is_tcp).flat_map(|rule| rule.list_entries(PermissionList::Deny));
        denials.filter(|(_, entry)| entry.denies_plaintext()).map(|(source, entry)| (source, &entry.request))
    }

    /// The grants, in the order of the rules.
    pub fn list_grants(&self) -> impl Iterator<Item = PermissionGrant<'_>> {
        self.list_grants_of_any_protocol().filter(|grant| self.can_apply(grant))
    }

    /// The callers and conditions of all denials and grants, except for denials of everyone.
    pub fn list_entries(&self) -> impl Iterator<Item = (&Match, Option<&RequestConditions>)> {
        let denials = self.list_denials().filter_map(|denial| Some((denial.callers?, denial.conditions)));
        denials.chain(self.list_grants().map(|grant| (grant.callers, grant.conditions)))
    }

    /// The grants, including those that [`Self::can_apply`] refuses. An explanation names them as the reason for a denial.
    pub(super) fn list_grants_of_any_protocol(&self) -> impl Iterator<Item = PermissionGrant<'_>> {
        let entries = self.rules.iter().flat_map(|rule| {
            rule.list_entries(PermissionList::Allow).chain(rule.list_entries(PermissionList::AllowWithShadowDeny))
        });
        entries.filter_map(|(source, entry)| {
            let callers = read_callers(entry)?;
            let is_for_external_service = callers.sni.as_ref().is_some_and(|sni| is_external(&sni.value));
            let grant = PermissionGrant { source, callers, conditions: read_conditions(entry) };
            (self.role == PortRole::ZoneEgress || !is_for_external_service).then_some(grant)
        })
    }

    /// Whether the protocol of the port lets a proxy check the conditions of a grant.
    pub(super) fn can_apply(&self, grant: &PermissionGrant<'_>) -> bool {
        !self.is_tcp || grant.conditions.is_none()
    }
}

/// The callers of an entry; `None` if the entry is empty or has an unknown type of match, and so could mean anyone.
fn read_callers(entry: &PermissionEntry) -> Option<&Match> {
    let callers = entry.callers();
    let has_unknown_id = callers.spiffe_id.as_ref().is_some_and(|id| !id.kind.is_known());
    let has_unknown_sni = callers.sni.as_ref().is_some_and(|sni| !sni.kind.is_known());
    (!callers.is_empty() && !has_unknown_id && !has_unknown_sni).then_some(callers)
}

fn read_conditions(entry: &PermissionEntry) -> Option<&RequestConditions> {
    entry.is_conditional().then_some(&entry.request)
}
