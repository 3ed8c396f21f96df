//! The format of log lines. Envoy's operators are kept, and Kuma's are replaced by their values.

use std::net::IpAddr;

use model::envoy::format::{literal, substitute};

use crate::policies::ProxyTraits;

const TCP: &str = "[%START_TIME%] %RESPONSE_FLAGS% %KUMA_MESH% %KUMA_SOURCE_ADDRESS_WITHOUT_PORT%(%KUMA_SOURCE_SERVICE%)->%UPSTREAM_HOST%(%KUMA_DESTINATION_SERVICE%) took %DURATION%ms, sent %BYTES_SENT% bytes, received: %BYTES_RECEIVED% bytes";
const HTTP: &str = "[%START_TIME%] %KUMA_MESH% \"%REQ(:METHOD)% %REQ(X-ENVOY-ORIGINAL-PATH?:PATH)% %PROTOCOL%\" %RESPONSE_CODE% %RESPONSE_FLAGS% %BYTES_RECEIVED% %BYTES_SENT% %DURATION% %RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)% \"%REQ(X-FORWARDED-FOR)%\" \"%REQ(USER-AGENT)%\" \"%REQ(X-B3-TRACEID?X-DATADOG-TRACEID)%\" \"%REQ(X-REQUEST-ID)%\" \"%REQ(:AUTHORITY)%\" \"%KUMA_SOURCE_SERVICE%\" \"%KUMA_DESTINATION_SERVICE%\" \"%KUMA_SOURCE_ADDRESS_WITHOUT_PORT%\" \"%UPSTREAM_HOST%\"";
/// The path before a route has rewritten it. Inbounds rewrite nothing, so there the header would be the caller's own.
const ORIGINAL_PATH: &str = "%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)%";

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
}

impl Operators {
    pub(super) fn new(
        proxy: &ProxyTraits<'_>,
        direction: Direction,
        source: &str,
        destination: &str,
        is_http: bool,
    ) -> Self {
        let address = match proxy.address.parse() {
            Ok(IpAddr::V6(ip)) => format!("[{ip}]:0"),
            Ok(IpAddr::V4(_)) | Err(_) => format!("{}:0", proxy.address),
        };
        let logs_original_path = direction != Direction::Inbound;
        let direction = match direction {
            Direction::Inbound => "INBOUND",
            Direction::Outbound => "OUTBOUND",
            Direction::Unspecified => "UNSPECIFIED",
        };
        let zone = proxy.labels.get(model::labels::ZONE).cloned().unwrap_or_default();
        let values = [
            ("%KUMA_SOURCE_ADDRESS%", address),
            ("%KUMA_SOURCE_ADDRESS_WITHOUT_PORT%", proxy.address.to_owned()),
            ("%KUMA_SOURCE_SERVICE%", source.to_owned()),
            ("%KUMA_DESTINATION_SERVICE%", destination.to_owned()),
            ("%KUMA_MESH%", proxy.mesh.to_owned()),
            ("%KUMA_TRAFFIC_DIRECTION%", direction.to_owned()),
            ("%KUMA_ZONE%", zone),
            ("%KUMA_WORKLOAD%", proxy.workload_kri()),
        ];
        Self { values, is_http, logs_original_path }
    }

    /// Replaces Kuma's operators in a text. One that Envoy would refuse is logged as it is: an OpenTelemetry logger that
    /// is refused can crash Envoy.
    pub(super) fn replace(&self, text: &str) -> String {
        substitute(text, |operator| self.find(operator)).unwrap_or_else(|_| literal(text))
    }

    /// The default format.
    pub(super) fn default_line(&self) -> String {
        let line = self.replace(if self.is_http { HTTP } else { TCP });
        if self.logs_original_path { line } else { line.replace(ORIGINAL_PATH, "%REQ(:PATH)%") }
    }

    pub(super) fn value(&self, operator: &str) -> &str {
        self.find(operator).unwrap_or_default()
    }

    fn find(&self, operator: &str) -> Option<&str> {
        self.values.iter().find(|(name, _)| *name == operator).map(|(_, value)| value.as_str())
    }
}
