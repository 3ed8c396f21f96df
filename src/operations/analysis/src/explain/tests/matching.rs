//! Tables of route matches, written as the JSON of Envoy's messages, and what they do with one request.

use serde_json::{Value, json};
use xds::envoy::route::{Route, RouteMatch};
use xds::json::from_json;

use crate::envoy_config::TerminalFilter;
use crate::explain::SampleRequest;
use crate::explain::matching::Regexes;
use crate::route_match::describe;

pub(super) fn build_manager(routes: Value) -> TerminalFilter {
    let manager = json!({"routeConfig": {"virtualHosts": [{"routes": routes}]}});
    TerminalFilter::Http(Box::new(from_json(&manager).unwrap()))
}

fn build_request() -> SampleRequest {
    SampleRequest::new("GET", "/orders/7?page=2&page=3", ["X-Team: blue"]).unwrap()
}

fn with_header(header: Value) -> Value {
    json!({"prefix": "/", "headers": [header]})
}

fn with_parameter(parameter: Value) -> Value {
    json!({"prefix": "/", "queryParameters": [parameter]})
}

fn check(cases: Vec<(Value, Option<bool>)>) {
    for (wanted, expected) in cases {
        let typed: RouteMatch = from_json(&wanted).unwrap();
        assert_eq!(build_request().matches(&typed, &Regexes::default()), expected, "{wanted}");
    }
}

#[test]
fn generated_conditions_are_evaluated() {
    let team = |pattern: Value| with_header(json!({"name": "X-Team", "stringMatch": pattern}));
    check(vec![
        (json!({"path": "/orders/7"}), Some(true)),
        (json!({"path": "/orders"}), Some(false)),
        (json!({"prefix": "/orders"}), Some(true)),
        (json!({"safeRegex": {"regex": "/orders/[0-9]"}}), Some(true)),
        (json!({"safeRegex": {"regex": "/orders"}}), Some(false)),
        (team(json!({"exact": "blue"})), Some(true)),
        (team(json!({"prefix": "lu"})), Some(false)),
        (team(json!({"suffix": "ue"})), Some(true)),
        (team(json!({"contains": "lu"})), Some(true)),
        (team(json!({"safeRegex": {"regex": r"b\C*"}})), Some(true)),
        (with_header(json!({"name": ":path", "stringMatch": {"suffix": "page=3"}})), Some(true)),
        (with_header(json!({"name": ":method", "stringMatch": {"exact": "GET"}, "invertMatch": true})), Some(false)),
        (with_header(json!({"name": "other", "stringMatch": {"exact": "a"}, "invertMatch": true})), Some(false)),
        (with_header(json!({"name": "other", "presentMatch": false})), Some(true)),
        (with_header(json!({"name": "x-team", "presentMatch": true, "invertMatch": true})), Some(false)),
        (with_parameter(json!({"name": "page", "stringMatch": {"exact": "2"}})), Some(true)),
        (with_parameter(json!({"name": "page", "stringMatch": {"exact": "3"}})), Some(false)),
        (with_parameter(json!({"name": "other", "stringMatch": {"exact": "2"}})), Some(false)),
    ]);
}

#[test]
fn conditions_that_only_a_patch_sets_are_not_evaluated() {
    let if_empty = json!({"name": "other", "stringMatch": {"exact": ""}, "treatMissingHeaderAsEmpty": true});
    check(vec![
        (json!({"pathSeparatedPrefix": "/orders"}), None),
        (json!({"connectMatcher": {}}), None),
        (json!({"prefix": "/ORDERS", "caseSensitive": false}), None),
        (json!({"prefix": "/", "tlsContext": {}}), None),
        (json!({"prefix": "/", "cookies": [{"name": "a"}]}), None),
        (json!({"prefix": "/", "dynamicMetadata": [{"filter": "a"}]}), None),
        (json!({"prefix": "/", "filterState": [{"key": "a"}]}), None),
        (json!({"safeRegex": {"regex": r"\Q/orders/7\E"}}), None),
        (with_header(json!({"name": "x-team"})), None),
        (with_header(json!({"name": "x-team", "exactMatch": "blue"})), None),
        (with_header(json!({"name": "x-team", "rangeMatch": {"end": 5}})), None),
        (with_header(json!({"name": "x-team", "stringMatch": {"exact": "BLUE", "ignoreCase": true}})), None),
        (with_header(if_empty), None),
        (with_parameter(json!({"name": "page", "presentMatch": true})), None),
        (with_parameter(json!({"name": "other", "presentMatch": false})), None),
        // A condition that fails decides.
        (json!({"prefix": "/users", "tlsContext": {}}), Some(false)),
    ]);
}

#[test]
fn routes_with_fractions_share_one_random_number() {
    let route = |numerator: u32, denominator: &str| {
        let fraction = json!({"defaultValue": {"numerator": numerator, "denominator": denominator}});
        json!({"match": {"prefix": "/", "runtimeFraction": fraction}})
    };
    let rest = json!({"match": {"prefix": "/"}});
    let routes = [route(10, "HUNDRED"), route(500, "TEN_THOUSAND"), route(250_000, "MILLION"), rest.clone(), rest];
    let filter = build_manager(json!(routes));
    let selected = build_request().select(&filter, &Regexes::default()).unwrap();
    assert_eq!(Vec::from_iter(selected.iter().map(|(_, percent)| *percent)), [10.0, 15.0, 75.0]);
}

#[test]
fn a_forwarded_request_is_unknown_if_its_path_or_token_is() {
    let rewrite = |regex: &str| json!({"regexRewrite": {"pattern": {"regex": regex}, "substitution": "/new"}});
    let weighted = |cluster: Value| json!({"weightedClusters": {"clusters": [cluster]}});
    for (action, expected) in [
        (json!({"cluster": "a"}), Some("/orders/7")),
        (json!({"prefixRewrite": "/v2"}), Some("/v2/7")),
        (rewrite(".*"), Some("/new")),
        (rewrite("7"), None),
        (json!({"pathRewrite": "/new"}), None),
        (weighted(json!({"requestHeadersToRemove": ["other"]})), Some("/orders/7")),
        (weighted(json!({"requestHeadersToRemove": ["authorization"]})), None),
        (weighted(json!({"requestHeadersToAdd": [{"header": {"key": "Authorization"}}]})), None),
    ] {
        let route: Route = from_json(&json!({"match": {"prefix": "/orders"}, "route": action})).unwrap();
        assert_eq!(build_request().forward(&route).map(|it| it.path).as_deref(), expected, "{action}");
    }
}

#[test]
fn matches_are_described_in_words() {
    for (wanted, expected) in [
        (json!({"path": "/a"}), "/a"),
        (json!({"safeRegex": {"regex": "/a.+"}}), "/a.+"),
        (with_header(json!({"name": ":method", "stringMatch": {"exact": "GET"}})), "/* if the method is GET"),
        (with_header(json!({"name": ":method", "stringMatch": {"exact": "GET"}, "invertMatch": true})), "/*"),
        (with_header(json!({"name": "a", "presentMatch": false})), "/* if header a is absent"),
        (
            with_header(json!({"name": "a", "stringMatch": {"exact": ""}, "invertMatch": true})),
            "/* if header a is not \"\"",
        ),
        (with_header(json!({"name": "a", "rangeMatch": {}})), "/* if header a meets the condition of a MeshProxyPatch"),
        (with_parameter(json!({"name": "a", "stringMatch": {"prefix": "b"}})), "/* if query parameter a starts with b"),
    ] {
        assert_eq!(describe(&from_json(&wanted).unwrap(), str::to_owned), expected);
    }
}
