//! The refusals for requests that reach Envoy's routes unchanged.

use serde_json::{Value, json};

use super::*;
use crate::envoy::matcher::string_matcher::MatchPattern;
use crate::generators::envoy_builders::prefix_match;
use crate::generators::gateway::GatewayRefusal;
use crate::proxy_config::digest::digest;

fn build_rule(matched: Value, authorizer: Option<&str>) -> HostRule {
    let routes = vec![Route { r#match: Some(prefix_match("/")), ..Default::default() }];
    HostRule {
        matched: serde_json::from_value(matched).unwrap(),
        routes,
        access: authorizer.map(digest),
        ..HostRule::default()
    }
}

fn match_path_by(kind: &str, value: &str) -> Value {
    json!({"path": {"type": kind, "value": value}})
}

/// Whether any refusal matches a request such as `GET /a?b x-version: 2`.
fn is_refused(routes: &[Route], request: &str) -> bool {
    let words = Vec::from_iter(request.splitn(3, ' '));
    let holds = |condition: &HeaderMatcher| {
        let value = match &*condition.name {
            ":method" => Some(words[0]),
            ":path" => Some(words[1]),
            name => words.get(2).and_then(|header| header.strip_prefix(name)?.strip_prefix(": ")),
        };
        let Some(HeaderMatchSpecifier::StringMatch(text)) = &condition.header_match_specifier else { panic!() };
        let Some(MatchPattern::SafeRegex(pattern)) = &text.match_pattern else { panic!() };
        let regex = regex::Regex::new(&format!("^(?:{})$", pattern.regex.replace(r"\C*", ".*"))).unwrap();
        value.is_some_and(|value| regex.is_match(value) != condition.invert_match)
    };
    let mut refusals = routes.iter().filter(|route| GatewayRefusal::from_route(route).is_some());
    refusals.any(|route| route.r#match.as_ref().unwrap().headers.iter().all(holds))
}

#[test]
fn other_spellings_of_a_protected_rule_are_refused() {
    let query = |kind, value| json!({"queryParams": [{"type": kind, "name": "do", "value": value}]});
    let header = |kind, value| json!({"headers": [{"type": kind, "name": "x-version", "value": value}]});
    let cases: [(Value, &[&str], &[&str]); 13] = [
        (
            match_path_by("RegularExpression", r".*\.pdf"),
            &["GET /a%2Epdf", "GET /a.PDF", "GET /a.pdf;b"],
            &["GET /a%40b"],
        ),
        (
            json!({"queryParams": [{"type": "Exact", "name": "a_b", "value": "1"}]}),
            &["GET /?a.b=1", "GET /?a+b=1", "GET /?a[b=1", "GET /?+a_b=1", "GET /?a_b%00c=1"],
            &["GET /?ab=1", "GET /?a.b=2"],
        ),
        (
            match_path_by("PathPrefix", "/@admin"),
            &["GET /%40admin/a", "GET /@Admin", "GET //@admin", "GET /;a/@admin", "GET /a/../b", "GET /a/%252e%252e/b"],
            &["GET /@administrator", "GET /a%2Fb", "GET /a//b", "GET /a;b", "GET /a?/@admin"],
        ),
        (match_path_by("Exact", "/a:b"), &["GET /a%3Ab", "GET /a:b/", "GET /a%253ab?c"], &["GET /a:b/c"]),
        (match_path_by("Exact", "/a%3Ab"), &["GET /a:b", "GET /a%3ab"], &["GET /a"]),
        (match_path_by("PathPrefix", "/caf%C3%A9"), &["GET /caf%c3%a9", "GET /café"], &["GET /cafe"]),
        (
            match_path_by("RegularExpression", "^/users/[0-9]+/keys$"),
            &["GET /users/%31/keys", "GET /%75sers/1/keys", "GET /Users/1/KEYS?a", "GET /users/1/keys/"],
            &["GET /users/1", "GET /users/a%20b", "GET /blog/a%40b"],
        ),
        (json!({"method": "DELETE"}), &["delete /"], &["GET /"]),
        (json!({"method": "GET"}), &["get /", "HEAD /"], &["POST /"]),
        (
            query("Exact", "drop+all"),
            &["GET /?%64o=drop%20all", "GET /?a&do=DROP+all", "GET /?do=a&do=b"],
            &["GET /?do=drop", "GET /?undo=drop+all"],
        ),
        (query("RegularExpression", "^drop.*$"), &["GET /?do=%64rop", "GET /?%64o=drop&a"], &["GET /?do=a&b=%20"]),
        (header("Exact", "v2"), &["GET / x-version: V2", "GET / x-version: v2,v2"], &["GET / x-version: v2.1"]),
        (header("Prefix", "v2"), &["GET / x-version: v1, V2.1"], &["GET /", "GET / x-version: v1"]),
    ];
    for (matched, refused, forwarded) in cases {
        let routes =
            refuse_other_spellings(&[&build_rule(matched.clone(), Some("a")), &build_rule(json!({}), None)], false);
        for request in refused.iter().chain(forwarded) {
            assert_eq!(is_refused(&routes, request), refused.contains(request), "{matched}: {request}");
        }
    }
}

#[test]
fn other_spellings_pass_unless_a_later_rule_has_another_authorization() {
    for (of_admin, of_others, refused) in [
        (None, None, [false, true]),
        (Some("a"), Some("a"), [false, true]),
        (Some("a"), Some("b"), [true, true]),
        (None, Some("b"), [false, true]),
    ] {
        let admin = build_rule(match_path_by("PathPrefix", "/admin"), of_admin);
        let routes = refuse_other_spellings(&[&admin, &build_rule(json!({}), of_others)], false);
        let requests = ["GET /%61dmin", "GET /admin/%2e%2e/a"];
        assert_eq!(requests.map(|it| is_refused(&routes, it)), refused, "{of_admin:?} {of_others:?}");
    }
}

#[test]
fn a_path_is_refused_only_where_it_could_leave_its_rule() {
    let rewriting = HostRule { path_change: Some(PathRewriteType::ReplaceRegexMatch), ..build_rule(json!({}), None) };
    let cases: [(HostRule, &[&str], &[&str]); 6] = [
        (build_rule(match_path_by("PathPrefix", "/"), Some("a")), &[], &["/a/../b", "/a%2F..%2Fb", "/a;b/c", "//a"]),
        (
            build_rule(match_path_by("PathPrefix", "/a"), None),
            &["/a/../b", "/a/..;/b"],
            &["/a/b%2Fc", "/a/b;c/d", "/a//b"],
        ),
        (build_rule(match_path_by("Exact", "/a"), None), &["/a;b/c"], &["/a;jsessionid=1", "/a?b;c/d"]),
        (build_rule(match_path_by("RegularExpression", "/a/[^/]+"), None), &["/a/b%2Fc", r"/a/b\c"], &["/a/b?c=%2F"]),
        (build_rule(match_path_by("RegularExpression", "/a/.+"), None), &["/a/b;c/d"], &["/a/b%2Fc"]),
        (rewriting, &["/static../a", "/static%2e.", "/static..?a"], &["/compare/v1...v2", "/a?b=../c"]),
    ];
    for (rule, refused, forwarded) in cases {
        let routes = refuse_other_spellings(&[&rule], false);
        for path in refused.iter().chain(forwarded) {
            assert_eq!(
                is_refused(&routes, &format!("GET {path}")),
                refused.contains(path),
                "{:?}: {path}",
                rule.matched
            );
        }
    }
}

#[test]
fn no_dot_segment_reaches_an_authorization_service() {
    for (is_authorized, host_has_checks) in [(true, false), (false, true)] {
        let rule = HostRule { is_authorized, ..build_rule(json!({}), None) };
        assert!(is_refused(&refuse_other_spellings(&[&rule], host_has_checks), "GET /a/..%2f..%2fhealth"));
    }
}

#[test]
fn no_expression_of_a_rule_makes_a_refusal_invalid() {
    for value in ["^*/a", r"/\Qa", r"/a\\$"] {
        let kind = "RegularExpression";
        let named = json!([{"type": kind, "name": "a", "value": value}]);
        let rule = build_rule(
            json!({"path": {"type": kind, "value": value}, "headers": named, "queryParams": named}),
            Some("a"),
        );
        for route in refuse_other_spellings(&[&rule, &build_rule(json!({}), None)], false) {
            for header in route.r#match.unwrap().headers {
                let Some(HeaderMatchSpecifier::StringMatch(text)) = header.header_match_specifier else { panic!() };
                let Some(MatchPattern::SafeRegex(pattern)) = text.match_pattern else { panic!() };
                assert_eq!(re2::check(&pattern.regex), Ok(()), "{}", pattern.regex);
            }
        }
    }
}
