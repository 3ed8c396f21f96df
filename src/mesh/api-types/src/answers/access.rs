//! Whether a call is allowed, and which field of a policy decides that.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

/// A field of a policy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
pub struct PolicyField {
    /// The kind of the policy.
    pub kind: String,
    /// The name that its author gave it; `name.namespace` on Kubernetes.
    pub name: String,
    /// Its identifier. `/_kri/{kri}` returns the policy, on the global control plane and in the zone.
    pub kri: String,
    /// The path of the field, such as `spec.rules[0].default.allow[1]`.
    pub field: String,
}

impl fmt::Display for PolicyField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} ({})", self.kind, self.name, self.field)
    }
}

/// Why a call is allowed or denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
pub enum AccessReason {
    /// An item of `allow` matches.
    Allowed,
    /// An item of `allowWithShadowDeny` matches.
    AllowedWithShadowDeny,
    /// It depends on the method, path or token of the request.
    AllowedInPart,
    /// The server has no identity, so it checks no permissions.
    NotEnforced,
    /// The call is in plaintext and the inbound is permissive.
    Permissive,
    /// An item of `deny` matches.
    Denied,
    /// No permission matches.
    NoPermission,
    /// Permissions match the caller, but their conditions do not match the request.
    RequestNotPermitted,
    /// A MeshRequestAuthentication requires a token, and the request has none.
    MissingToken,
    /// The token is malformed, or has another issuer or audience.
    InvalidToken,
    /// The server cannot ask the service of a MeshExternalAuthorization.
    NoAuthorizationService,
    /// A policy for tokens or authorization services names a TCP port, and so closes it.
    NotHttp,
    /// An invalid permission denies all callers.
    InvalidPermission,
    /// The call is in plaintext and the inbound is strict.
    MtlsRequired,
}

impl AccessReason {
    /// Whether the call is accepted.
    pub fn allows(self) -> bool {
        matches!(
            self,
            Self::Allowed | Self::AllowedWithShadowDeny | Self::AllowedInPart | Self::NotEnforced | Self::Permissive
        )
    }
}

/// Whether a call is allowed, and why.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
pub struct AccessDecision {
    /// Whether the server accepts the call.
    pub allowed: bool,
    /// The cause, for programs.
    pub reason: AccessReason,
    /// The rule that decides; absent if a default does.
    pub rule: Option<PolicyField>,
    /// The rules of MeshExternalAuthorizations whose services must also allow each request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub authorizers: Vec<PolicyField>,
}

impl AccessDecision {
    /// Whether only some requests may be allowed.
    pub fn depends_on_request(&self) -> bool {
        self.reason == AccessReason::AllowedInPart || !self.authorizers.is_empty()
    }
}

impl fmt::Display for AccessDecision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rule = self.rule.as_ref().map_or_else(|| "default".to_owned(), PolicyField::to_string);
        match self.reason {
            AccessReason::Allowed => write!(f, "allowed by {rule}"),
            AccessReason::AllowedWithShadowDeny => write!(f, "allowed by {rule}, only in audit mode"),
            AccessReason::AllowedInPart => write!(f, "allowed only for some requests, because of {rule}"),
            AccessReason::RequestNotPermitted => write!(f, "denied: the call does not meet the conditions of {rule}"),
            AccessReason::MissingToken => write!(f, "denied: {rule} requires a token"),
            AccessReason::InvalidToken => write!(f, "denied: the token has no issuer and audience that {rule} accepts"),
            AccessReason::NotEnforced => {
                f.write_str("allowed: without the mTLS of a MeshIdentity, no permission is checked")
            }
            AccessReason::Permissive => write!(f, "allowed in plaintext by {rule}: no permission is checked"),
            AccessReason::Denied => write!(f, "denied by {rule}"),
            AccessReason::NoPermission => f.write_str("denied: no MeshTrafficPermission allows the caller"),
            AccessReason::InvalidPermission => write!(f, "denied: {rule} is invalid and denies all callers"),
            AccessReason::NotHttp => write!(f, "denied: {rule} names a TCP port, on which it cannot check requests"),
            AccessReason::MtlsRequired => write!(f, "denied: the call is in plaintext, and mTLS is required by {rule}"),
            AccessReason::NoAuthorizationService => write!(
                f,
                "denied: the service of {rule} does not exist, has no instance, or does not permit the server"
            ),
        }?;
        self.authorizers.iter().try_for_each(|rule| write!(f, "; the service of {rule} must allow each request"))
    }
}
