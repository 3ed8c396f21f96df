//! Matches of inbound rules: who calls, and for which server name.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::rules::MUST_BE_SET;
use super::text_enum::text_enum;
use crate::identifiers::names::dns_1123_subdomain;
use crate::identifiers::spiffe;
use crate::violation::Violations;

text_enum! {
    /// How a SPIFFE ID is compared.
    pub enum SpiffeMatchType {
        /// Equal.
        Exact = "Exact",
        /// Starts with.
        Prefix = "Prefix",
    }
}

text_enum! {
    /// How a server name is compared.
    pub enum SniMatchType {
        /// Equal.
        Exact = "Exact",
    }
}

/// The caller's SPIFFE ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SpiffeIdMatch {
    /// Whether `value` is a whole SPIFFE ID or a prefix.
    #[serde(rename = "type")]
    pub kind: SpiffeMatchType,
    /// The SPIFFE ID or prefix, such as `spiffe://default.east.mesh.local/workload/web`.
    pub value: String,
}

/// The server name of the TLS handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SniMatch {
    /// How the server name is compared.
    #[serde(rename = "type")]
    pub kind: SniMatchType,
    /// The server name.
    pub value: String,
}

/// One match: all of its fields must hold.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Match {
    /// Matches the SPIFFE ID in the certificate of the caller.
    #[serde(rename = "spiffeID")]
    pub spiffe_id: Option<SpiffeIdMatch>,
    /// Matches the TLS server name (SNI) that the caller asks for.
    pub sni: Option<SniMatch>,
}

impl Match {
    /// Whether it matches every client that `inner` matches.
    pub fn subsumes(&self, inner: &Self) -> bool {
        let (Some(outer_id), Some(inner_id)) = (&self.spiffe_id, &inner.spiffe_id) else { return false };
        let id = match outer_id.kind {
            SpiffeMatchType::Exact => inner_id == outer_id,
            SpiffeMatchType::Prefix => inner_id.value.starts_with(&outer_id.value),
            SpiffeMatchType::Unknown(_) => false,
        };
        id && (self.sni.is_none() || self.sni == inner.sni)
    }

    /// Whether it says nothing.
    pub fn is_empty(&self) -> bool {
        self.spiffe_id.is_none() && self.sni.is_none()
    }
}

impl Match {
    /// The violations of the match that all policies look for.
    pub(crate) fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        let parsed = self.spiffe_id.as_ref().map(|id| {
            // Only with a slash at its end does the prefix `/ns/prod` not match `/ns/prod-test`.
            let without_slash = id.value.strip_suffix('/').filter(|_| id.kind == SpiffeMatchType::Prefix);
            spiffe::SpiffeId::parse(without_slash.unwrap_or(&id.value))
        });
        if let Some(Err(why)) = parsed {
            violations.add("spiffeID", format!("must be a valid Spiffe ID: {why}"));
        }
        if let Some(sni) = &self.sni {
            match &sni.kind {
                SniMatchType::Exact => {}
                SniMatchType::Unknown(text) if text.is_empty() => violations.add("sni.type", MUST_BE_SET),
                SniMatchType::Unknown(text) => {
                    violations.add("sni.type", format!("unrecognized type {text:?}, supported values are: Exact"));
                }
            }
            if sni.value.is_empty() {
                violations.add("sni.value", MUST_BE_SET);
            } else {
                for message in dns_1123_subdomain(&sni.value) {
                    violations.add("sni.value", message);
                }
            }
        }
        violations
    }

    /// The violations of the match, for policies that refuse matches of nothing and SPIFFE types that
    /// are not known.
    pub(crate) fn strict_violations(&self) -> Violations {
        let mut violations = Violations::new();
        if self.is_empty() {
            violations.add("", "must specify at least one of 'spiffeID' or 'sni'");
            return violations;
        }
        if let Some(SpiffeMatchType::Unknown(text)) = self.spiffe_id.as_ref().map(|id| &id.kind) {
            if text.is_empty() {
                violations.add("spiffeID.type", MUST_BE_SET);
            } else {
                violations
                    .add("spiffeID.type", format!("unrecognized type {text:?}, supported values are: Exact, Prefix"));
            }
        }
        violations.append(self.violations());
        violations
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn matches_are_checked_in_kumas_words() {
        for (raw, expected) in [
            (
                json!({"spiffeID": {"type": "Exact", "value": "spiffe://td/a"}, "sni": {"type": "Exact", "value": "a.b"}}),
                "",
            ),
            (json!({"spiffeID": {"type": "Prefix", "value": "spiffe://td/ns/prod/"}}), ""),
            (json!({}), ": must specify at least one of 'spiffeID' or 'sni'"),
            (
                json!({"spiffeID": {"type": "Prefix", "value": "td/a"}}),
                "spiffeID: must be a valid Spiffe ID: scheme is missing or invalid",
            ),
            (
                json!({"spiffeID": {"type": "Odd", "value": "spiffe://td/a"}}),
                r#"spiffeID.type: unrecognized type "Odd", supported values are: Exact, Prefix"#,
            ),
            (json!({"sni": {"type": "", "value": ""}}), "sni.type: must be set; sni.value: must be set"),
            (
                json!({"sni": {"type": "Prefix", "value": "a"}}),
                r#"sni.type: unrecognized type "Prefix", supported values are: Exact"#,
            ),
        ] {
            let given: Match = serde_json::from_value(raw.clone()).expect("a match");
            assert_eq!(given.strict_violations().to_string(), expected, "{raw}");
        }
    }
}
