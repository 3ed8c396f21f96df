//! What Envoy would refuse is refused on write.

use serde_json::{Value, json};

use super::violations::check;

fn to_mesh(conf: Value) -> Value {
    json!({"to": [{"targetRef": {"kind": "Mesh"}, "default": conf}]})
}

fn route(path: Value, filter: Value) -> Value {
    let target = json!({"kind": "MeshService", "labels": {"a": "b"}});
    let filters = if filter.is_null() { json!([]) } else { json!([filter]) };
    json!({"to": [{"targetRef": target, "rules": [{"matches": [{"path": path}], "default": {"filters": filters}}]}]})
}

fn modifier(changes: Value) -> Value {
    let filter = json!({"type": "RequestHeaderModifier", "requestHeaderModifier": changes});
    route(json!({"type": "PathPrefix", "value": "/"}), filter)
}

#[test]
fn expressions_are_those_of_re2() {
    let path = |value: &str| route(json!({"type": "RegularExpression", "value": value}), Value::Null);
    const PATH: &str =
        "spec.to[0].rules[0].matches[0].path.value: must be a regular expression of RE2, which Envoy uses: ";
    check(
        "MeshHTTPRoute",
        &[
            (path("/a.*"), ""),
            (path(r"/\Qa.b\E"), ""),
            (path("/a("), &format!("{PATH}missing ): /a(")),
            (path("/(?!a)"), &format!("{PATH}invalid perl operator: (?!")),
        ],
    );
}

#[test]
fn header_modifiers_leave_pseudo_headers_alone_and_may_set_the_host() {
    const FILTER: &str = "spec.to[0].rules[0].default.filters[0].requestHeaderModifier";
    check(
        "MeshHTTPRoute",
        &[
            (modifier(json!({"set": [{"name": "host", "value": "other.example"}]})), ""),
            (modifier(json!({"set": [{"name": "x-a", "value": "100%% %REQ(x-b)%"}]})), ""),
            (
                modifier(json!({"set": [{"name": "x-a", "value": "100% sure"}]})),
                &format!(
                    "{FILTER}.set[0].value: '%' begins no command operator at \"% sure\"; write '%%' for a percent sign"
                ),
            ),
            (
                modifier(json!({"add": [{"name": "host", "value": "a"}], "remove": [":path"]})),
                &format!(
                    "{FILTER}.add[0].name: 'host' can only be set; a request has exactly one; \
                     {FILTER}.remove[0]: must not be a pseudo-header; to change host or path use a URLRewrite filter"
                ),
            ),
        ],
    );
}

#[test]
fn durations_and_sizes_fit_together() {
    const CONF: &str = "spec.to[0].default";
    let retry = |back_off: Value| to_mesh(json!({"http": {"numRetries": 2, "backOff": back_off}}));
    check(
        "MeshRetry",
        &[
            (retry(json!({"baseInterval": "10ms", "maxInterval": "10ms"})), ""),
            (
                retry(json!({"baseInterval": "1s", "maxInterval": "10ms"})),
                &format!("{CONF}.conf.http.backOff.maxInterval: must not be below baseInterval, which is 1s"),
            ),
            (
                retry(json!({"maxInterval": "10ms"})),
                &format!("{CONF}.conf.http.backOff.maxInterval: must not be below baseInterval, which is 25ms"),
            ),
        ],
    );
    let balancer = |kind: &str, field: &str, conf: Value| to_mesh(json!({"loadBalancer": {"type": kind, field: conf}}));
    check(
        "MeshLoadBalancingStrategy",
        &[
            (balancer("RingHash", "ringHash", json!({"maxRingSize": 10})), ""),
            (
                balancer("RingHash", "ringHash", json!({"minRingSize": 1000, "maxRingSize": 10})),
                &format!("{CONF}.loadBalancer.ringHash.minRingSize: must not exceed maxRingSize, which is 10"),
            ),
            (balancer("Maglev", "maglev", json!({"tableSize": 65537})), ""),
            (
                balancer("Maglev", "maglev", json!({"tableSize": 1})),
                &format!("{CONF}.loadBalancer.maglev.tableSize: must be a prime number, for example 2"),
            ),
            (
                balancer("Maglev", "maglev", json!({"tableSize": 1000})),
                &format!("{CONF}.loadBalancer.maglev.tableSize: must be a prime number, for example 1009"),
            ),
        ],
    );
}

#[test]
fn answers_have_final_and_registered_statuses() {
    let abort = |status: u32| to_mesh(json!({"http": [{"abort": {"httpStatus": status, "percentage": 1}}]}));
    check(
        "MeshFaultInjection",
        &[
            (abort(599), ""),
            (
                abort(101),
                "spec.to[0].default.http.abort[0].httpStatus: must be at least 200, because Envoy ends requests with a final status only",
            ),
        ],
    );
    let limit = |status: u32| {
        let http = json!({"requestRate": {"num": 1, "interval": "1s"}, "onRateLimit": {"status": status}});
        to_mesh(json!({"local": {"http": http}}))
    };
    check(
        "MeshRateLimit",
        &[
            (limit(503), ""),
            (
                limit(599),
                "spec.to[0].default.local.http.onRateLimit.status: must be a registered HTTP status code, for example 429",
            ),
        ],
    );
}

#[test]
fn names_and_lists_have_the_lengths_that_envoy_takes() {
    let service = json!({"kind": "MeshService", "labels": {"kuma.io/display-name": "a"}});
    let route = |name_len: usize, filters: usize| {
        let matched = json!({"queryParams": [{"type": "Exact", "name": "a".repeat(name_len), "value": "1"}]});
        let filter =
            json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": {"add": [{"name": "a", "value": "1"}]}});
        json!({"to": [{"targetRef": service, "rules": [{"matches": [matched], "default": {"filters": vec![filter; filters]}}]}]})
    };
    check(
        "MeshHTTPRoute",
        &[
            (route(1024, 967), ""),
            (route(1025, 1), "spec.to[0].rules[0].matches[0].queryParams[0].name: must not be longer than 1024 bytes"),
            (route(1, 968), "spec.to[0].rules[0].default.filters: must not set or add more than 967 headers together"),
        ],
    );
    let health = |commas: usize| {
        let http = json!({"requestHeadersToAdd": {"add": [{"name": "a", "value": ",".repeat(commas)}]}});
        json!({"to": [{"targetRef": service, "default": {"http": http}}]})
    };
    let violation =
        "spec.to[0].default.http.requestHeadersToAdd.add: must not have more than 499 values, which commas separate";
    check("MeshHealthCheck", &[(health(498), ""), (health(499), violation)]);
}
