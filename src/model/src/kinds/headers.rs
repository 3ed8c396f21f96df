//! HTTP headers in policies: names, matches and changes.

use serde::{Deserialize, Serialize};

use super::rules::{self, MUST_NOT_BE_EMPTY};
use super::text_enum::text_enum;
use crate::envoy::format;
use crate::schema::{self, Schema};
use crate::violation::Violations;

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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeaderMatch {
    /// How it is compared; absent means equal.
    #[serde(rename = "type", default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<HeaderMatchType>,
    /// Its name.
    pub name: String,
    /// Its value, the beginning of it or an expression.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub value: String,
}

impl HeaderMatch {
    /// How it is compared.
    pub fn match_type(&self) -> &HeaderMatchType {
        self.kind.as_ref().unwrap_or(&HeaderMatchType::Exact)
    }

    /// The faults that make Envoy refuse the match.
    pub(crate) fn faults(&self) -> Violations {
        let mut faults = Violations::new();
        if *self.match_type() == HeaderMatchType::RegularExpression {
            rules::expression(&mut faults, "value", &self.value);
        }
        faults
    }
}

/// A header.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HeaderKeyValue {
    /// Its name.
    pub name: String,
    /// Its value.
    pub value: String,
}

impl HeaderKeyValue {
    /// Whether it says to whom a request goes, which Envoy does not treat as a header.
    pub fn is_host(&self) -> bool {
        self.name.eq_ignore_ascii_case("host")
    }
}

/// Headers that are set and added.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HeaderAdditions {
    /// Headers that replace what is there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub set: Option<Vec<HeaderKeyValue>>,
    /// Headers beside what is there.
    #[serde(skip_serializing_if = "Option::is_none")]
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
    /// The faults of a name. Envoy lets no modifier touch pseudo-headers, and `host` is one to it.
    pub(crate) fn check_name(self, faults: &mut Violations, path: &str, name: &str) {
        let is_host = name.eq_ignore_ascii_case("host");
        if name.is_empty() {
            faults.add(path, MUST_NOT_BE_EMPTY);
        } else if name.starts_with(':') {
            faults.add(path, "must not be a pseudo-header; to change host or path use a URLRewrite filter");
        } else if is_host && self == Self::InResponse {
            faults.add(path, "must not be 'host', which responses do not have");
        } else if is_host && self == Self::OtherInRequest {
            faults.add(path, "'host' can only be set; a request has exactly one");
        }
        rules::one_line(faults, path, name);
    }
}

/// The faults of a header's value, in which Envoy replaces command operators.
pub(crate) fn check_value(faults: &mut Violations, path: &str, value: &str) {
    /// Envoy's bound, in bytes.
    const VALUE_LEN_MAX: usize = 16_384;
    if value.len() > VALUE_LEN_MAX {
        faults.add(path, format!("must be no more than {VALUE_LEN_MAX} bytes"));
    }
    rules::one_line(faults, path, value);
    if let Err(why) = format::check(value) {
        faults.add(path, why.to_string());
    }
}

/// The faults of headers that are set and added.
pub(crate) fn check_changes(faults: &mut Violations, lists: [(&str, Option<&Vec<HeaderKeyValue>>, HeaderChange); 2]) {
    for (list, headers, change) in lists {
        for (n, header) in headers.into_iter().flatten().enumerate() {
            change.check_name(faults, &format!("{list}[{n}].name"), &header.name);
            let path = format!("{list}[{n}].value");
            check_value(faults, &path, &header.value);
            if header.is_host() && header.value.contains('%') {
                faults.add(path, "must be a host name; command operators are not replaced in it");
            }
        }
    }
}

/// Most headers that Envoy adds to a request or a response at one place.
pub(crate) const ADDED_MAX: usize = 1000;

/// Most headers that one list may change.
const CHANGES_MAX: usize = 16;

/// Schema of a header's name.
pub(crate) fn name_schema() -> Schema {
    schema::string().min_len(1).max_len(256).pattern(r"^[a-z0-9!#$%&'*+\-.^_\x60|~]+$")
}

/// Schema of a [`HeaderMatch`].
pub(crate) fn match_schema() -> Schema {
    schema::object([
        ("type", schema::choice(HeaderMatchType::TEXTS).default_to("Exact")),
        ("name", name_schema()),
        ("value", schema::string()),
    ])
    .required(&["name"])
}

fn list_schema() -> Schema {
    let header = schema::object([("name", name_schema()), ("value", schema::string())]);
    schema::array(header.required(&["name", "value"])).max_items(CHANGES_MAX)
}

/// Schema of [`HeaderAdditions`].
pub(crate) fn additions_schema() -> Schema {
    schema::object([("set", list_schema()), ("add", list_schema())])
}

/// Schema of headers that are set, added and removed.
pub(crate) fn modifier_schema() -> Schema {
    let remove = schema::array(schema::string()).max_items(CHANGES_MAX);
    schema::object([("set", list_schema()), ("add", list_schema()), ("remove", remove)])
}
