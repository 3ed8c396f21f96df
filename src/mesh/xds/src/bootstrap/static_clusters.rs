//! The clusters that Envoy knows from the start: the control plane, and the access log of `kuma-dp`.

use model::address::is_ipv6;

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::params::BootstrapParams;
use super::request::BootstrapRequest;
use super::socket_path::socket_path;

const ADS_CLUSTER: &str = "system_ads";
const ACCESS_LOG_CLUSTER: &str = "system_access_log_sink";
const VALIDATION_SECRET: &str = "cp_validation_ctx";
const TOKEN_PLUGIN: &str = "envoy.grpc_credentials.file_based_metadata";
/// Time for TCP and TLS, which gRPC calls its minimum backoff. With its default, a proxy that connects to the Pod of a control
/// plane that has just ended gets no change for 20 seconds.
const GRPC_CONNECT_TIMEOUT_MS: u64 = 5000;
/// The longest pause between two attempts to connect; gRPC's default is two minutes. Envoy adds up to 30 s for the stream.
const GRPC_BACKOFF_MAX_MS: u64 = 5000;

/// Whether Envoy reads the token from its file. Then its Google gRPC client is used.
fn reads_token_file(request: &BootstrapRequest, params: &BootstrapParams) -> bool {
    params.reloadable_tokens && !request.dataplane_token_path.is_empty()
}

pub(super) fn grpc_service(request: &BootstrapRequest, params: &BootstrapParams) -> Value {
    if reads_token_file(request, params) {
        let number = |value: u64| json!({"intValue": value.to_string()});
        let host = if is_ipv6(&params.xds_host) { format!("[{}]", params.xds_host) } else { params.xds_host.clone() };
        return json!({"googleGrpc": {
            "targetUri": format!("{host}:{}", params.xds_port),
            "statPrefix": "ads",
            "credentialsFactoryName": TOKEN_PLUGIN,
            "callCredentials": [{"fromPlugin": {"name": TOKEN_PLUGIN, "typedConfig": {
                "@type": "type.googleapis.com/envoy.config.grpc_credential.v3.FileBasedMetadataConfig",
                "secretData": {"filename": request.dataplane_token_path},
            }}}],
            "channelCredentials": {"sslCredentials": {"rootCerts": {"inlineBytes": base64(params.ca_pem.as_bytes())}}},
            "channelArgs": {"args": {
                "grpc.keepalive_time_ms": number(10_000),
                "grpc.keepalive_timeout_ms": number(30_000),
                "grpc.min_reconnect_backoff_ms": number(params.xds_connect_timeout_ms.max(GRPC_CONNECT_TIMEOUT_MS)),
                "grpc.max_reconnect_backoff_ms": number(GRPC_BACKOFF_MAX_MS),
                "grpc.http2.max_pings_without_data": number(0),
                "grpc.max_receive_message_length": number(u64::from(params.xds_grpc_max_receive_message_bytes)),
            }},
        }});
    }
    let mut service = json!({"envoyGrpc": {"clusterName": ADS_CLUSTER}});
    if !request.dataplane_token.is_empty() {
        service["initialMetadata"] = json!([{"key": "authorization", "value": request.dataplane_token}]);
    }
    service
}

pub(super) fn validation_secret(params: &BootstrapParams) -> Value {
    let exact = |san_type: &str| json!({"sanType": san_type, "matcher": {"exact": params.xds_host}});
    json!({
        "name": VALIDATION_SECRET,
        "validationContext": {
            "matchTypedSubjectAltNames": [exact("DNS"), exact("IP_ADDRESS")],
            "trustedCa": {"inlineBytes": base64(params.ca_pem.as_bytes())},
        },
    })
}

pub(super) fn clusters(request: &BootstrapRequest, params: &BootstrapParams) -> Vec<Value> {
    let name = format!("kuma-al-{}-{}", request.name, request.mesh);
    let pipe = json!({"pipe": {"path": socket_path(&request.workdir, &name)}});
    let mut clusters = vec![cluster(ACCESS_LOG_CLUSTER, "STATIC", params, &pipe)];
    if !reads_token_file(request, params) {
        clusters.push(ads_cluster(params));
    }
    clusters
}

fn ads_cluster(params: &BootstrapParams) -> Value {
    let is_ip = params.xds_host.parse::<IpAddr>().is_ok();
    let address = json!({"socketAddress": {"address": params.xds_host, "portValue": params.xds_port}});
    let mut cluster = cluster(ADS_CLUSTER, if is_ip { "STATIC" } else { "STRICT_DNS" }, params, &address);
    if !is_ip && params.xds_host_is_ipv4_only {
        cluster["dnsLookupFamily"] = json!("V4_ONLY");
    }
    cluster["transportSocket"] = json!({
        "name": "envoy.transport_sockets.tls",
        "typedConfig": {
            "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
            "sni": params.xds_host,
            "commonTlsContext": {
                "tlsParams": {"tlsMinimumProtocolVersion": "TLSv1_2"},
                "validationContextSdsSecretConfig": {"name": VALIDATION_SECRET},
            },
        },
    });
    cluster
}

fn cluster(name: &str, discovery: &str, params: &BootstrapParams, address: &Value) -> Value {
    json!({
        "name": name,
        "type": discovery,
        "connectTimeout": duration(params.xds_connect_timeout_ms),
        "upstreamConnectionOptions": {
            "tcpKeepalive": {"keepaliveProbes": 3, "keepaliveTime": 10, "keepaliveInterval": 10},
        },
        "loadAssignment": {
            "clusterName": name,
            "endpoints": [{"lbEndpoints": [{"endpoint": {"address": address}}]}],
        },
        "typedExtensionProtocolOptions": {"envoy.extensions.upstreams.http.v3.HttpProtocolOptions": {
            "@type": "type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions",
            "explicitHttpConfig": {"http2ProtocolOptions": {}},
        }},
    })
}

/// A protobuf duration in JSON: `1s`, `0.250s`.
fn duration(milliseconds: u64) -> String {
    match (milliseconds / 1000, milliseconds % 1000) {
        (seconds, 0) => format!("{seconds}s"),
        (seconds, rest) => format!("{seconds}.{rest:03}s"),
    }
}

/// Bytes in protobuf's JSON.
fn base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_written_as_protobuf_does() {
        assert_eq!([1500, 2000, 50].map(duration), ["1.500s", "2s", "0.050s"]);
    }
}
