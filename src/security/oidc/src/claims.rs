//! Turns the claims of a verified token into a user, by the rules of Kubernetes' OIDC authenticator.

use std::collections::BTreeMap;

use identity::User;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::error::OidcTokenError;
use crate::jwt::Jwt;

/// How far the clock of a provider may be ahead. The expiry has no tolerance.
const CLOCK_SKEW_MAX: SignedDuration = SignedDuration::from_mins(5);

/// The user of a valid token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OidcUser {
    /// The name and the groups have the prefixes of the issuer.
    pub user: User,
    pub expires: Timestamp,
}

#[derive(Debug)]
pub(crate) struct ClaimRules {
    pub(crate) username_claim: String,
    pub(crate) username_prefix: String,
    pub(crate) groups_claim: Option<String>,
    pub(crate) groups_prefix: String,
    pub(crate) required: BTreeMap<String, Value>,
}

impl ClaimRules {
    pub(crate) fn identify(&self, token: &Jwt<'_>, now: Timestamp) -> Result<OidcUser, OidcTokenError> {
        let expires = read_time(token, "exp")?;
        if expires <= now {
            return Err(OidcTokenError::Expired(expires));
        }
        let starts = if token.claim("nbf").is_null() { now } else { read_time(token, "nbf")? };
        if starts.duration_since(now) > CLOCK_SKEW_MAX {
            return Err(OidcTokenError::NotYetValid(starts));
        }
        if let Some((name, _)) = self.required.iter().find(|(name, value)| !is_same_scalar(token.claim(name), value)) {
            return Err(OidcTokenError::RequiredClaim(name.clone()));
        }
        let user = User { name: self.read_name(token)?, groups: self.read_groups(token)? };
        Ok(OidcUser { user: user.authenticated(), expires })
    }

    fn read_name(&self, token: &Jwt<'_>) -> Result<String, OidcTokenError> {
        let name = token.claim(&self.username_claim).as_str();
        let name = name.filter(|name| !name.is_empty() && !name.contains(char::is_control));
        let name = name.ok_or_else(|| OidcTokenError::Claim(self.username_claim.clone()))?;
        let verified = token.claim("email_verified");
        let trusts_email = self.username_claim == "email" || self.required.contains_key("email");
        if trusts_email && !verified.is_null() && !is_same_scalar(verified, &true.into()) {
            return Err(OidcTokenError::UnverifiedEmail);
        }
        Ok(format!("{}{name}", self.username_prefix))
    }

    fn read_groups(&self, token: &Jwt<'_>) -> Result<Vec<String>, OidcTokenError> {
        let Some(claim) = &self.groups_claim else { return Ok(Vec::new()) };
        if token.claim("_claim_names").get(claim).is_some() || claim == "groups" && token.claim("hasgroups") == true {
            return Err(OidcTokenError::GroupOverage);
        }
        let groups = token.strings(claim).ok_or_else(|| OidcTokenError::Claim(claim.clone()))?;
        Ok(groups.iter().map(|group| format!("{}{group}", self.groups_prefix)).collect())
    }
}

fn read_time(token: &Jwt<'_>, claim: &str) -> Result<Timestamp, OidcTokenError> {
    let time = token.claim(claim).as_f64().and_then(|seconds| Timestamp::from_second(seconds as i64).ok());
    time.ok_or_else(|| OidcTokenError::Claim(claim.to_owned()))
}

/// Compares as text, because providers send `"true"` and `"42"` as well as `true` and `42`.
fn is_same_scalar(found: &Value, expected: &Value) -> bool {
    format_scalar(found).is_some_and(|found| Some(found) == format_scalar(expected))
}

pub(crate) fn format_scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}
