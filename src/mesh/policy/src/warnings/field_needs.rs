//! The fields of each policy that have an effect only under a condition. The test `every_field` of `xds` fails if one is missing.

use model::Kind;
use model::kinds::protocol::Protocol;
use model::registry::{
    MESH_ACCESS_LOG, MESH_CIRCUIT_BREAKER, MESH_FAULT_INJECTION, MESH_HEALTH_CHECK, MESH_HTTP_ROUTE,
    MESH_LOAD_BALANCING_STRATEGY, MESH_METRIC, MESH_RATE_LIMIT, MESH_RETRY, MESH_TIMEOUT, MESH_TRACE,
};
use serde_json::Value;

/// The condition under which a field has an effect.
pub(super) enum Need {
    Ports(Ports),
    /// The field is in `rules`.
    Incoming,
    /// The item with the field does not name a MeshHTTPRoute.
    Service,
    /// The `type` beside it has its name.
    Type,
    /// The field with this name beside it has this value.
    Beside(&'static str, &'static str),
    /// There is no field with this name beside it.
    Without(&'static str),
    /// The policy has a suitable value at a JSON pointer. An item for a MeshHTTPRoute takes it from that of the service.
    Setting {
        pointer: &'static str,
        is_met: fn(&Value) -> bool,
        name: &'static str,
    },
}

/// The ports at which a field has an effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ports {
    WithRequests,
    Http,
    Grpc,
    GrpcOrHttp2,
    Tcp,
    /// TCP ports, and those whose own health check is disabled.
    CheckedByTcp,
}

impl Ports {
    pub(super) fn includes(self, protocol: Protocol) -> bool {
        match self {
            Self::WithRequests => protocol.is_http(),
            Self::Http => matches!(protocol, Protocol::Http | Protocol::Http2),
            Self::Grpc => protocol == Protocol::Grpc,
            Self::GrpcOrHttp2 => matches!(protocol, Protocol::Grpc | Protocol::Http2),
            Self::Tcp | Self::CheckedByTcp => !protocol.is_http(),
        }
    }

    /// Whether other ports can use the field too, because of this conf.
    pub(super) fn is_waived(self, conf: &Value) -> bool {
        self == Self::CheckedByTcp && ["http", "grpc"].iter().any(|name| conf[name]["disabled"] == true)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::WithRequests => "http, http2 or grpc",
            Self::Http => "http or http2",
            Self::Grpc => "grpc",
            Self::GrpcOrHttp2 => "grpc or http2",
            Self::Tcp | Self::CheckedByTcp => "tcp",
        }
    }

    /// `None` if the remedy is another protocol for the port.
    pub(super) fn find_remedy(self) -> Option<&'static str> {
        match self {
            Self::Tcp => Some("use the section http or grpc instead"),
            Self::CheckedByTcp => Some("to check them by TCP, also set `disabled: true` in the section http or grpc"),
            Self::WithRequests | Self::Http | Self::Grpc | Self::GrpcOrHttp2 => None,
        }
    }
}

const REQUESTS: Need = Need::Ports(Ports::WithRequests);

/// Each pattern is a path in the `default` of an item. A step `*` stands for the items of a list, and `|` separates names.
static NEEDS: &[(Kind, &[(&str, Need)])] = &[
    (
        MESH_ACCESS_LOG,
        &[
            ("backends.*.file|tcp|openTelemetry", Need::Type),
            ("backends.*.file|tcp.format.json", Need::Without("plain")),
        ],
    ),
    (
        MESH_CIRCUIT_BREAKER,
        &[
            ("connectionLimits.maxRequests", REQUESTS),
            ("outlierDetection.detectors.gatewayFailures", REQUESTS),
            ("outlierDetection.slowResponseThreshold", REQUESTS),
            (
                "outlierDetection.detectors.localOriginFailures",
                Need::Setting {
                    pointer: "/outlierDetection/splitExternalAndLocalErrors",
                    is_met: |value| *value == true,
                    name: "splitExternalAndLocalErrors",
                },
            ),
        ],
    ),
    (MESH_FAULT_INJECTION, &[("http", Need::Incoming), ("http", REQUESTS)]),
    (
        MESH_HEALTH_CHECK,
        &[
            ("http", Need::Ports(Ports::Http)),
            ("grpc", Need::Ports(Ports::Grpc)),
            ("tcp", Need::Ports(Ports::CheckedByTcp)),
        ],
    ),
    (
        MESH_HTTP_ROUTE,
        &[
            ("rules", REQUESTS),
            (
                "rules.*.default.filters.*.requestHeaderModifier|responseHeaderModifier|requestRedirect|urlRewrite|requestMirror",
                Need::Type,
            ),
            (
                "rules.*.default.filters.*.requestRedirect|urlRewrite.path.replaceFullPath|replacePrefixMatch|replaceRegexMatch",
                Need::Type,
            ),
        ],
    ),
    (
        MESH_LOAD_BALANCING_STRATEGY,
        &[
            ("hashPolicies.*.header|cookie|queryParameter|filterState|terminal", REQUESTS),
            ("hashPolicies.*.header|cookie|connection|queryParameter|filterState", Need::Type),
            (
                "hashPolicies",
                Need::Setting {
                    pointer: "/loadBalancer/type",
                    is_met: |value| *value == "RingHash" || *value == "Maglev",
                    name: "a loadBalancer of the type RingHash or Maglev",
                },
            ),
            ("loadBalancer.leastRequest|ringHash|maglev", Need::Type),
            ("loadBalancer|localityAwareness|warmUp", Need::Service),
        ],
    ),
    (MESH_METRIC, &[("backends.*.prometheus|openTelemetry", Need::Type)]),
    (MESH_RATE_LIMIT, &[("local", Need::Incoming), ("local.http", REQUESTS)]),
    (
        MESH_RETRY,
        &[
            ("http", Need::Ports(Ports::Http)),
            ("grpc", Need::Ports(Ports::GrpcOrHttp2)),
            ("tcp", Need::Ports(Ports::Tcp)),
            ("tcp", Need::Service),
            ("http.hostSelection.*.tags", Need::Beside("predicate", "OmitHostsWithTags")),
            ("http.hostSelection.*.updateFrequency", Need::Beside("predicate", "OmitPreviousPriorities")),
        ],
    ),
    (
        MESH_TIMEOUT,
        &[
            ("http", REQUESTS),
            ("connectionTimeout|idleTimeout", Need::Service),
            ("http.maxStreamDuration|maxConnectionDuration|requestHeadersTimeout", Need::Service),
        ],
    ),
    (MESH_TRACE, &[("backends.*.zipkin|datadog|openTelemetry", Need::Type)]),
];

pub(super) fn list_needs(kind: Kind) -> &'static [(&'static str, Need)] {
    NEEDS.iter().find(|(own, _)| *own == kind).map_or(&[], |(_, needs)| needs)
}
