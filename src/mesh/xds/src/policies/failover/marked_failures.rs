//! Lets callers tell a failure of the server's proxy from a response of the application. Both would be a plain 503.
//!
//! The proxy in front of a server marks its own responses with a header. A caller then treats them like the same failure of
//! its own connection: it retries an unsent request as a failed connect, and a broken connection as a reset.

use call_stats::PROXY_FAILURE_HEADER as FAILURE_HEADER;

use crate::envoy::accesslog::access_log_filter::FilterSpecifier;
use crate::envoy::accesslog::{
    AccessLogFilter, ComparisonFilter, NotHealthCheckFilter, ResponseFlagFilter, StatusCodeFilter,
};
use crate::envoy::core::RuntimeUInt32;
use crate::envoy::hcm::ResponseMapper;
use crate::envoy::matcher::string_matcher::MatchPattern;
use crate::envoy::route::RetryPolicy;
use crate::envoy::route::header_matcher::HeaderMatchSpecifier;
use crate::generators::envoy_builders::{added_header, lua_filter};
use crate::policies::mesh_http_route::matches::{header, string};
use crate::policies::mesh_retry::retry_policy::{
    RESET_BEFORE_REQUEST, RETRIABLE_HEADERS, add_condition, has_condition, retries_all_failures,
};
use crate::resource_set::{FilterStage, ListenerResource, Origin, ResourceSet, add_http_filter};

/// The application has received nothing of the request.
const UNSENT: &str = "unsent";
/// The connection to the application broke before the response.
const RESET: &str = "reset";
/// Any other failure.
const WITH_DETAILS: &str = "proxy,%RESPONSE_FLAGS% %RESPONSE_CODE_DETAILS%";
/// Envoy retries no response with this header, whatever its status.
const FINAL_HEADER: &str = "x-envoy-ratelimited";

/// Marks the failures of inbounds and zone egresses. With `names_causes`, also those that no caller retries, for its reports.
pub(crate) fn mark(names_causes: bool, set: &mut ResourceSet) {
    for listener in set.listeners.values_mut() {
        let mut connect_failure = match listener.origin {
            Origin::Inbound => add_header_on(&["UF"], FAILURE_HEADER, UNSENT),
            // It has tried the other endpoints itself. Retries of the caller would multiply the attempts.
            Origin::Egress => add_header_on(&["UF"], FINAL_HEADER, "true"),
            _ => continue,
        };
        if names_causes && listener.origin == Origin::Egress {
            connect_failure.headers_to_add.push(added_header(FAILURE_HEADER, WITH_DETAILS));
        }
        let mut mappers = vec![connect_failure, add_header_on(&["UC", "UR"], FAILURE_HEADER, RESET)];
        mappers.extend(names_causes.then(mark_all_others).into_iter().flatten());
        for hcm in listener.hcms_mut() {
            hcm.local_reply_config.get_or_insert_default().mappers.extend(mappers.clone());
        }
        // An application that is a proxy would pass on the mark of its own call, and get the request again.
        remove_response_header(listener, FAILURE_HEADER);
    }
    for (_, listener) in
        set.outbound_listeners_mut().filter(|(to, _)| to.kind == model::registry::MESH_EXTERNAL_SERVICE)
    {
        remove_response_header(listener, FINAL_HEADER);
    }
}

/// Has an inbound ask the caller for a new connection after an unsent request. Running requests are not affected.
/// A zone ingress leads a connection to one instance, so retries from another zone need a new connection to reach another.
pub(crate) fn drain_after_unsent(set: &mut ResourceSet) {
    for hcm in set.inbound_listeners_mut().flat_map(ListenerResource::hcms_mut) {
        let script = format!(
            "function envoy_on_response(handle) if handle:headers():get('{FAILURE_HEADER}') == '{UNSENT}' then \
             handle:streamInfo():drainConnectionUponCompletion() end end"
        );
        add_http_filter(hcm, FilterStage::DrainAfterUnsent, lua_filter(script));
    }
}

/// Extends the conditions of a caller to the marked failures.
pub(super) fn retry_marked(policy: &mut RetryPolicy) {
    if retries_all_failures(policy) {
        return;
    }
    for (condition, mark) in [("connect-failure", UNSENT), ("reset", RESET)] {
        if has_condition(policy, condition) {
            let value = HeaderMatchSpecifier::StringMatch(string(MatchPattern::Exact(mark.to_owned())));
            policy.retriable_headers.push(header(FAILURE_HEADER, value));
            add_condition(policy, RETRIABLE_HEADERS);
        }
    }
    if has_condition(policy, "connect-failure") {
        add_condition(policy, RESET_BEFORE_REQUEST);
    }
}

/// Adds a header to the responses that Envoy creates with one of these response flags.
fn add_header_on(flags: &[&str], name: &str, value: &str) -> ResponseMapper {
    let filter = Some(has_response_flag(flags));
    ResponseMapper { filter, headers_to_add: vec![added_header(name, value)], ..Default::default() }
}

/// A denial has no details, which would tell the caller the name of a policy.
fn mark_all_others() -> [ResponseMapper; 2] {
    let value = Some(RuntimeUInt32 { default_value: 403, runtime_key: "kuma.denied_status".to_owned() });
    let is_denial = StatusCodeFilter { comparison: Some(ComparisonFilter { value, ..Default::default() }) };
    let marks = [
        (FilterSpecifier::StatusCodeFilter(is_denial), "proxy,%RESPONSE_FLAGS%"),
        (FilterSpecifier::NotHealthCheckFilter(NotHealthCheckFilter {}), WITH_DETAILS),
    ];
    marks.map(|(condition, value)| ResponseMapper {
        filter: Some(AccessLogFilter { filter_specifier: Some(condition) }),
        headers_to_add: vec![added_header(FAILURE_HEADER, value)],
        ..Default::default()
    })
}

/// Matches the calls with one of these response flags.
pub(crate) fn has_response_flag(flags: &[&str]) -> AccessLogFilter {
    let flags = ResponseFlagFilter { flags: flags.iter().map(|&flag| flag.to_owned()).collect() };
    AccessLogFilter { filter_specifier: Some(FilterSpecifier::ResponseFlagFilter(flags)) }
}

fn remove_response_header(listener: &mut ListenerResource, name: &str) {
    for routes in listener.route_configs_mut() {
        routes.response_headers_to_remove.push(name.to_owned());
    }
}
