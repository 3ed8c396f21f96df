//! The format of log lines. Envoy's operators are kept, and Kuma's are replaced by their values.

use std::borrow::Cow;

use model::envoy::format::{literal, substitute};

use crate::policies::ProxyTraits;
use crate::proxy_config::ProxyVariable;

const TCP: &str = "[%START_TIME%] %RESPONSE_FLAGS% %KUMA_MESH% %KUMA_SOURCE_ADDRESS_WITHOUT_PORT%(%KUMA_SOURCE_SERVICE%)->%UPSTREAM_HOST%(%KUMA_DESTINATION_SERVICE%) took %DURATION%ms, sent %BYTES_SENT% bytes, received: %BYTES_RECEIVED% bytes";
const HTTP: &str = "[%START_TIME%] %KUMA_MESH% \"%REQ(:METHOD)% %PATH(NQ:ORIG_OR_PATH)% %PROTOCOL%\" %RESPONSE_CODE% %RESPONSE_FLAGS% %BYTES_RECEIVED% %BYTES_SENT% %DURATION% %RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)% \"%REQ(X-FORWARDED-FOR)%\" \"%REQ(USER-AGENT)%\" \"%REQ(X-B3-TRACEID?X-DATADOG-TRACEID)%\" \"%REQ(X-REQUEST-ID)%\" \"%REQ(:AUTHORITY)%\" \"%KUMA_SOURCE_SERVICE%\" \"%KUMA_DESTINATION_SERVICE%\" \"%KUMA_SOURCE_ADDRESS_WITHOUT_PORT%\" \"%UPSTREAM_HOST%\"";
/// The path before a route has rewritten it. Inbounds rewrite nothing, so there the header would be the caller's own.
/// `NQ` leaves out the query, which often has a credential.
const ORIGINAL_PATH: &str = "%PATH(NQ:ORIG_OR_PATH)%";

/// What an inbound knows of its caller, for Kuma's operators.
const CALLER_OPERATORS: [(&str, &str); 3] = [
    ("%KUMA_SOURCE_SERVICE%", "%DOWNSTREAM_PEER_URI_SAN%"),
    ("%KUMA_SOURCE_ADDRESS%", "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS%"),
    ("%KUMA_SOURCE_ADDRESS_WITHOUT_PORT%", "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%"),
];

/// Name of a workload without a label.
pub(super) const UNKNOWN: &str = "unknown";

/// Direction of traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Inbound,
    Outbound,
    /// For zone proxies.
    Unspecified,
}

/// The values of Kuma's operators for one listener.
#[derive(Clone, Debug)]
pub(super) struct Operators {
    values: [(&'static str, String); 8],
    is_http: bool,
    logs_original_path: bool,
    names_caller: bool,
}

impl Operators {
    pub(super) fn new(
        proxy: &ProxyTraits<'_>,
        direction: Direction,
        source: &str,
        destination: &str,
        is_http: bool,
    ) -> Self {
        let logs_original_path = direction != Direction::Inbound;
        let names_caller = direction == Direction::Inbound && proxy.has_named_telemetry;
        let direction = match direction {
            Direction::Inbound => "INBOUND",
            Direction::Outbound => "OUTBOUND",
            Direction::Unspecified => "UNSPECIFIED",
        };
        let own = |variable| proxy.value(variable).to_owned();
        let values = [
            ("%KUMA_SOURCE_ADDRESS%", own(ProxyVariable::SocketAddress)),
            ("%KUMA_SOURCE_ADDRESS_WITHOUT_PORT%", own(ProxyVariable::Address)),
            ("%KUMA_SOURCE_SERVICE%", source.to_owned()),
            ("%KUMA_DESTINATION_SERVICE%", destination.to_owned()),
            ("%KUMA_MESH%", proxy.mesh.to_owned()),
            ("%KUMA_TRAFFIC_DIRECTION%", direction.to_owned()),
            ("%KUMA_ZONE%", own(ProxyVariable::Zone)),
            ("%KUMA_WORKLOAD%", own(ProxyVariable::WorkloadKri)),
        ];
        Self { values, is_http, logs_original_path, names_caller }
    }

    /// Replaces Kuma's operators in a text. One that Envoy would refuse is logged as it is: an OpenTelemetry logger that
    /// is refused can crash Envoy.
    pub(super) fn replace(&self, text: &str) -> String {
        substitute(&self.name_caller(text), |operator| self.find(operator)).unwrap_or_else(|_| literal(text))
    }

    /// The default format.
    pub(super) fn default_line(&self) -> String {
        // These formats are known to be valid, and checking them would take most of the time for a listener.
        let format = self.name_caller(if self.is_http { HTTP } else { TCP });
        let mut rest = &*format;
        let mut line = String::new();
        while let Some(at) = rest.find("%KUMA_")
            && let Some((name, value)) = self.values.iter().find(|(name, _)| rest[at..].starts_with(name))
        {
            line.extend([&rest[..at], &literal(value)]);
            rest = &rest[at + name.len()..];
        }
        line.push_str(rest);
        if self.logs_original_path { line } else { line.replace(ORIGINAL_PATH, "%PATH(NQ:PATH)%") }
    }

    fn name_caller<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let replaced = CALLER_OPERATORS.iter().filter(|_| self.names_caller);
        replaced.fold(text.into(), |text, (own, of_envoy)| text.replace(own, of_envoy).into())
    }

    pub(super) fn value(&self, operator: &str) -> &str {
        self.find(operator).unwrap_or_default()
    }

    fn find(&self, operator: &str) -> Option<&str> {
        self.values.iter().find(|(name, _)| *name == operator).map(|(_, value)| value.as_str())
    }
}
