//! Maps Envoy's response flags and details to a cause.
//!
//! The flags are listed under `%RESPONSE_FLAGS%` in Envoy's "Substitution Formatter", the details in "Response Code Details".

use super::line::{CallLine, FIXED_RESPONSE_MARK};
use crate::cause::FailureCause::{self, *};
use crate::report::CallSide;
use crate::status::{ResponseStatus, StatusClass};

const GRPC_PERMISSION_DENIED: u64 = 7;
const TOKEN_REFUSED: &str = "jwt_authn_access_denied";
/// How the details start if a check of the proxy has refused the client.
const DENIALS: [&str; 3] = ["rbac_access_denied", TOKEN_REFUSED, "invalid_credential_for_basic_auth"];

/// How a call ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Success,
    /// The client left before the response was due.
    Cancelled,
    ClientError,
    Failure(FailureCause),
}

/// Whether the client has ended a request.
pub(super) fn has_client_left(line: &CallLine<'_>) -> bool {
    line.flags.split(',').any(|flag| matches!(flag, "DC" | "DR"))
        || line.details.starts_with("downstream_")
        || line.details.ends_with("remote_reset")
}

/// Envoy makes up a code for a stream that the client has cancelled, which does not count.
fn read_grpc_status(line: &CallLine<'_>) -> u64 {
    line.grpc_status.filter(|code| *code != 0 && !has_client_left(line)).unwrap_or_default()
}

/// The status of a response; `None` for a success.
pub(super) fn read_status(line: &CallLine<'_>) -> Option<ResponseStatus> {
    ResponseStatus::new(line.result.unwrap_or_default(), read_grpc_status(line))
}

pub(super) fn classify_request(line: &CallLine<'_>) -> Outcome {
    let status = line.result.unwrap_or_default();
    let grpc_status = read_grpc_status(line);
    let is_inbound = line.side == CallSide::Inbound;
    let is_error = status >= 400 || grpc_status != 0;
    let is_forbidden = status == 403 || grpc_status == GRPC_PERMISSION_DENIED;
    Outcome::Failure(match classify_flags(line.flags, line.details, line.side) {
        // Either side ends a WebSocket by closing the connection.
        _ if status == 101 => return Outcome::Success,
        // A longer timeout would not help.
        Some(Timeout) if !line.is_connected && !line.hosts.is_empty() => NoConnection,
        Some(cause) => cause,
        None if status == 0 && !line.is_connected && !line.hosts.is_empty() => NoConnection,
        None if status == 0 => NoResponse,
        // A request that an earlier filter refuses still has the mark that its caller may have forged.
        None if line.has_failed_open() && line.is_connected => AuthorizationSkipped,
        None if !is_error => return Outcome::Success,
        None if line.mark == FIXED_RESPONSE_MARK && status < 500 => return Outcome::ClientError,
        None if !is_inbound && !line.mark.is_empty() => classify_mark(line.mark, is_forbidden),
        None if DENIALS.iter().any(|start| line.details.starts_with(start)) => Denied,
        // A browser always asks without a password first.
        None if line.details == "no_credential_for_basic_auth" => return Outcome::ClientError,
        None if line.details == "direct_response" && line.side == CallSide::Passthrough => Blocked,
        None if line.details == "direct_response" => NoRoute,
        None if line.latency_ms.is_none() => ProxyError,
        None if read_status(line).is_some_and(|it| it.class() == StatusClass::ServerError) => ApplicationError,
        None => return Outcome::ClientError,
    })
}

/// Why a TCP connection failed; `None` if a side has closed it.
pub(super) fn classify_connection(line: &CallLine<'_>) -> Option<FailureCause> {
    let has = |text| line.details.contains(text);
    if has("rbac_") {
        Some(Denied)
    } else if line.is_connected {
        None
    } else if has("local_ratelimit") {
        Some(RateLimit)
    } else if line.flags.is_empty() && has("SSL_routines") {
        // A TCP port accepts only the identities that have a permission. Other clients are anonymous.
        Some(if has("SAN_match") { Denied } else { Tls })
    } else if line.side == CallSide::Outbound && has("ALERT_CERTIFICATE_UNKNOWN") {
        Some(Denied)
    } else {
        classify_flags(line.flags, line.details, line.side)
    }
}

/// See [`crate::PROXY_FAILURE_HEADER`].
fn classify_mark(mark: &str, is_forbidden: bool) -> FailureCause {
    match mark.split_once(' ').unwrap_or((mark, "")) {
        ("unsent", _) => ApplicationDown,
        ("reset", _) => ConnectionReset,
        // Envoy sets this flag only after it has sent the response.
        (_, "local_rate_limited") => RateLimit,
        (_, details) if details.starts_with(TOKEN_REFUSED) => Denied,
        (flags, details) => {
            classify_flags(flags, details, CallSide::Egress).unwrap_or(if is_forbidden { Denied } else { ProxyError })
        }
    }
}

/// `DC` and `DR` (the client left), `DI` (injected delay), `URX` (no more retries) and `RFCF` (from a cache) name no cause.
fn classify_flags(flags: &str, details: &str, side: CallSide) -> Option<FailureCause> {
    flags.split(',').find_map(|flag| {
        Some(match flag {
            "UF" | "UC" if details.contains("SSL_routines") => Tls,
            "UF" if side == CallSide::Inbound => ApplicationDown,
            "UF" | "DF" => NoConnection,
            "UPE" if details.contains("after_response_started") => ConnectionReset,
            "UC" | "UR" | "LR" => ConnectionReset,
            "UPE" | "DPE" => WrongProtocol,
            "NR" | "NC" | "UH" if side == CallSide::Passthrough => Blocked,
            "NR" | "NC" => NoRoute,
            "UH" | "LH" => NoInstance,
            // Envoy also sets it on a response that it could not retry.
            "UO" if details != "via_upstream" => CircuitBreaker,
            "RL" => RateLimit,
            "UT" | "SI" | "DT" | "UMSDR" => Timeout,
            "FI" => InjectedFault,
            "UAEX" if matches!(details, "ext_authz_error" | "ext_authz_invalid") => AuthorizationUnavailable,
            "UAEX" => Denied,
            "OM" | "DO" | "UDO" => ProxyOverloaded,
            "RLSE" | "IH" | "NFCF" => ProxyError,
            _ => return None,
        })
    })
}

/// The part of Envoy's details that tells a person more than the cause.
pub(super) fn describe(line: &CallLine<'_>) -> String {
    let details = line.mark.split_once(' ').map_or(line.details, |(_, details)| details);
    if details == "via_upstream" {
        let status = line.grpc_status.and_then(|code| ResponseStatus::new(0, code));
        return status.map(|name| format!("gRPC status {name}")).unwrap_or_default();
    }
    let markers = ["OPENSSL_internal:", "connect_error:_", "started{"];
    let reason = markers.iter().find_map(|marker| details.split_once(marker)).map_or(details, |(_, rest)| rest);
    let reason = reason.split(":TLS_error_end").next().unwrap_or_default().split(['{', '}', ' ', '_']);
    reason.filter(|word| !matches!(*word, "" | "-")).collect::<Vec<_>>().join(" ")
}
