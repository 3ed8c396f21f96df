//! The flags and environment variables of Kuma 2.x, with their successors.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use model::input::Successors;

/// Flags, and variables without `KUMA_`.
#[rustfmt::skip]
pub(super) const REMOVED: Successors = Successors(&[
    ("--config-dir", "use --work-dir"),
    ("DATAPLANE_RUNTIME_CONFIG_DIR DATAPLANE_RUNTIME_SOCKET_DIR", "use KUMA_DATAPLANE_RUNTIME_WORK_DIR"),
    ("--admin-port DATAPLANE_ADMIN_PORT", "use networking.admin.port of the Dataplane"),
    ("--dns-coredns-port --dns-envoy-port DNS_ENVOY_DNS_PORT", "use --dns-proxy-port or KUMA_DNS_PROXY_PORT"),
    ("--dns-coredns-* --dns-server-config-dir --dns-prometheus-port --dns-enable-logging DNS_CONFIG_DIR", "kuma-dp has its own DNS server instead of CoreDNS"),
    ("*XDS_TRANSPORT_PROTOCOL_VARIANT", "delta xDS is always used"),
    ("*UNIFIED_RESOURCE_NAMING_ENABLED *STRICT_INBOUND_PORTS_ENABLED *REUSE_PORT_ENABLED *OTEL_PIPE_ENABLED", "this is always on"),
]);

/// Adds the successor to the error about a removed flag.
pub(crate) fn with_successor(mut error: clap::Error) -> clap::Error {
    if error.kind() == ErrorKind::UnknownArgument
        && let Some(advice) = error.get(ContextKind::InvalidArg).and_then(|flag| REMOVED.find(&flag.to_string()))
    {
        error.remove(ContextKind::SuggestedArg);
        let tip = format!("removed in Kuma 3.0: {advice}");
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::settings::flags::Cli;

    #[test]
    fn a_removed_flag_names_its_successor() {
        let error = Cli::try_parse_from(["kuma-dp", "run", "--config-dir=/a"]).unwrap_err();
        assert!(with_successor(error).to_string().contains("use --work-dir"));
    }
}
