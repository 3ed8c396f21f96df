//! Short names for the packages of Envoy's API, and small conversions.

use std::time::Duration;

use prost::{Message, Name};

pub use envoy_types::pb::envoy::config::accesslog::v3 as accesslog;
pub use envoy_types::pb::envoy::config::cluster::v3 as cluster;
pub use envoy_types::pb::envoy::config::core::v3 as core;
pub use envoy_types::pb::envoy::config::endpoint::v3 as endpoint;
pub use envoy_types::pb::envoy::config::listener::v3 as listener;
pub use envoy_types::pb::envoy::config::route::v3 as route;
pub use envoy_types::pb::envoy::extensions::filters::http;
pub use envoy_types::pb::envoy::extensions::filters::network;
pub use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3 as hcm;
pub use envoy_types::pb::envoy::extensions::filters::network::tcp_proxy::v3 as tcp_proxy;
pub use envoy_types::pb::envoy::extensions::transport_sockets::tls::v3 as tls;
pub use envoy_types::pb::envoy::extensions::upstreams::http::v3 as upstream_http;
pub use envoy_types::pb::envoy::r#type::matcher::v3 as matcher;
pub use envoy_types::pb::envoy::r#type::v3 as types;
pub use envoy_types::pb::google::protobuf::{Any, BoolValue, Struct, UInt32Value, Value, value};

/// Packs a message into an `Any`, with its full type URL.
pub fn pack<T: Message + Name>(message: &T) -> Any {
    Any { type_url: T::type_url(), value: message.encode_to_vec() }
}

/// Unpacks an `Any`; `None` when it is malformed or has another type.
pub fn unpack<T: Message + Name + Default>(any: &Any) -> Option<T> {
    if is_packed::<T>(any) { T::decode(any.value.as_slice()).ok() } else { None }
}

/// Whether an `Any` has this type.
pub fn is_packed<T: Name>(any: &Any) -> bool {
    any.type_url == T::type_url()
}

/// A protobuf duration. Envoy rejects durations above the range of 64-bit nanoseconds; they become 285 years.
pub fn duration(duration: Duration) -> envoy_types::pb::google::protobuf::Duration {
    const SECONDS_MAX: i64 = 9_000_000_000;
    envoy_types::pb::google::protobuf::Duration {
        seconds: i64::try_from(duration.as_secs()).map_or(SECONDS_MAX, |seconds| seconds.min(SECONDS_MAX)),
        nanos: i32::try_from(duration.subsec_nanos()).unwrap_or(0),
    }
}

/// A protobuf duration of whole seconds.
pub fn seconds(seconds: i64) -> envoy_types::pb::google::protobuf::Duration {
    envoy_types::pb::google::protobuf::Duration { seconds, nanos: 0 }
}

/// An IP address in the form in which all its spellings are equal; `None` for other texts.
pub(crate) fn canonical_ip(address: &str) -> Option<std::net::IpAddr> {
    address.parse::<std::net::IpAddr>().ok().map(|ip| ip.to_canonical())
}

/// A range of IP addresses.
pub(crate) fn cidr_range(range: &ipnet::IpNet) -> core::CidrRange {
    let prefix_len = Some(UInt32Value { value: range.prefix_len().into() });
    core::CidrRange { address_prefix: range.addr().to_string(), prefix_len }
}

/// The valid ones among some addresses and ranges.
pub(crate) fn parse_cidr_ranges(texts: &[String]) -> Vec<core::CidrRange> {
    texts.iter().filter_map(|text| model::kinds::address_range::parse(text)).map(|range| cidr_range(&range)).collect()
}

/// An address on a TCP port.
pub fn socket_address(address: &str, port: u16) -> core::Address {
    core::Address {
        address: Some(core::address::Address::SocketAddress(core::SocketAddress {
            address: address.to_owned(),
            port_specifier: Some(core::socket_address::PortSpecifier::PortValue(u32::from(port))),
            ..Default::default()
        })),
    }
}

/// A Unix domain socket.
pub fn pipe(path: &str) -> core::Address {
    core::Address {
        address: Some(core::address::Address::Pipe(core::Pipe { path: path.to_owned(), ..Default::default() })),
    }
}

/// A protobuf struct of string fields.
pub fn string_struct<'a>(fields: impl IntoIterator<Item = (&'a str, &'a str)>) -> Struct {
    let string = |text: &str| Value { kind: Some(value::Kind::StringValue(text.to_owned())) };
    Struct { fields: fields.into_iter().map(|(key, text)| (key.to_owned(), string(text))).collect() }
}

/// The same as [`ads_source`] without a timeout: a listener does not start before it has the resource.
pub(crate) fn required_ads_source() -> core::ConfigSource {
    core::ConfigSource { initial_fetch_timeout: Some(seconds(0)), ..ads_source() }
}

/// The config source "the stream on which this arrived", for endpoints and secrets.
pub fn ads_source() -> core::ConfigSource {
    core::ConfigSource {
        resource_api_version: core::ApiVersion::V3.into(),
        config_source_specifier: Some(core::config_source::ConfigSourceSpecifier::Ads(
            core::AggregatedConfigSource::default(),
        )),
        ..Default::default()
    }
}
