//! Validation of MeshHTTPRoute.

use std::collections::BTreeSet;

use super::{
    Filter, FilterType, HeaderModifier, HttpBackendRef, HttpRouteRule, HttpRouteRuleConf, MeshHttpRoute, PathMatchType,
    PathRewrite, PathRewriteType, QueryParamMatchType, RouteMatch,
};
use crate::envoy::size;
use crate::identifiers::names::{dns_1123_subdomain, is_ip};
use crate::kinds::headers::{self, HeaderChange, HeaderMatchType};
use crate::kinds::references::{Material, has_private_key};
use crate::kinds::registered::SpecType;
use crate::kinds::rules::{self, MUST_BE_DEFINED, MUST_NOT_BE_DEFINED, at_least_one};
use crate::kinds::target_ref;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// The limit of Envoy's `QueryParameterMatcher`, in bytes.
const QUERY_NAME_LEN_MAX: usize = 1024;
/// A rule whose filters add more headers is refused. They share Envoy's limit with the cookie of a session, and with the two
/// lists of a backend, which may come from another policy.
const FILTER_HEADERS_MAX: usize = headers::ADDED_MAX - 2 * headers::CHANGES_MAX - 1;

impl SpecType for MeshHttpRoute {
    derive_schema!(MeshHttpRoute);

    fn warnings(&self, document: &crate::Document<'_>) -> Vec<String> {
        if crate::labels::gateway_route(document.labels).is_some() || target_ref::is_gateway(self.target_ref.as_ref()) {
            return Vec::new();
        }
        let hiding = self.to.iter().enumerate().filter(|(_, to)| hides_expressions(&to.rules));
        let warning = "a match for all requests ranks above paths of type RegularExpression, which then never match; \
                       use the RegularExpression '.*' for the remaining requests";
        hiding.map(|(i, _)| format!("spec.to[{i}].rules: {warning}")).collect()
    }

    fn check(&self, violations: &mut Violations) {
        let top = self.target_ref.as_ref();
        let is_gateway = target_ref::is_gateway(top);
        target_ref::check_top(violations, top, is_gateway);
        size::check(violations, &self.to);
        for (i, to) in self.to.iter().enumerate() {
            violations.nest(&format!("spec.to[{i}]"), target_ref::check_route_item(top, &to.target_ref, &to.hostnames));
            match &to.default {
                Some(settings) if is_gateway => {
                    violations.nest(&format!("spec.to[{i}].default"), settings.violations())
                }
                Some(_) => violations.add(format!("spec.to[{i}].default"), target_ref::ONLY_FOR_GATEWAYS),
                None => {}
            }
            for (j, rule) in to.rules.iter().enumerate() {
                violations.nest(&format!("spec.to[{i}].rules[{j}]"), rule.violations(is_gateway));
            }
        }
    }
}

impl HttpRouteRule {
    fn violations(&self, is_gateway: bool) -> Violations {
        let mut violations = Violations::new();
        for (k, one) in self.matches.iter().enumerate() {
            violations.nest(&format!("matches[{k}]"), one.violations());
        }
        let all_prefixes =
            self.matches.iter().all(|one| one.path.as_ref().is_some_and(|path| path.kind == PathMatchType::PathPrefix));
        for (f, filter) in self.default.filters.iter().flatten().enumerate() {
            violations.nest(&format!("default.filters[{f}]"), filter.violations(all_prefixes));
        }
        let filters = || self.default.filters.iter().flatten();
        let of_requests = added_headers(filters().filter_map(|filter| filter.request_header_modifier.as_ref()));
        let of_responses = added_headers(filters().filter_map(|filter| filter.response_header_modifier.as_ref()));
        if of_requests.max(of_responses) > FILTER_HEADERS_MAX {
            violations
                .add("default.filters", format!("must not set or add more than {FILTER_HEADERS_MAX} headers together"));
        }
        let backends = self.default.backend_refs.as_deref().unwrap_or_default();
        for (b, backend) in backends.iter().enumerate() {
            violations.nest(&format!("default.backendRefs[{b}]"), backend.violations(is_gateway));
        }
        violations.nest(
            "default",
            if is_gateway { self.default.check_for_gateway() } else { self.default.check_for_sidecar() },
        );
        rules::weights(&mut violations, "default.backendRefs", backends.iter().map(|to| to.backend.weight));
        let timeouts = self.default.timeouts.clone().unwrap_or_default();
        rules::not_negative(&mut violations, "default.timeouts.request", timeouts.request);
        rules::not_negative(&mut violations, "default.timeouts.backendRequest", timeouts.backend_request);
        let backoff = self.default.retry.as_ref().and_then(|retry| retry.backoff);
        rules::not_negative(&mut violations, "default.retry.backoff", backoff);
        violations
    }
}

impl HttpRouteRuleConf {
    /// A gateway has no called service, so each rule must say who answers.
    fn check_for_gateway(&self) -> Violations {
        let mut violations = self.gateway.violations();
        let has_backends = self.backend_refs.as_ref().is_some_and(|backends| !backends.is_empty());
        let redirects = self.filters.iter().flatten().any(|filter| filter.kind == FilterType::RequestRedirect);
        match &self.direct_response {
            Some(_) if has_backends || redirects => {
                violations.add("directResponse", "must not be combined with backendRefs or a redirect: remove one");
            }
            Some(response) => violations.nest("directResponse", response.content.violations()),
            None if has_backends || redirects => {}
            None => violations.add(
                "backendRefs",
                "must be defined for a MeshGateway, unless the rule redirects or has a directResponse such as {status: 403}",
            ),
        }
        violations
    }

    fn check_for_sidecar(&self) -> Violations {
        let mut violations = Violations::new();
        let has_regex_rewrite = self.list_path_changes().any(|path| path.kind == PathRewriteType::ReplaceRegexMatch);
        if has_regex_rewrite {
            violations.add("filters", format!("ReplaceRegexMatch {}", target_ref::ONLY_FOR_GATEWAYS));
        }
        for field in self.gateway.list_fields().chain(self.direct_response.as_ref().map(|_| "directResponse")) {
            let remedy = if field == "externalAuth" { ": use a MeshExternalAuthorization" } else { "" };
            violations.add(field, format!("needs a MeshGateway{remedy}"));
        }
        violations
    }
}

impl HttpBackendRef {
    fn violations(&self, is_gateway: bool) -> Violations {
        let mut violations = self.backend.violations();
        if self.tls.is_some() && !is_gateway {
            violations.add("tls", target_ref::ONLY_FOR_GATEWAYS);
        }
        let cas = self.tls.as_ref().and_then(|tls| tls.ca_certificates.as_ref());
        if cas.is_some_and(|pem| has_private_key(pem) || Material::Certificates.take(pem.as_bytes()).is_none()) {
            violations.add("tls.caCertificates", "must be certificates in PEM, without a private key");
        }
        if let Some(modifier) = &self.request_header_modifier {
            let changes = [HeaderChange::SetInRequest, HeaderChange::OtherInRequest];
            violations.nest("requestHeaderModifier", modifier.violations(changes));
        }
        if let Some(modifier) = &self.response_header_modifier {
            violations.nest("responseHeaderModifier", modifier.violations([HeaderChange::InResponse; 2]));
        }
        violations
    }
}

fn added_headers<'a>(modifiers: impl Iterator<Item = &'a HeaderModifier>) -> usize {
    modifiers.flat_map(|modifier| modifier.set.iter().chain(&modifier.add)).map(Vec::len).sum()
}

impl RouteMatch {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if let Some(path) = &self.path {
            if path.kind == PathMatchType::PathPrefix && path.value != "/" && path.value.ends_with('/') {
                violations.add(
                    "path.value",
                    "does not need a trailing slash because only a `/`-separated prefix or an entire path is matched",
                );
            }
            let is_literal = matches!(path.kind, PathMatchType::PathPrefix | PathMatchType::Exact);
            if is_literal && !path.value.starts_with('/') {
                violations.add("path.value", "must be an absolute path");
            }
            if path.kind == PathMatchType::RegularExpression {
                rules::expression(&mut violations, "path.value", &path.value);
            }
        }
        let mut names = BTreeSet::new();
        for (q, parameter) in self.query_params.iter().flatten().enumerate() {
            if !names.insert(&parameter.name) {
                violations
                    .add(format!("queryParams[{q}].name"), format!("multiple entries for name {}", parameter.name));
            }
            if parameter.name.len() > QUERY_NAME_LEN_MAX {
                violations.add(
                    format!("queryParams[{q}].name"),
                    format!("must not be longer than {QUERY_NAME_LEN_MAX} bytes"),
                );
            }
            if parameter.kind == QueryParamMatchType::RegularExpression {
                rules::expression(&mut violations, &format!("queryParams[{q}].value"), &parameter.value);
            }
        }
        for (h, header) in self.headers.iter().flatten().enumerate() {
            let is_presence = matches!(header.match_type(), HeaderMatchType::Present | HeaderMatchType::Absent);
            if is_presence && !header.value.is_empty() {
                violations.add(format!("headers[{h}].value"), MUST_NOT_BE_DEFINED);
            }
            violations.nest(&format!("headers[{h}]"), header.violations());
        }
        violations
    }
}

impl Filter {
    fn violations(&self, all_prefixes: bool) -> Violations {
        let mut violations = Violations::new();
        match &self.kind {
            FilterType::RequestHeaderModifier => {
                nest(&mut violations, "requestHeaderModifier", self.request_header_modifier.as_ref(), |modifier| {
                    modifier.violations([HeaderChange::SetInRequest, HeaderChange::OtherInRequest])
                });
            }
            FilterType::ResponseHeaderModifier => {
                let modifier = self.response_header_modifier.as_ref();
                nest(&mut violations, "responseHeaderModifier", modifier, |modifier| {
                    modifier.violations([HeaderChange::InResponse; 2])
                });
            }
            FilterType::RequestRedirect => {
                nest(&mut violations, "requestRedirect", self.request_redirect.as_ref(), |redirect| {
                    rewrite_violations(redirect.path.as_ref(), redirect.hostname.as_deref(), all_prefixes)
                })
            }
            FilterType::UrlRewrite => nest(&mut violations, "urlRewrite", self.url_rewrite.as_ref(), |rewrite| {
                let mut violations =
                    rewrite_violations(rewrite.path.as_ref(), rewrite.hostname.as_deref(), all_prefixes);
                if rewrite.host_to_backend_hostname {
                    violations.add("hostToBackendHostname", "must not be set");
                    if rewrite.hostname.is_some() {
                        violations.add("hostToBackendHostname", "cannot be set together with hostname");
                    }
                }
                violations
            }),
            FilterType::RequestMirror => {
                nest(&mut violations, "requestMirror", self.request_mirror.as_ref(), |mirror| {
                    let mut violations = Violations::new();
                    if let Some(share) = &mirror.percentage {
                        rules::percentage(&mut violations, "percentage", share);
                    }
                    violations.nest("backendRef", mirror.backend_ref.violations());
                    violations
                })
            }
            FilterType::Unknown(_) => violations.add("type", "unrecognized type"),
        }
        violations
    }
}

/// Nests the violations of the branch that counts, which must be there.
fn nest<T>(violations: &mut Violations, path: &str, branch: Option<&T>, inner: impl Fn(&T) -> Violations) {
    match branch {
        None => violations.add(path, MUST_BE_DEFINED),
        Some(branch) => violations.nest(path, inner(branch)),
    }
}

fn rewrite_violations(path: Option<&PathRewrite>, hostname: Option<&str>, all_prefixes: bool) -> Violations {
    let mut violations = Violations::new();
    if path.is_some_and(|path| path.replace_prefix_match.is_some()) && !all_prefixes {
        violations.add("path.replacePrefixMatch", "can only appear if all matches match a path prefix");
    }
    for (field, text) in [
        ("path.replaceFullPath", path.and_then(|path| path.replace_full_path.as_ref())),
        ("path.replacePrefixMatch", path.and_then(|path| path.replace_prefix_match.as_ref())),
    ] {
        if let Some(text) = text {
            rules::one_line(&mut violations, field, text);
        }
    }
    match path.map(|path| (path.kind == PathRewriteType::ReplaceRegexMatch, &path.replace_regex_match)) {
        Some((true, Some(rewrite))) => violations.nest("path.replaceRegexMatch", rewrite.violations()),
        Some((true, None)) => violations.add("path.replaceRegexMatch", MUST_BE_DEFINED),
        Some((false, Some(_))) => violations.add("path.type", "must be ReplaceRegexMatch with replaceRegexMatch"),
        Some((false, None)) | None => {}
    }
    match hostname {
        Some(hostname) if is_ip(hostname) => violations.add("hostname", "cannot be an IP address"),
        Some(hostname) => {
            dns_1123_subdomain(hostname).into_iter().for_each(|message| violations.add("hostname", message))
        }
        None => {}
    }
    violations
}

impl HeaderModifier {
    /// `changes`: what setting a header is, and what adding and removing one is.
    fn violations(&self, changes: [HeaderChange; 2]) -> Violations {
        let mut violations = Violations::new();
        let Self { set, add, remove } = self;
        if set.is_none() && add.is_none() && remove.is_none() {
            violations.add("", at_least_one(&["set", "add", "remove"]));
        }
        let [setting, other] = changes;
        headers::check_changes(&mut violations, [("set", set.as_ref(), setting), ("add", add.as_ref(), other)]);
        for (n, name) in remove.iter().flatten().enumerate() {
            other.check_name(&mut violations, &format!("remove[{n}]"), name);
        }
        let mut names = BTreeSet::new();
        let set = set.iter().flatten().enumerate().map(|(n, header)| (format!("set[{n}].name"), &header.name));
        let add = add.iter().flatten().enumerate().map(|(n, header)| (format!("add[{n}].name"), &header.name));
        let remove = remove.iter().flatten().enumerate().map(|(n, name)| (format!("remove[{n}].name"), name));
        for (path, name) in set.chain(add).chain(remove) {
            if !names.insert(name.to_ascii_lowercase()) {
                violations.add(path, "duplicate header name");
            }
        }
        violations
    }
}

/// Whether the rules match both a regular expression and all requests.
fn hides_expressions(rules: &[HttpRouteRule]) -> bool {
    let matches = || rules.iter().flat_map(|rule| &rule.matches);
    let matches_all = |one: &RouteMatch| {
        one.path.as_ref().is_none_or(|path| path.kind == PathMatchType::PathPrefix && path.value == "/")
            && one.method.is_none()
            && one.headers.as_ref().is_none_or(Vec::is_empty)
            && one.query_params.as_ref().is_none_or(Vec::is_empty)
    };
    matches().any(matches_all)
        && matches().flat_map(|one| &one.path).any(|path| path.kind == PathMatchType::RegularExpression)
}
