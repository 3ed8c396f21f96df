//! Makes Envoy use all addresses of the control plane, and notice a silent replica.
//!
//! A bootstrap names only the host that it was requested from. It is changed here, so this also works with Kuma's control plane.

use std::net::IpAddr;

use anyhow::Result;
use failover::AddressList;
use serde_json::{Value, json};

use super::client::addresses;
use crate::credentials::{ADS_SERVICE, HDS_SERVICE, HTTP_OPTIONS, ads_cluster};
use crate::settings::ControlPlane;

/// The interval of HTTP/2 pings, and their timeout, in seconds. After both, Envoy connects to the next address.
const PING_S: u32 = 8;

const FIRST_HOST: &str = "/loadAssignment/endpoints/0/lbEndpoints/0/endpoint/address/socketAddress/address";

/// Changes the connection of ADS and HDS. Returns whether it has replaced the host of the bootstrap.
///
/// # Errors
/// If an address is invalid.
pub(crate) fn add_failover(
    bootstrap: &mut Value,
    control_plane: &ControlPlane,
    is_envoy_outdated: bool,
) -> Result<bool> {
    for service in [ADS_SERVICE, HDS_SERVICE] {
        if let Some(arguments) = bootstrap.pointer_mut(&format!("{service}/googleGrpc/channelArgs/args")) {
            for name in ["grpc.keepalive_timeout_ms", "grpc.http2.ping_timeout_ms"] {
                arguments[name] = json!({"intValue": PING_S * 1000});
            }
        }
    }
    let Some(cluster) = ads_cluster(bootstrap) else { return Ok(false) };
    if let Some(options) = cluster.pointer_mut(HTTP_OPTIONS) {
        let ping = json!({"interval": format!("{PING_S}s"), "timeout": format!("{PING_S}s")});
        options["explicitHttpConfig"]["http2ProtocolOptions"]["connectionKeepalive"] = ping;
    }
    // By default, Envoy ignores the IPv4 addresses of a name that has IPv6 addresses.
    if cluster["dnsLookupFamily"].is_null() {
        cluster["dnsLookupFamily"] = json!("ALL");
    }
    let addresses = addresses(control_plane)?;
    // Another host is the choice of the operator (`bootstrapServer.params.xdsHost`).
    let named = cluster.pointer(FIRST_HOST).and_then(Value::as_str);
    let initial: AddressList = control_plane.url.parse()?;
    let is_only_host = addresses.hosts().len() == 1 && control_plane.learned_url.is_none();
    if is_only_host || !addresses.hosts().chain(initial.hosts()).any(|(host, _)| Some(host) == named) {
        return Ok(false);
    }
    cluster["loadAssignment"]["endpoints"][0]["lbEndpoints"] = addresses.hosts().map(endpoint).collect();
    if addresses.hosts().any(|(host, _)| host.parse::<IpAddr>().is_err()) {
        cluster["type"] = json!("STRICT_DNS");
        cluster["dnsLookupFamily"] = json!("ALL");
        if let Some(tls) = cluster.pointer_mut("/transportSocket/typedConfig").filter(|_| !is_envoy_outdated) {
            tls["autoHostSni"] = json!(true);
        }
    }
    let names = bootstrap.pointer_mut("/staticResources/secrets/0/validationContext/matchTypedSubjectAltNames");
    if let Some(names) = names {
        *names = server_names(&addresses);
    }
    Ok(true)
}

/// An `LbEndpoint` of Envoy.
pub(super) fn endpoint((host, port): (&str, u16)) -> Value {
    json!({"endpoint": {"address": {"socketAddress": {"address": host, "portValue": port}}}})
}

/// The matchers for the names of which the certificate of a replica must have one.
pub(crate) fn server_names(addresses: &AddressList) -> Value {
    let exact = |host| ["DNS", "IP_ADDRESS"].map(|kind| json!({"sanType": kind, "matcher": {"exact": host}}));
    addresses.hosts().flat_map(|(host, _)| exact(host)).collect()
}
