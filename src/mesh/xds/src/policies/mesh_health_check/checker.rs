//! Converts a conf into Envoy's health check.

use std::time::Duration;

use model::kinds::duration::GoDuration;
use model::kinds::headers::HeaderKeyValue;
use model::kinds::mesh_health_check::{GrpcCheck, HealthCheckConf, HttpCheck, TcpCheck};

use crate::envoy::core::header_value_option::HeaderAppendAction;
use crate::envoy::core::health_check::{
    GrpcHealthCheck, HealthChecker, HttpHealthCheck, Payload, TcpHealthCheck, payload,
};
use crate::envoy::core::{HeaderValueOption, HealthCheck, TypedExtensionConfig};
use crate::envoy::types::{CodecClientType, Int64Range};
use crate::envoy::{BoolValue, UInt32Value, duration, pack};
use crate::generators::envoy_builders::header_option;
use crate::protocol::Protocol;
use envoy_types::pb::envoy::extensions::health_check::event_sinks::file::v3::HealthCheckEventFileSink;

const INTERVAL: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(15);
const UNHEALTHY_THRESHOLD: i32 = 5;
const HEALTHY_THRESHOLD: i32 = 1;
/// Envoy would otherwise eject an endpoint at its first unexpected status, whatever the threshold is.
const ALL_STATUSES: Int64Range = Int64Range { start: 100, end: 600 };

/// The health check for a protocol; `None` when the conf has none. `host` is the default of that header.
pub(super) fn health_check(conf: &HealthCheckConf, protocol: Protocol, host: &str) -> Option<HealthCheck> {
    let checker = checker(conf, protocol, find_written_host(conf, protocol).unwrap_or(host))?;
    let span = |span: Option<GoDuration>| span.map(|span| duration(span.to_std()));
    // Validation rejects negative numbers.
    let number = |value: i32| u32::try_from(value).unwrap_or_default();
    let threshold = |value: i32| Some(UInt32Value { value: number(value) });
    let sink = |path: &String| TypedExtensionConfig {
        name: "envoy.health_check.event_sinks.file".to_owned(),
        typed_config: Some(pack(&HealthCheckEventFileSink { event_log_path: path.clone() })),
    };
    Some(HealthCheck {
        interval: span(conf.interval).or(Some(duration(INTERVAL))),
        timeout: span(conf.timeout).or(Some(duration(TIMEOUT))),
        unhealthy_threshold: threshold(conf.unhealthy_threshold.unwrap_or(UNHEALTHY_THRESHOLD)),
        healthy_threshold: threshold(conf.healthy_threshold.unwrap_or(HEALTHY_THRESHOLD)),
        initial_jitter: span(conf.initial_jitter),
        interval_jitter: span(conf.interval_jitter),
        interval_jitter_percent: number(conf.interval_jitter_percent.unwrap_or_default()),
        no_traffic_interval: span(conf.no_traffic_interval),
        always_log_health_check_failures: conf.always_log_health_check_failures.unwrap_or_default(),
        reuse_connection: conf.reuse_connection.map(|value| BoolValue { value }),
        event_logger: conf.event_log_path.iter().map(sink).collect(),
        health_checker: Some(checker),
        ..Default::default()
    })
}

/// The `Host` that a conf gives the checks for a protocol.
pub(super) fn find_written_host(conf: &HealthCheckConf, protocol: Protocol) -> Option<&str> {
    if protocol == Protocol::Grpc {
        return conf.grpc.as_ref()?.authority.as_deref().filter(|name| !name.is_empty());
    }
    let headers = conf.http.as_ref()?.request_headers_to_add.as_ref()?;
    headers.set.iter().chain(&headers.add).flatten().find(|header| header.is_host()).map(|header| &*header.value)
}

/// The checker for a protocol. If it is disabled, the TCP checker is used.
fn checker(conf: &HealthCheckConf, protocol: Protocol, host: &str) -> Option<HealthChecker> {
    let enabled = |disabled: Option<bool>| disabled != Some(true);
    let tcp = || conf.tcp.as_ref().filter(|tcp| enabled(tcp.disabled)).map(tcp_checker);
    match protocol {
        Protocol::Http | Protocol::Http2 => match conf.http.as_ref()? {
            http if enabled(http.disabled) => Some(http_checker(http, protocol, host)),
            _ => tcp(),
        },
        Protocol::Grpc => match conf.grpc.as_ref()? {
            grpc if enabled(grpc.disabled) => Some(grpc_checker(grpc, host)),
            _ => tcp(),
        },
        Protocol::Tcp | Protocol::Tls | Protocol::Mysql | Protocol::Unknown => tcp(),
    }
}

/// Envoy expects payloads as hexadecimal text.
fn tcp_checker(conf: &TcpCheck) -> HealthChecker {
    let payload = |text: &String| {
        let hex = text.bytes().map(|byte| format!("{byte:02x}")).collect();
        Payload { payload: Some(payload::Payload::Text(hex)) }
    };
    HealthChecker::TcpHealthCheck(TcpHealthCheck {
        // Envoy refuses empty payloads; they mean that nothing is sent or expected.
        send: conf.send.as_ref().filter(|text| !text.is_empty()).map(payload),
        receive: conf.receive.iter().flatten().filter(|text| !text.is_empty()).map(payload).collect(),
        ..Default::default()
    })
}

fn grpc_checker(conf: &GrpcCheck, host: &str) -> HealthChecker {
    HealthChecker::GrpcHealthCheck(GrpcHealthCheck {
        service_name: conf.service_name.clone().unwrap_or_default(),
        authority: host.to_owned(),
        ..Default::default()
    })
}

fn http_checker(conf: &HttpCheck, protocol: Protocol, host: &str) -> HealthChecker {
    let codec = if protocol == Protocol::Http2 { CodecClientType::Http2 } else { CodecClientType::Http1 };
    let exactly = |status: &i32| Int64Range { start: i64::from(*status), end: i64::from(*status) + 1 };
    let mut headers = Vec::new();
    if let Some(additions) = &conf.request_headers_to_add {
        let added = additions.add.iter().flatten().filter(|header| !header.is_host());
        headers.extend(added.flat_map(|h| headers_of(h, HeaderAppendAction::AppendIfExistsOrAdd)));
        let set = additions.set.iter().flatten().filter(|header| !header.is_host());
        headers.extend(set.flat_map(|h| headers_of(h, HeaderAppendAction::OverwriteIfExistsOrAdd)));
    }
    HealthChecker::HttpHealthCheck(HttpHealthCheck {
        host: host.to_owned(),
        path: conf.path.clone().unwrap_or_else(|| "/".to_owned()),
        expected_statuses: conf.expected_statuses.iter().flatten().map(exactly).collect(),
        retriable_statuses: vec![ALL_STATUSES],
        codec_client_type: codec.into(),
        request_headers_to_add: headers,
        ..Default::default()
    })
}

/// A comma-separated value becomes one header per item.
fn headers_of(header_value: &HeaderKeyValue, action: HeaderAppendAction) -> Vec<HeaderValueOption> {
    header_value.value.split(',').map(|part| header_option(&header_value.name, part, action)).collect()
}
