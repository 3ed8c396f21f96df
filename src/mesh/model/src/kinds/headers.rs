//! HTTP headers in policies: names, matches and changes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::rules::{self, MUST_NOT_BE_EMPTY};
use super::text_enum::text_enum;
use crate::envoy::format;
use crate::violation::Violations;

/// A header name in lower case.
pub(crate) const NAME_PATTERN: &str = r"^[a-z0-9!#$%&'*+\-.^_\x60|~]+$";

text_enum! {
    /// How a header is compared.
    pub enum HeaderMatchType {
        /// Equal.
        Exact = "Exact",
        /// Is there.
        Present = "Present",
        /// Matches an expression.
        RegularExpression = "RegularExpression",
        /// Is not there.
        Absent = "Absent",
        /// Starts with.
        Prefix = "Prefix",
    }
}

/// A match of a header.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HeaderMatch {
    /// How the header is compared.
    #[serde(rename = "type")]
    #[schemars(extend("default" = "Exact"))]
    pub kind: Option<HeaderMatchType>,
    /// The name of the header, in lower case.
    #[schemars(length(min = 1, max = 256), pattern(NAME_PATTERN))]
    pub name: String,
    /// The value, prefix or RE2 regular expression. Omit it for `Present` and `Absent`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub value: String,
}

impl HeaderMatch {
    /// How it is compared.
    pub fn match_type(&self) -> &HeaderMatchType {
        self.kind.as_ref().unwrap_or(&HeaderMatchType::Exact)
    }

    /// The violations that make Envoy refuse the match.
    pub(crate) fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if *self.match_type() == HeaderMatchType::RegularExpression {
            rules::expression(&mut violations, "value", &self.value);
        }
        violations
    }
}

/// A header.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct HeaderKeyValue {
    /// The name of the header, in lower case.
    #[schemars(length(min = 1, max = 256), pattern(NAME_PATTERN))]
    pub name: String,
    /// The value of the header.
    pub value: String,
}

impl HeaderKeyValue {
    /// Whether it says to whom a request goes, which Envoy does not treat as a header.
    pub fn is_host(&self) -> bool {
        self.name.eq_ignore_ascii_case("host")
    }
}

/// Headers that are set and added.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct HeaderAdditions {
    /// Headers to set, replacing existing values.
    #[schemars(length(max = CHANGES_MAX))]
    pub set: Option<Vec<HeaderKeyValue>>,
    /// Headers to add, keeping existing values.
    #[schemars(length(max = CHANGES_MAX))]
    pub add: Option<Vec<HeaderKeyValue>>,
}

/// How a policy changes a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeaderChange {
    /// Replaces it in requests.
    SetInRequest,
    /// Adds it to requests, or removes it from them.
    OtherInRequest,
    /// Any change of responses.
    InResponse,
}

impl HeaderChange {
    /// The violations of a name. Envoy lets no modifier touch pseudo-headers, and `host` is one to it.
    pub(crate) fn check_name(self, violations: &mut Violations, path: &str, name: &str) {
        let is_host = name.eq_ignore_ascii_case("host");
        if name.is_empty() {
            violations.add(path, MUST_NOT_BE_EMPTY);
        } else if name.starts_with(':') {
            violations.add(path, "must not be a pseudo-header; to change host or path use a URLRewrite filter");
        } else if is_host && self == Self::InResponse {
            violations.add(path, "must not be 'host', which responses do not have");
        } else if is_host && self == Self::OtherInRequest {
            violations.add(path, "'host' can only be set; a request has exactly one");
        }
        rules::one_line(violations, path, name);
    }
}

/// The violations of a header's value, in which Envoy replaces command operators.
pub(crate) fn check_value(violations: &mut Violations, path: &str, value: &str) {
    /// Envoy's bound, in bytes.
    const VALUE_LEN_MAX: usize = 16_384;
    if value.len() > VALUE_LEN_MAX {
        violations.add(path, format!("must be no more than {VALUE_LEN_MAX} bytes"));
    }
    rules::one_line(violations, path, value);
    if let Err(why) = format::check(value) {
        violations.add(path, why.to_string());
    }
}

/// The violations of headers that are set and added.
pub(crate) fn check_changes(
    violations: &mut Violations,
    lists: [(&str, Option<&Vec<HeaderKeyValue>>, HeaderChange); 2],
) {
    for (list, headers, change) in lists {
        for (n, header) in headers.into_iter().flatten().enumerate() {
            change.check_name(violations, &format!("{list}[{n}].name"), &header.name);
            let path = format!("{list}[{n}].value");
            check_value(violations, &path, &header.value);
            if header.is_host() && header.value.contains('%') {
                violations.add(path, "must be a host name; command operators are not replaced in it");
            }
        }
    }
}

/// Most headers that Envoy adds to a request or a response at one place.
pub(crate) const ADDED_MAX: usize = 1000;

/// Most headers that one list may change.
pub(crate) const CHANGES_MAX: usize = 16;
