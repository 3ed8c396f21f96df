//! Decides about one call as a proxy does, and names the entry that is responsible.

use model::kinds::mesh_traffic_permission::{PermissionEffect, RequestConditions};

use super::call::{MeshCaller, PermissionRequest};
use super::port::{EntrySource, PortPermissions};

/// The result of the permissions of a port for a call.
#[derive(Clone, Copy, Debug)]
pub enum PermissionOutcome<'a> {
    /// An entry of `allow` matches.
    Allowed(EntrySource<'a>),
    /// Only an entry of `allowWithShadowDeny` matches.
    Audited(EntrySource<'a>),
    /// Because of this entry, the result depends on a request or server name that was not given.
    AllowedInPart(EntrySource<'a>),
    /// An entry of `deny` matches, or a rule is invalid.
    Denied(EntrySource<'a>),
    /// Grants match the caller, but the call does not meet their conditions. This grant comes closest.
    ConditionsNotMet(EntrySource<'a>),
    /// No grant matches the caller.
    NoGrant,
}

impl PermissionOutcome<'_> {
    /// Whether the call is allowed, at least with some requests.
    pub fn may_allow(self) -> bool {
        matches!(self, Self::Allowed(_) | Self::Audited(_) | Self::AllowedInPart(_))
    }
}

impl PortPermissions {
    /// Decides about a request of a caller, or without `request` about all of its requests.
    pub fn decide(&self, caller: MeshCaller<'_>, request: Option<PermissionRequest<'_>>) -> PermissionOutcome<'_> {
        let mut possible_denial = None;
        for denial in self.list_denials() {
            let is_caller = denial.callers.map_or(Some(true), |callers| caller.matches(callers));
            if is_caller == Some(false) {
                continue;
            }
            match (is_caller, check_conditions(denial.conditions, request, PermissionEffect::Deny)) {
                (Some(true), Some(true)) => return PermissionOutcome::Denied(denial.source),
                (_, Some(false)) => {}
                _ => possible_denial = possible_denial.or(Some(denial.source)),
            }
        }
        match (self.find_best_grant(caller, request), possible_denial) {
            (PermissionOutcome::Allowed(_) | PermissionOutcome::Audited(_), Some(denial)) => {
                PermissionOutcome::AllowedInPart(denial)
            }
            (decision, _) => decision,
        }
    }

    /// Decides about a request in plaintext, or without `request` about all of them. `None` if no denial applies: such callers
    /// need no grant.
    pub fn decide_plaintext(&self, request: Option<PermissionRequest<'_>>) -> Option<PermissionOutcome<'_>> {
        self.list_plaintext_denials().find_map(|(source, conditions)| match request {
            Some(request) => {
                request.meets(conditions, PermissionEffect::Deny).then_some(PermissionOutcome::Denied(source))
            }
            None => Some(PermissionOutcome::AllowedInPart(source)),
        })
    }

    /// Decides as if there were no denials.
    fn find_best_grant(&self, caller: MeshCaller<'_>, request: Option<PermissionRequest<'_>>) -> PermissionOutcome<'_> {
        let mut audited = None;
        let mut partial = None;
        let mut closest = None;
        for grant in self.list_grants_of_any_protocol() {
            let is_caller = caller.matches(grant.callers);
            if is_caller == Some(false) {
                continue;
            }
            let meets_conditions = if self.can_apply(&grant) {
                check_conditions(grant.conditions, request, PermissionEffect::Allow)
            } else {
                Some(false)
            };
            match (is_caller, meets_conditions) {
                (Some(true), Some(true)) if grant.is_audit() => audited = audited.or(Some(grant.source)),
                (Some(true), Some(true)) => return PermissionOutcome::Allowed(grant.source),
                (_, Some(false)) => {
                    let similarity = request.zip(grant.conditions).map(|(it, wanted)| it.measure_similarity(wanted));
                    if closest.is_none_or(|(highest, _)| similarity > highest) {
                        closest = Some((similarity, grant.source));
                    }
                }
                _ => partial = partial.or(Some(grant.source)),
            }
        }
        match (audited, partial, closest) {
            (Some(source), _, _) => PermissionOutcome::Audited(source),
            (None, Some(source), _) => PermissionOutcome::AllowedInPart(source),
            (None, None, Some((_, source))) => PermissionOutcome::ConditionsNotMet(source),
            (None, None, None) => PermissionOutcome::NoGrant,
        }
    }
}

/// Whether a call meets the conditions of an entry; `None` if that depends on a request that is not given.
fn check_conditions(
    conditions: Option<&RequestConditions>,
    request: Option<PermissionRequest<'_>>,
    effect: PermissionEffect,
) -> Option<bool> {
    conditions.map_or(Some(true), |wanted| Some(request?.meets(wanted, effect)))
}
