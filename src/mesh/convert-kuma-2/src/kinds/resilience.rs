//! Timeout, Retry, CircuitBreaker, HealthCheck, RateLimit and FaultInjection: mostly fields that have moved.

use model::registry;
use serde::Deserialize;
use serde_json::{Value, json};

use super::selector_policy::{add_for_clients, add_for_inbounds};
use crate::difference::ConversionDifference;
use crate::input::fields::{Moves, decode, get_mut, move_all, pascal_case, put, take, take_as};
use crate::output::job::ResourceJob;
use crate::report::Result;

const TIMEOUT: Moves<'_> = &[
    ("connectTimeout", "connectionTimeout"),
    ("http.requestTimeout", "http.requestTimeout"),
    ("http.idleTimeout", "idleTimeout"),
    ("http.streamIdleTimeout", "http.streamIdleTimeout"),
    ("http.maxStreamDuration", "http.maxStreamDuration"),
];

/// Timeouts of other protocols, and the field for HTTP that they are merged with.
const MERGED_TIMEOUTS: Moves<'_> = &[
    ("tcp.idleTimeout", "http.idleTimeout"),
    ("grpc.streamIdleTimeout", "http.streamIdleTimeout"),
    ("grpc.maxStreamDuration", "http.maxStreamDuration"),
];

const CIRCUIT_BREAKER: Moves<'_> = &[
    ("thresholds", "connectionLimits"),
    ("interval", "outlierDetection.interval"),
    ("baseEjectionTime", "outlierDetection.baseEjectionTime"),
    ("maxEjectionPercent", "outlierDetection.maxEjectionPercent"),
    ("splitExternalAndLocalErrors", "outlierDetection.splitExternalAndLocalErrors"),
    ("detectors.totalErrors", "outlierDetection.detectors.totalFailures"),
    ("detectors.gatewayErrors", "outlierDetection.detectors.gatewayFailures"),
    ("detectors.localErrors", "outlierDetection.detectors.localOriginFailures"),
    ("detectors.standardDeviation", "outlierDetection.detectors.successRate"),
    ("detectors.failure", "outlierDetection.detectors.failurePercentage"),
];

const RATE_LIMIT: Moves<'_> = &[
    ("http.requests", "local.http.requestRate.num"),
    ("http.interval", "local.http.requestRate.interval"),
    ("http.onRateLimit.status", "local.http.onRateLimit.status"),
];

const FAULT: Moves<'_> = &[
    ("abort.httpStatus", "abort.httpStatus"),
    ("abort.percentage", "abort.percentage"),
    ("delay.value", "delay.value"),
    ("delay.percentage", "delay.percentage"),
    ("responseBandwidth.limit", "responseBandwidth.limit"),
    ("responseBandwidth.percentage", "responseBandwidth.percentage"),
];

/// A header that a policy adds.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AddedHeader {
    #[serde(alias = "key")]
    name: String,
    value: String,
    append: Option<bool>,
}

/// The lists `add` and `set`. `appends` is the default of `append`, which differs between policies.
pub(super) fn header_changes(headers: &[AddedHeader], appends: bool) -> Value {
    let [add, set] = [true, false].map(|wanted| {
        let headers = headers.iter().filter(|header| header.append.unwrap_or(appends) == wanted);
        let list: Vec<_> =
            headers.map(|header| json!({"name": header.name.to_lowercase(), "value": header.value})).collect();
        (!list.is_empty()).then_some(list)
    });
    json!({"add": add, "set": set})
}

pub(crate) fn timeout(job: &mut ResourceJob<'_>) -> Result<()> {
    let mut old = job.old.spec["conf"].clone();
    for (other, http) in MERGED_TIMEOUTS {
        match (take(&mut old, other), get_mut(&mut old, http)) {
            (Some(value), None) => put(&mut old, http, value),
            (Some(value), Some(kept)) if value != *kept => {
                job.warn(&format!("conf.{other}"), format!("left out: {http} now applies to all protocols"))
            }
            _ => {}
        }
    }
    add_for_clients(job, registry::MESH_TIMEOUT, &move_all("conf", old, TIMEOUT)?)
}

pub(crate) fn retry(job: &mut ResourceJob<'_>) -> Result<()> {
    let moves = [("http", "http"), ("grpc", "grpc"), ("tcp.maxConnectAttempts", "tcp.maxConnectAttempt")];
    let mut conf = move_all("conf", job.old.spec["conf"].clone(), &moves)?;
    let condition = |name: &String| match name.as_str() {
        "all_5xx" => Some("5xx".to_owned()),
        "cancelled" => Some("Canceled".to_owned()),
        // A status code in the list implies it.
        "retriable_status_codes" => None,
        other => Some(pascal_case(other)),
    };
    if let Some(http) = conf.get_mut("http") {
        let mut names: Vec<String> = take_as("conf.http", http, "retryOn")?;
        let codes: Vec<u16> = take_as("conf.http", http, "retriableStatusCodes")?;
        let methods: Vec<String> = take_as("conf.http", http, "retriableMethods")?;
        if names.is_empty() {
            names = ["gateway_error", "connect_failure", "refused_stream"].map(str::to_owned).into();
        }
        names.extend(codes.iter().map(u16::to_string));
        names.extend(methods.iter().map(|method| format!("http_method_{}", method.to_lowercase())));
        put(http, "retryOn", names.iter().filter_map(condition).collect::<Value>());
    }
    if let Some(list) = get_mut(&mut conf, "grpc.retryOn") {
        *list = decode::<Vec<String>>("conf.grpc.retryOn", list)?.iter().filter_map(condition).collect();
    }
    add_for_clients(job, registry::MESH_RETRY, &conf)
}

pub(crate) fn circuit_breaker(job: &mut ResourceJob<'_>) -> Result<()> {
    let mut conf = move_all("conf", job.old.spec["conf"].clone(), CIRCUIT_BREAKER)?;
    if let Some(detector) = get_mut(&mut conf, "outlierDetection.detectors.successRate") {
        let factor: Option<f64> = take_as("conf.detectors.standardDeviation", detector, "factor")?;
        put(detector, "standardDeviationFactor", factor.map(|factor| factor.to_string()));
    }
    add_for_clients(job, registry::MESH_CIRCUIT_BREAKER, &conf)
}

pub(crate) fn health_check(job: &mut ResourceJob<'_>) -> Result<()> {
    let mut conf = job.old.spec["conf"].clone();
    if let Some(list) = get_mut(&mut conf, "http.requestHeadersToAdd") {
        let field = "conf.http.requestHeadersToAdd";
        let moves = [("header.key", "key"), ("header.value", "value"), ("append", "append")];
        let headers =
            decode::<Vec<Value>>(field, list)?.into_iter().map(|item| decode(field, &move_all(field, item, &moves)?));
        *list = header_changes(&headers.collect::<Result<Vec<_>>>()?, true);
    }
    remove_panic_threshold(job, "conf", &mut conf)?;
    if conf["http"].is_null() && conf["tcp"].is_null() {
        put(&mut conf, "tcp", json!({}));
    }
    add_for_clients(job, registry::MESH_HEALTH_CHECK, &conf)
}

/// Its successor is a part of outlier detection, which would also eject endpoints.
pub(super) fn remove_panic_threshold(job: &mut ResourceJob<'_>, field: &str, conf: &mut Value) -> Result<()> {
    let Some(threshold) = take(conf, "healthyPanicThreshold") else { return Ok(()) };
    job.acceptance.require(
        ConversionDifference::NoPanicThreshold,
        &format!("{field}.healthyPanicThreshold"),
        format!("a MeshHealthCheck cannot set the threshold {threshold}"),
        "move it to outlierDetection of a MeshCircuitBreaker",
    )
}

pub(crate) fn rate_limit(job: &mut ResourceJob<'_>) -> Result<()> {
    let mut old = job.old.spec["conf"].clone();
    let headers: Vec<AddedHeader> = take_as("conf", &mut old, "http.onRateLimit.headers")?;
    let mut conf = move_all("conf", old, RATE_LIMIT)?;
    if !headers.is_empty() {
        put(&mut conf, "local.http.onRateLimit.headers", header_changes(&headers, false));
    }
    add_for_inbounds(job, registry::MESH_RATE_LIMIT, &conf)
}

pub(crate) fn fault_injection(job: &mut ResourceJob<'_>) -> Result<()> {
    let mut fault = move_all("conf", job.old.spec["conf"].clone(), FAULT)?;
    if let Some(Value::String(limit)) = get_mut(&mut fault, "responseBandwidth.limit") {
        *limit = limit.replace("mbps", "Mbps").replace("gbps", "Gbps");
    }
    add_for_inbounds(job, registry::MESH_FAULT_INJECTION, &json!({"http": [fault]}))
}
