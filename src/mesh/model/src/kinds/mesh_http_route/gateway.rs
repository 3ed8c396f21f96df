//! The fields of a route that only a gateway has: who may call, the limits, and the responses that it writes itself.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::kinds::data_source::NamedSecret;
use crate::kinds::int_or_string::IntOrString;
use crate::kinds::mesh_external_authorization::ExternalAuthorizationConf;
use crate::kinds::mesh_rate_limit::{Rate, check_rate};
use crate::kinds::{address_range, rules};
use crate::violation::Violations;

/// The largest body of a fixed response or an error page, in bytes.
pub const RESPONSE_BODY_MAX: u32 = 16 << 10;
const DEFAULT_CONTENT_TYPE: &str = "text/plain; charset=utf-8";
const HTML_CONTENT_TYPE: &str = "text/html; charset=utf-8";
const SIZE_UNITS: [(&str, u64); 3] = [("Ki", 1 << 10), ("Mi", 1 << 20), ("Gi", 1 << 30)];

/// A gateway's settings for the requests of a hostname or of a rule. A request must pass the checks of both.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewaySettings {
    /// For a MeshGateway: only clients with these IP addresses, or in these ranges, may call. Others get 403. Not in Kuma.
    pub allowed_addresses: Option<Vec<String>>,
    /// For a MeshGateway: clients with these IP addresses, or in these ranges, get 403, even if they are allowed. Not in Kuma.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub denied_addresses: Vec<String>,
    /// For a MeshGateway: the requests that each client address may send to each instance. Further ones get 429. Not in Kuma.
    pub client_rate_limit: Option<Rate>,
    /// For a MeshGateway: asks for a password. The Secret has the users, as `htpasswd -s` writes them. Not in Kuma.
    pub basic_auth: Option<NamedSecret>,
    /// For a MeshGateway: a service that must allow each request, as in a MeshExternalAuthorization. Not in Kuma.
    pub external_auth: Option<ExternalAuthorizationConf>,
    /// For a MeshGateway: a larger request body gets 413. Bytes, or a size such as `10Mi`. Default: `0`, which is no limit. Not in Kuma.
    pub max_body_size: Option<IntOrString>,
    /// For a MeshGateway: compresses text responses with gzip. Default: false. Not in Kuma.
    pub compress: Option<bool>,
    /// For a MeshGateway: replaces the responses with these statuses, also those of the backend. Not in Kuma.
    pub error_pages: Option<Vec<ErrorPage>>,
}

/// The body of a response that the gateway writes.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ResponseContent {
    /// The text, up to 16 KiB. Default: none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub body: String,
    /// Default: `text/html` for a body that starts with `<`, and `text/plain` for others.
    pub content_type: Option<String>,
}

/// A response without a backend.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DirectResponse {
    /// The HTTP status.
    #[schemars(range(min = 200, max = 599))]
    pub status: u32,
    /// The body.
    #[serde(flatten)]
    pub content: ResponseContent,
}

/// A page that replaces the body of some error responses. The status stays.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ErrorPage {
    /// The HTTP statuses.
    #[schemars(length(min = 1), inner(range(min = 400, max = 599)))]
    pub statuses: Vec<u32>,
    /// The page.
    #[serde(flatten)]
    pub content: ResponseContent,
}

impl GatewaySettings {
    /// `maxBodySize` in bytes; `None` if it is not set or invalid.
    pub fn max_body_bytes(&self) -> Option<u64> {
        match self.max_body_size.as_ref()? {
            IntOrString::Int(bytes) => u64::try_from(*bytes).ok(),
            IntOrString::Text(text) => {
                let with_unit = SIZE_UNITS.iter().find_map(|(unit, bytes)| Some((text.strip_suffix(unit)?, *bytes)));
                let (number, unit_bytes) = with_unit.unwrap_or((text, 1));
                number.parse::<u64>().ok()?.checked_mul(unit_bytes)
            }
        }
    }

    /// The names of the fields that decide who may call.
    pub fn list_access_fields(&self) -> impl Iterator<Item = &'static str> + use<> {
        let fields = [
            ("allowedAddresses", self.allowed_addresses.is_some()),
            ("deniedAddresses", !self.denied_addresses.is_empty()),
            ("basicAuth", self.basic_auth.is_some()),
            ("externalAuth", self.external_auth.is_some()),
        ];
        fields.into_iter().filter_map(|(name, is_set)| is_set.then_some(name))
    }

    /// The names of all fields that are set.
    pub fn list_fields(&self) -> impl Iterator<Item = &'static str> + use<> {
        let others = [
            ("clientRateLimit", self.client_rate_limit.is_some()),
            ("maxBodySize", self.max_body_size.is_some()),
            ("compress", self.compress.is_some()),
            ("errorPages", self.error_pages.is_some()),
        ];
        self.list_access_fields().chain(others.into_iter().filter_map(|(name, is_set)| is_set.then_some(name)))
    }

    /// The invalid fields, with paths that start here.
    pub fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if self.allowed_addresses.as_ref().is_some_and(Vec::is_empty) {
            violations.add("allowedAddresses", "must not be empty: remove it to allow all clients");
        }
        address_range::check(
            &mut violations,
            "allowedAddresses",
            self.allowed_addresses.as_deref().unwrap_or_default(),
        );
        address_range::check(&mut violations, "deniedAddresses", &self.denied_addresses);
        check_rate(&mut violations, "clientRateLimit", self.client_rate_limit);
        if let Some(conf) = &self.external_auth {
            violations.nest("externalAuth", conf.violations());
        }
        if self.max_body_size.is_some() && self.max_body_bytes().is_none() {
            violations.add("maxBodySize", "must be a number of bytes, or a size such as 512Ki, 10Mi or 1Gi");
        }
        let mut statuses = BTreeSet::new();
        for (index, page) in self.error_pages.iter().flatten().enumerate() {
            let mut of_page = page.content.violations();
            if page.statuses.contains(&401) {
                of_page.add("statuses", "must not have 401, because clients need its headers to sign in");
            }
            if let Some(status) = page.statuses.iter().find(|status| !statuses.insert(**status)) {
                of_page.add("statuses", format!("must not repeat {status}"));
            }
            violations.nest(&format!("errorPages[{index}]"), of_page);
        }
        violations
    }
}

impl ResponseContent {
    /// `contentType` with its default.
    pub fn content_type(&self) -> &str {
        let default = if self.body.trim_start().starts_with('<') { HTML_CONTENT_TYPE } else { DEFAULT_CONTENT_TYPE };
        self.content_type.as_deref().unwrap_or(default)
    }

    pub(super) fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if self.body.len() > RESPONSE_BODY_MAX as usize {
            violations.add("body", "must not be larger than 16 KiB: serve it from a backend");
        }
        rules::one_line(&mut violations, "contentType", self.content_type());
        if !self.content_type().contains('/') || self.content_type().contains('%') {
            violations.add("contentType", "must be a media type such as application/json");
        }
        violations
    }
}

/// Replaces a path by parts of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RegexRewrite {
    /// An RE2 regular expression for the whole path, without the query. Other paths stay as they are.
    pub pattern: String,
    /// The new path, in which `$1` to `$9` stand for the groups of the pattern.
    pub substitution: String,
}

impl RegexRewrite {
    /// The pattern with anchors, and the substitution in the syntax of RE2.
    pub fn to_re2(&self) -> (String, String) {
        let mut parts = self.substitution.split('$');
        let start = parts.next().unwrap_or_default().to_owned();
        let substitution = parts.fold(start, |all, part| {
            let is_group = part.starts_with(|it: char| it.is_ascii_digit());
            format!("{all}{}{part}", if is_group { '\\' } else { '$' })
        });
        (format!("^(?:{})$", self.pattern), substitution)
    }

    pub(super) fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        rules::expression(&mut violations, "pattern", &self.pattern);
        if violations.is_empty() {
            // An open `\Q` would swallow the anchor.
            rules::expression(&mut violations, "pattern", &self.to_re2().0);
        }
        let groups = regex::bytes::RegexBuilder::new(&self.pattern).build().map(|regex| regex.captures_len() - 1);
        let references = self.substitution.split('$').skip(1).map(|part| part.chars().next()?.to_digit(10));
        let references = references.collect::<Option<Vec<_>>>();
        let highest = references.iter().flatten().max().map_or(0, |group| *group as usize);
        if !self.substitution.starts_with('/') || !self.substitution.chars().all(|it| it.is_ascii_graphic()) {
            violations.add("substitution", "must be a path that starts with `/`, without spaces");
        } else if self.substitution.contains('\\') || references.is_none() {
            violations.add("substitution", "must refer to groups as $1 to $9");
        } else if self.substitution.contains(['?', '#']) {
            violations.add("substitution", "must not have a query, because that of the request is kept");
        } else if groups.as_ref().map_or(highest > 0, |count| highest > *count) {
            violations.add("substitution", format!("refers to the group {highest}, which the pattern does not have"));
        }
        violations
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_mistake_in_the_settings_names_its_field() {
        let page = |statuses| json!([{"statuses": statuses, "body": "sorry"}]);
        for (field, value, refused) in [
            ("allowedAddresses", json!(["10.0.0.1", "10.0.0.1/8", "2001:db8::/32"]), ""),
            ("allowedAddresses", json!([]), "allowedAddresses"),
            ("allowedAddresses", json!(["10.0.0.0/8, 10.1.0.0/16"]), "allowedAddresses[0]"),
            ("deniedAddresses", json!(["::ffff:10.0.0.1"]), "deniedAddresses[0]"),
            ("clientRateLimit", json!({"num": 0, "interval": "1s"}), "clientRateLimit.num"),
            ("maxBodySize", json!("10Mi"), ""),
            ("maxBodySize", json!(0), ""),
            ("maxBodySize", json!("10m"), "maxBodySize"),
            ("maxBodySize", json!(-1), "maxBodySize"),
            ("errorPages", page(vec![404, 503]), ""),
            ("errorPages", page(vec![401]), "errorPages[0].statuses"),
            ("errorPages", page(vec![404, 404]), "errorPages[0].statuses"),
        ] {
            let violations = GatewaySettings::deserialize(json!({field: value})).unwrap().violations().to_string();
            assert_eq!(violations.split(':').next(), Some(refused), "{field}: {value}");
        }
    }

    #[test]
    fn a_substitution_refers_to_the_groups_of_its_pattern() {
        for (substitution, in_re2) in [
            ("/$2", Some(r"/\2")),
            ("/v$1x/$2", Some(r"/v\1x/\2")),
            ("$2", None),
            (r"/\2", None),
            ("/$3", None),
            ("/$uri", None),
            ("/a?b=$1", None),
        ] {
            let rewrite = RegexRewrite { pattern: "/api(/|$)(.*)".to_owned(), substitution: substitution.to_owned() };
            assert_eq!(
                rewrite.violations().is_empty().then(|| rewrite.to_re2().1).as_deref(),
                in_re2,
                "{substitution}"
            );
        }
    }
}
