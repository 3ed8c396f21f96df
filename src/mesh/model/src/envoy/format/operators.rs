//! Envoy's command operators, and what each takes.

use super::FormatError;

/// Operators without parameters.
const PLAIN: &[&str] = &[
    "ACCESS_LOG_TYPE",
    "BYTES_RECEIVED",
    "BYTES_RETRANSMITTED",
    "BYTES_SENT",
    "CONNECTION_ID",
    "CONNECTION_TERMINATION_DETAILS",
    "CUSTOM_FLAGS",
    "DOWNSTREAM_CX_RTT",
    "DOWNSTREAM_DECOMPRESSED_HEADER_BYTES_RECEIVED",
    "DOWNSTREAM_DECOMPRESSED_HEADER_BYTES_SENT",
    "DOWNSTREAM_DETECTED_CLOSE_TYPE",
    "DOWNSTREAM_DIRECT_LOCAL_ADDRESS",
    "DOWNSTREAM_DIRECT_LOCAL_ADDRESS_ENDPOINT_ID",
    "DOWNSTREAM_DIRECT_LOCAL_PORT",
    "DOWNSTREAM_DIRECT_REMOTE_ADDRESS",
    "DOWNSTREAM_DIRECT_REMOTE_PORT",
    "DOWNSTREAM_HANDSHAKE_DURATION",
    "DOWNSTREAM_HEADER_BYTES_RECEIVED",
    "DOWNSTREAM_HEADER_BYTES_SENT",
    "DOWNSTREAM_LOCAL_ADDRESS",
    "DOWNSTREAM_LOCAL_ADDRESS_ENDPOINT_ID",
    "DOWNSTREAM_LOCAL_CLOSE_REASON",
    "DOWNSTREAM_LOCAL_DNS_SAN",
    "DOWNSTREAM_LOCAL_EMAIL_SAN",
    "DOWNSTREAM_LOCAL_IP_SAN",
    "DOWNSTREAM_LOCAL_OTHERNAME_SAN",
    "DOWNSTREAM_LOCAL_PORT",
    "DOWNSTREAM_LOCAL_SUBJECT",
    "DOWNSTREAM_LOCAL_URI_SAN",
    "DOWNSTREAM_PEER_CERT",
    "DOWNSTREAM_PEER_CHAIN_FINGERPRINTS_1",
    "DOWNSTREAM_PEER_CHAIN_FINGERPRINTS_256",
    "DOWNSTREAM_PEER_CHAIN_SERIALS",
    "DOWNSTREAM_PEER_DNS_SAN",
    "DOWNSTREAM_PEER_EMAIL_SAN",
    "DOWNSTREAM_PEER_FINGERPRINT_1",
    "DOWNSTREAM_PEER_FINGERPRINT_256",
    "DOWNSTREAM_PEER_IP_SAN",
    "DOWNSTREAM_PEER_ISSUER",
    "DOWNSTREAM_PEER_ISSUER_FINGERPRINT_256",
    "DOWNSTREAM_PEER_ISSUER_SERIAL",
    "DOWNSTREAM_PEER_OTHERNAME_SAN",
    "DOWNSTREAM_PEER_SERIAL",
    "DOWNSTREAM_PEER_SUBJECT",
    "DOWNSTREAM_PEER_URI_SAN",
    "DOWNSTREAM_REMOTE_ADDRESS",
    "DOWNSTREAM_REMOTE_PORT",
    "DOWNSTREAM_TLS_CIPHER",
    "DOWNSTREAM_TLS_GROUP",
    "DOWNSTREAM_TLS_SESSION_ID",
    "DOWNSTREAM_TLS_VERSION",
    "DOWNSTREAM_TRANSPORT_FAILURE_REASON",
    "DOWNSTREAM_WIRE_BYTES_RECEIVED",
    "DOWNSTREAM_WIRE_BYTES_SENT",
    "DURATION",
    "FILTER_CHAIN_NAME",
    "GRPC_STATUS_NUMBER",
    "HOSTNAME",
    "LISTENER_NAME",
    "LOCAL_REPLY_BODY",
    "PACKETS_RETRANSMITTED",
    "PROTOCOL",
    "REQUEST_DURATION",
    "REQUEST_HEADERS_BYTES",
    "REQUEST_TX_DURATION",
    "RESPONSE_CODE",
    "RESPONSE_DURATION",
    "RESPONSE_FLAGS",
    "RESPONSE_FLAGS_LONG",
    "RESPONSE_HEADERS_BYTES",
    "RESPONSE_TRAILERS_BYTES",
    "RESPONSE_TX_DURATION",
    "ROUNDTRIP_DURATION",
    "ROUTE_NAME",
    "ROUTE_RESOLUTION_COUNT",
    "ROUTE_RESOLUTION_TIME_US",
    "SPAN_ID",
    "STREAM_ID",
    "TLS_JA3_FINGERPRINT",
    "TLS_JA4_FINGERPRINT",
    "TRACE_ID",
    "UNIQUE_ID",
    "UPSTREAM_CLUSTER",
    "UPSTREAM_CLUSTER_RAW",
    "UPSTREAM_CONNECTION_ID",
    "UPSTREAM_CONNECTION_IDS_ATTEMPTED",
    "UPSTREAM_CONNECTION_POOL_READY_DURATION",
    "UPSTREAM_DECOMPRESSED_HEADER_BYTES_RECEIVED",
    "UPSTREAM_DECOMPRESSED_HEADER_BYTES_SENT",
    "UPSTREAM_DETECTED_CLOSE_TYPE",
    "UPSTREAM_HEADER_BYTES_RECEIVED",
    "UPSTREAM_HEADER_BYTES_SENT",
    "UPSTREAM_HOST",
    "UPSTREAM_HOSTS_ATTEMPTED",
    "UPSTREAM_HOSTS_ATTEMPTED_WITHOUT_PORT",
    "UPSTREAM_HOST_NAME",
    "UPSTREAM_HOST_NAMES_ATTEMPTED",
    "UPSTREAM_HOST_NAMES_ATTEMPTED_WITHOUT_PORT",
    "UPSTREAM_HOST_NAME_WITHOUT_PORT",
    "UPSTREAM_LOCAL_ADDRESS",
    "UPSTREAM_LOCAL_CLOSE_REASON",
    "UPSTREAM_LOCAL_DNS_SAN",
    "UPSTREAM_LOCAL_IP_SAN",
    "UPSTREAM_LOCAL_PORT",
    "UPSTREAM_LOCAL_URI_SAN",
    "UPSTREAM_PEER_CERT",
    "UPSTREAM_PEER_DNS_SAN",
    "UPSTREAM_PEER_IP_SAN",
    "UPSTREAM_PEER_ISSUER",
    "UPSTREAM_PEER_SUBJECT",
    "UPSTREAM_PEER_URI_SAN",
    "UPSTREAM_PROTOCOL",
    "UPSTREAM_REMOTE_ADDRESS",
    "UPSTREAM_REMOTE_ADDRESS_ENDPOINT_ID",
    "UPSTREAM_REMOTE_PORT",
    "UPSTREAM_REQUEST_ATTEMPT_COUNT",
    "UPSTREAM_SERVER_NAME",
    "UPSTREAM_TLS_CIPHER",
    "UPSTREAM_TLS_GROUP",
    "UPSTREAM_TLS_SESSION_ID",
    "UPSTREAM_TLS_VERSION",
    "UPSTREAM_TRANSPORT_FAILURE_REASON",
    "UPSTREAM_WIRE_BYTES_RECEIVED",
    "UPSTREAM_WIRE_BYTES_SENT",
    "VIRTUAL_CLUSTER_NAME",
];

/// Operators with an optional parameter of any form.
const OPTIONAL: &[&str] = &[
    "DOWNSTREAM_DIRECT_LOCAL_ADDRESS_WITHOUT_PORT",
    "DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT",
    "DOWNSTREAM_LOCAL_ADDRESS_WITHOUT_PORT",
    "DOWNSTREAM_PEER_CERT_V_END",
    "DOWNSTREAM_PEER_CERT_V_START",
    "DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT",
    "EMIT_TIME",
    "EMIT_TIME_LOCAL",
    "RESPONSE_CODE_DETAILS",
    "START_TIME",
    "START_TIME_LOCAL",
    "UPSTREAM_LOCAL_ADDRESS_WITHOUT_PORT",
    "UPSTREAM_PEER_CERT_V_END",
    "UPSTREAM_PEER_CERT_V_START",
    "UPSTREAM_REMOTE_ADDRESS_WITHOUT_PORT",
];

/// Operators that read more than the call at hand: variables of the process, or whatever their parameter says.
const BEYOND_CALL: &[&str] = &["CEL", "COALESCE", "ENVIRONMENT"];

/// Whether an operator with a parameter reads only the call. Nobody knows it of an operator that is not listed here; Envoy
/// has one that reads files.
pub(super) fn reads_only_call(operator: &str) -> bool {
    !BEYOND_CALL.contains(&operator) && Usage::for_operator(operator).is_some()
}

/// Operators whose value Envoy has checked as a header, or has made itself.
const ONE_LINE: &[&str] = &[
    "BYTES_RECEIVED",
    "BYTES_SENT",
    "EMIT_TIME",
    "EMIT_TIME_LOCAL",
    "GRPC_STATUS",
    "GRPC_STATUS_NUMBER",
    "PATH",
    "PROTOCOL",
    "REQ",
    "REQUEST_HEADER",
    "RESP",
    "RESPONSE_CODE",
    "RESPONSE_FLAGS",
    "RESPONSE_FLAGS_LONG",
    "RESPONSE_HEADER",
    "START_TIME",
    "START_TIME_LOCAL",
    "UPSTREAM_HOST",
    "UPSTREAM_PROTOCOL",
    "UPSTREAM_REQUEST_ATTEMPT_COUNT",
];
/// The same by the ends of their names: numbers and addresses.
const ONE_LINE_ENDS: &[&str] =
    &["DURATION", "_ADDRESS", "_BYTES", "_PORT", "CONNECTION_ID", "STREAM_ID", "SPAN_ID", "TRACE_ID", "UNIQUE_ID"];

/// Whether the value of an operator is known to have no line break.
pub(super) fn makes_one_line(operator: &str) -> bool {
    ONE_LINE.contains(&operator) || ONE_LINE_ENDS.iter().any(|end| operator.ends_with(end))
}

/// The arguments that an operator accepts.
struct Usage {
    takes_length: bool,
    /// Whether it takes this parameter; `None` when it has none.
    takes: fn(&str) -> bool,
    /// The message for other arguments.
    expected: &'static str,
}

const FORM: &str = "its parameter has another form";
const MISSING: &str = "it needs a parameter";

impl Usage {
    const fn new(takes_length: bool, takes: fn(&str) -> bool, expected: &'static str) -> Self {
        Self { takes_length, takes, expected }
    }

    fn for_operator(operator: &str) -> Option<Self> {
        let is_given: fn(&str) -> bool = |parameter| !parameter.is_empty();
        Some(match operator {
            "REQ" | "REQUEST_HEADER" | "RESP" | "RESPONSE_HEADER" | "RESPONSE_TRAILER" | "TRAILER"
            | "STREAM_INFO_REQ" => {
                Self::new(true, is_header, "its parameter is one header name, or two with '?' between them")
            }
            "DYNAMIC_METADATA" | "ENVIRONMENT" | "QUERY_PARAM" | "CEL" => Self::new(true, is_given, MISSING),
            "CLUSTER_METADATA" | "UPSTREAM_METADATA" | "COALESCE" => Self::new(false, is_given, MISSING),
            "FILTER_STATE" | "UPSTREAM_FILTER_STATE" => Self::new(true, is_filter_state, FORM),
            "METADATA" => Self::new(true, is_metadata, FORM),
            "PATH" => Self::new(true, is_path, FORM),
            "QUERY_PARAMS" => Self::new(true, |parameter| matches!(parameter, "" | "ORIG" | "DECODED"), FORM),
            "GRPC_STATUS" => Self::new(false, |p| matches!(p, "" | "NUMBER" | "CAMEL_STRING" | "SNAKE_STRING"), FORM),
            "REQUESTED_SERVER_NAME" => Self::new(false, is_server_name, FORM),
            "COMMON_DURATION" => Self::new(false, is_duration, FORM),
            _ if OPTIONAL.contains(&operator) => {
                Self::new(false, is_one_line, "its parameter must not make a new line (%n)")
            }
            _ if PLAIN.contains(&operator) => Self::new(false, str::is_empty, "it takes no parameter"),
            _ => return None,
        })
    }
}

/// Checks the use of one operator; an empty parameter counts as none.
pub(super) fn check(operator: &str, parameter: &str, has_length: bool) -> Result<(), FormatError> {
    let Some(usage) = Usage::for_operator(operator) else { return Err(FormatError::Unknown(operator.to_owned())) };
    let why = if !(usage.takes)(parameter) {
        if parameter.is_empty() { MISSING } else { usage.expected }
    } else if has_length && !usage.takes_length {
        "it takes no length"
    } else {
        return Ok(());
    };
    Err(FormatError::Parameter { operator: operator.to_owned(), why })
}

/// In a time format, `%n` is a new line, also with flags and a width.
fn is_one_line(parameter: &str) -> bool {
    let is_modifier = |c: char| c.is_ascii_digit() || "-_^#EO".contains(c);
    !parameter.split('%').skip(1).any(|rest| rest.trim_start_matches(is_modifier).starts_with('n'))
}

fn is_header(parameter: &str) -> bool {
    let is_name = |name: &str| {
        let name = name.strip_prefix(':').filter(|rest| !rest.is_empty()).unwrap_or(name);
        name.bytes().all(|b| b.is_ascii_graphic() && !br#""(),/:;<=>@[\]{}"#.contains(&b))
    };
    !parameter.is_empty() && parameter.split('?').count() <= 2 && parameter.split('?').all(is_name)
}

/// `key`, `key:PLAIN` or `key:FIELD:name`.
fn is_filter_state(parameter: &str) -> bool {
    let parts: Vec<_> = parameter.split(':').collect();
    match parts.as_slice() {
        [key] | [key, "" | "PLAIN" | "TYPED"] => !key.is_empty(),
        [key, "FIELD", field] => !key.is_empty() && !field.is_empty(),
        _ => false,
    }
}

fn is_metadata(parameter: &str) -> bool {
    let holder = parameter.split(':').next().unwrap_or_default();
    let holders = ["DYNAMIC", "CLUSTER", "ROUTE", "UPSTREAM_HOST", "LISTENER", "LISTENER_FILTER_CHAIN", "VIRTUAL_HOST"];
    holders.contains(&holder)
}

/// With or without its query, and the original one or that which was rewritten.
fn is_path(parameter: &str) -> bool {
    let mut parts = parameter.split(':');
    matches!(parts.next(), None | Some("" | "WQ" | "NQ"))
        && matches!(parts.next(), None | Some("" | "ORIG" | "PATH" | "ORIG_OR_PATH"))
}

fn is_server_name(parameter: &str) -> bool {
    let mut parts = parameter.split(':');
    matches!(parts.next(), None | Some("" | "SNI_ONLY" | "SNI_FIRST" | "HOST_FIRST"))
        && matches!(parts.next(), None | Some("" | "ORIG" | "HOST" | "ORIG_OR_HOST"))
}

/// Two points in time and a unit.
fn is_duration(parameter: &str) -> bool {
    let parts: Vec<_> = parameter.split(':').collect();
    matches!(parts.as_slice(), [_, _] | [_, _, "ms" | "us" | "ns"])
}
